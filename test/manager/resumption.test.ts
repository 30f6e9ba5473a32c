// A real worker returns to the dispatcher after an election: it gets only what differs, and ends with all that it needs.

import t from 'tap'
import { OBJECT_KINDS } from '../../src/api/kinds/kinds.ts'
import { LIMITS } from '../../src/api/limits.ts'
import type { ManagerMessage } from '../../src/api/messages/dispatcher.ts'
import { expanded } from '../../src/api/messages/record-rows.ts'
import { OBJECTS, PEERS } from '../../src/api/messages/resumption.ts'
import type { StoreObject, Task } from '../../src/api/objects.ts'
import { decode, encode } from '../../src/lib/encoding/codec.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { parseWorkerMessage } from '../../src/manager/dispatcher/worker-message.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { Agent } from '../../src/worker/agent.ts'
import { AssignmentSet, type AssignmentsMessage } from '../../src/worker/assignments/assignment-set.ts'
import { SimulatedEngine } from '../sim/machine/simulated-engine.ts'
import { SimulatedExecutor } from '../sim/machine/simulated-executor.ts'
import { aNetwork, aSecret, aService, aTask, statusOf } from '../support/objects.ts'
import { MemoryWorkerStorage } from '../worker/memory-worker-storage.ts'
import { Dispatched, node } from './support/dispatched.ts'

function overlay(id: string, third: number): StoreObject {
  const subnets = [{ subnet: `10.0.${third}.0/24`, gateway: `10.0.${third}.1`, ipRange: '' }]
  return aNetwork(id, { allocated: { vni: 4096 + third, subnets } })
}

function task(id: string, nodeId: string, networkId: string, address: string): Task {
  return aTask(id, 's1', {
    nodeId,
    status: statusOf(nodeId === 'n1' ? 'assigned' : 'running'),
    spec: { ContainerSpec: { Image: 'i', Secrets: [{ SecretID: 'x', SecretName: 'x' }] } },
    attachments: [{ networkId, addresses: [`${address}/24`], aliases: [] }],
  })
}

/** n1 runs `a` on the network `red` and `b` on `blue`; n2 has `c` on `blue`. */
async function world() {
  const status = { state: 'unknown', message: '', address: '192.0.2.1' } as const
  const cluster = await Dispatched.start(node('n1', { number: 1, status }), node('n2', { number: 2, status }))
  const { clock, store } = cluster
  const tasks = [
    task('a', 'n1', 'red', '10.0.1.5'),
    task('b', 'n1', 'blue', '10.0.2.5'),
    task('c', 'n2', 'blue', '10.0.2.6'),
  ]
  const objects = [
    aSecret('x'),
    overlay('red', 1),
    overlay('blue', 2),
    aService('s1', { registryAuth: 'b2xk' }),
    ...tasks,
  ]
  await cluster.write(objects.map((object) => ({ kind: 'create', object })))
  const engine = new SimulatedEngine({ clock, description: { Hostname: 'n1' } })
  const storage = new MemoryWorkerStorage()
  /** what the last session has brought */
  let got: AssignmentsMessage[] = []
  const dialer = cluster.network.dialer('n1', { nodeId: 'n1', clusterId: 'c', role: 'worker' })
  const dial: typeof dialer.dial = async (options) => {
    const connection = await dialer.dial(options)
    const listen = connection.listen.bind(connection)
    got = []
    connection.listen = ({ onMessage, onClose }) =>
      listen({
        onMessage: (bytes) => {
          const [, message] = decode(bytes) as [number, ManagerMessage]
          if (message.kind === 'assignments') got.push({ ...message, set: message.set.map(expanded) })
          onMessage(bytes)
        },
        onClose,
      })
    return connection
  }
  const start = async () => {
    const agent = new Agent({
      ...{ nodeId: 'n1', address: '192.0.2.1', dataPathAddress: '', featureLevel: OWN_FEATURE_LEVEL },
      ...{ dialer: { dial }, executor: new SimulatedExecutor({ engine, clock }), storage, clock },
      ...{ random: new SeededRandom(1), log: silentLog, managers: [{ nodeId: '', address: 'm1:2377' }] },
      describe: (description) => description,
      onClusterChange: () => {},
    })
    const abort = new AbortController()
    const ended = agent.run({ signal: abort.signal })
    await clock.advance(2000)
    const stop = (): Promise<void> => {
      abort.abort()
      return clock.wait(ended, 10_000)
    }
    return { agent, stop }
  }
  /** @returns the kinds of the items that the worker gets at the start of its next session */
  const election = async (meanwhile: () => Promise<unknown> = async () => {}): Promise<readonly string[]> => {
    await cluster.stopLeading()
    await meanwhile()
    cluster.lead()
    await clock.advance(1000)
    return [...new Set(got[0]?.set.map(({ kind }) => kind))].sort()
  }
  const update = (object: StoreObject) =>
    cluster.write([{ kind: 'update', object, expectedVersion: object.meta.version }])
  return { cluster, store, engine, start, election, update, got: () => got, ...(await start()) }
}

const ALL_OBJECTS = ['network', 'registry-auth', 'secret', 'task']

t.test('a worker that has everything gets nothing, also after increments', async (t) => {
  const { cluster, store, agent, election, got } = await world()
  t.equal(store.get('task', 'a')?.status.state, 'running')
  await cluster.write([{ kind: 'remove', objectKind: 'task', id: 'b' }])
  await cluster.clock.advance(1000)
  const before = structuredClone([agent.objects(), agent.records()])
  t.strictSame(await election(), [])
  t.strictSame(got()[0]?.summary?.kept?.toSorted(), [OBJECTS, PEERS, 'red'])
  t.strictSame([agent.objects(), agent.records()], before)
  t.strictSame(cluster.dispatcher.starts, { nothing: 1, part: 0, all: 1 })
})

t.test('an end point that went during the election goes on the worker, which gets only that network', async (t) => {
  const { cluster, agent, election, got } = await world()
  await election(() => cluster.write([{ kind: 'remove', objectKind: 'task', id: 'c' }]))
  t.ok([OBJECTS, 'red'].every((section) => got()[0]?.summary?.kept?.includes(section)))
  t.strictSame([...(agent.records()?.endpoints.keys() ?? [])].sort(), ['a/red', 'b/blue'])
})

t.test("the worker's own task that went during the election goes with its network", async (t) => {
  const { cluster, agent, election } = await world()
  await election(() => cluster.write([{ kind: 'remove', objectKind: 'task', id: 'b' }]))
  t.strictSame([agent.tasks().map(({ id }) => id), [...(agent.records()?.networks.keys() ?? [])]], [['a'], ['red']])
})

t.test('a new registry login arrives', async (t) => {
  const { store, agent, election, update } = await world()
  await election(() => update({ ...store.get('service', 's1')!, registryAuth: 'bmV3' }))
  t.match(
    agent.objects().filter(({ kind }) => kind === 'registry-auth'),
    [{ auth: 'bmV3' }],
  )
})

t.test('in a new history the worker gets its objects again, although their versions are the same', async (t) => {
  const { store, election, update } = await world()
  const history = { id: 'restored', nodeIds: [] }
  t.strictSame(await election(() => update({ ...store.cluster()!, history })), ALL_OBJECTS)
})

t.test('a worker learns that its task was orphaned, which changes no version', async (t) => {
  const { cluster, engine, election } = await world()
  await election(() => cluster.write([{ kind: 'task-status', taskId: 'a', status: statusOf('orphaned') }]))
  await cluster.clock.advance(3000)
  t.notOk(engine.containers().some(({ taskId, state }) => taskId === 'a' && state === 'running'))
})

t.test('a worker reports a status that a leader has acknowledged and the next one lacks', async (t) => {
  const { cluster, store, election } = await world()
  await cluster.write([{ kind: 'create', object: task('d', 'n1', 'red', '10.0.1.6') }])
  const [index, objects] = [store.index, OBJECT_KINDS.flatMap((kind): readonly StoreObject[] => store.list(kind))]
  await cluster.clock.advance(2000)
  await election(async () => store.restore(index, objects))
  t.equal(store.get('task', 'd')?.status.state, 'running')
})

t.test('a restarted worker gets everything, because it kept secrets only in memory', async (t) => {
  const { cluster, stop, start } = await world()
  await stop()
  const { agent } = await start()
  t.match(
    agent.objects().filter(({ kind }) => kind === 'secret'),
    [{ secret: { spec: { Data: 'c2VjcmV0' } } }],
  )
  t.equal(cluster.dispatcher.starts.all, 2)
})

t.test('a worker shows only digests of whole updates', async (t) => {
  const set = new AssignmentSet()
  const message = { kind: 'assignments', complete: true, more: false, sequence: 1, set: [], removed: [] } as const
  set.apply({ ...message, summary: { digests: [[OBJECTS, 7]], kept: [] } })
  set.apply({ ...message, complete: false, more: true, sequence: 2, set: [{ kind: 'secret', secret: aSecret('x') }] })
  set.beginSession()
  t.strictSame([set.digests(), set.objects()], [[[OBJECTS, 7]], []])
  t.equal(set.apply({ ...message, summary: { digests: [], kept: [PEERS] } }), 'gap', 'it cannot keep what it lacks')
  set.apply({ ...message, summary: { digests: [], kept: [] } })
  t.strictSame(set.digests(), [])
})

t.test('malformed digests are refused', async (t) => {
  const cluster = await Dispatched.start(node('n1'))
  const hello = cluster.hello('n1')
  const parse = (digests: unknown) => () =>
    parseWorkerMessage(encode([1, { ...hello, holdings: { digests, statuses: 1 } }]))
  t.doesNotThrow(parse([['red', 1]]))
  for (const digests of [{}, [['red']], [[1, 1]], Array(LIMITS.resumedSections + 1).fill(['red', 1])])
    t.throws(parse(digests), { code: 'MALFORMED' })
})
