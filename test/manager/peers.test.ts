// Which peer records a node of a large cluster gets, and how the leader saves messages.

import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import type { ManagerMessage } from '../../src/api/messages/dispatcher.ts'
import { expanded } from '../../src/api/messages/record-rows.ts'
import type { DataPlaneReport } from '../../src/api/networks/data-plane.ts'
import type { Network, Node, Task } from '../../src/api/objects.ts'
import { deriveRecord } from '../../src/manager/dispatcher/data-plane-records.ts'
import { SMALL_UP_TO } from '../../src/manager/dispatcher/peer-directory.ts'
import { RecordPacer } from '../../src/manager/dispatcher/record-pacer.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import type { Change } from '../../src/manager/store/types.ts'
import { QUIET_REPORT } from '../sim/machine/simulated-data-plane.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { aNetwork, aService, aTask, statusOf } from '../support/objects.ts'
import { Dispatched, type FakeWorker, node } from './support/dispatched.ts'

const NODES = SMALL_UP_TO + 1

const numbered = (number: number): Node =>
  node(`n${number}`, { number, dataPathAddress: `198.51.100.${number}`, dataPath: QUIET_REPORT })

const overlay = (id: string, at: number): Network =>
  aNetwork(id, {
    spec: { Name: id, Ingress: id === 'ingress' },
    allocated: { vni: 4096 + at, subnets: [{ subnet: `10.${at}.0.0/16`, gateway: `10.${at}.0.1`, ipRange: '' }] },
  })

async function large() {
  const cluster = await Dispatched.start(...Array.from({ length: NODES }, (_, at) => numbered(at + 1)))
  const write = async (...changes: readonly Change[]): Promise<void> => {
    await cluster.write(changes)
    await cluster.clock.advance(50)
  }
  const create = (...objects: readonly (Network | Task | Node)[]) =>
    write(...objects.map((object): Change => ({ kind: 'create', object })))
  await create(...['ingress', 'front', 'back'].map(overlay))
  await write({ kind: 'create', object: aService('s1') })
  let address = 1
  return {
    cluster,
    write,
    create,
    session: (nodeId: string) => cluster.session(nodeId),
    run: (id: string, nodeId: string, networkId: string) => {
      const attachments = [{ networkId, addresses: [`10.9.0.${++address}/16`], aliases: [] }]
      return create(aTask(id, 's1', { nodeId, status: statusOf('running'), attachments }))
    },
    end: (taskId: string) => write({ kind: 'task-status', taskId, status: statusOf('failed') }),
    update: (id: string, over: Partial<Node>) => {
      const before = cluster.store.get('node', id)!
      return write({ kind: 'update', object: { ...before, ...over }, expectedVersion: before.meta.version })
    },
  }
}

function peers(worker: FakeWorker): ReadonlyMap<string, string> {
  const known = new Map<string, string>()
  for (const { set, removed } of worker.heardOf('assignments')) {
    for (const { kind, id } of removed) if (kind === 'peer') known.delete(id)
    for (const one of set) if (one.kind === 'peer') known.set(one.peer.nodeId, one.peer.address)
  }
  return known
}

const names = (worker: FakeWorker): readonly string[] => [...peers(worker).keys()].sort()

t.test('two nodes know each other as long as they share any network', async (t) => {
  const { session, run, end, update } = await large()
  const [two, three, four] = [await session('n2'), await session('n3'), await session('n4')]
  t.same(names(two), ['n1', 'n2'], 'n1 stands for the smallest MTU')
  for (const networkId of ['front', 'back'])
    for (const nodeId of ['n2', 'n3']) await run(`${networkId}-${nodeId}`, nodeId, networkId)
  const both = ['n1', 'n2', 'n3']
  t.same([two, three, four].map(names), [both, both, ['n1', 'n4']])
  await end('front-n3')
  t.same([two, three].map(names), [both, both])
  await update('n3', { dataPathAddress: '203.0.113.3' })
  t.equal(peers(two).get('n3'), '203.0.113.3')
  await end('back-n3')
  t.same([two, three].map(names), [
    ['n1', 'n2'],
    ['n1', 'n3'],
  ])
})

t.test('a node with a task on the ingress network knows all nodes, and all know it', async (t) => {
  const { session, run, end } = await large()
  const [two, three] = [await session('n2'), await session('n3')]
  await run('web', 'n3', 'ingress')
  t.same(names(two), ['n1', 'n2', 'n3'])
  t.equal(peers(three).size, NODES)
  const first = three.heardOf('assignments').find(({ set }) => set.some(({ kind }) => kind === 'task'))
  t.equal(first?.set.filter(({ kind }) => kind === 'peer').length, NODES, 'the peers come with the task')
  await end('web')
  t.same([two, three].map(names), [
    ['n1', 'n2'],
    ['n1', 'n3'],
  ])
})

t.test('a hub knows all nodes, and all know it', async (t) => {
  const { session, update } = await large()
  const [two, three] = [await session('n2'), await session('n3')]
  const reporting = (over: Partial<DataPlaneReport>) => ({ dataPath: { ...QUIET_REPORT, ...over } })
  const reasons: Readonly<Record<string, Partial<Node>>> = {
    'a manager': { role: 'manager' },
    'the smallest MTU': reporting({ mtu: 1400 }),
    'another port': reporting({ port: 4799 }),
  }
  for (const [reason, over] of Object.entries(reasons)) {
    await update('n3', over)
    t.same([peers(two).has('n3'), peers(three).size], [true, NODES], reason)
    await update('n3', { role: 'worker', dataPath: QUIET_REPORT })
    t.same([...names(two), ...names(three)], ['n1', 'n2', 'n1', 'n3'], 'and no longer')
  }
})

t.test('all nodes know each other while the cluster is small', async (t) => {
  const { session, write, create } = await large()
  const two = await session('n2')
  await write({ kind: 'remove', objectKind: 'node', id: 'n9' })
  t.equal(peers(two).size, SMALL_UP_TO)
  await create(numbered(200))
  t.same(names(two), ['n1', 'n2'])
  t.match(two.heardOf('assignments').at(-1)?.set, [{ peer: { sparse: true } }, { peer: { sparse: true } }])
})

t.test('a worker is asked for answers only while a withdrawal waits, with an empty message if need be', async (t) => {
  const { cluster, session, run, write } = await large()
  const [two, three] = [await session('n2'), await session('n3')]
  await run('near', 'n2', 'front')
  await run('far', 'n3', 'front')
  const timestamp = '2030-01-01T00:00:00.000000000Z'
  await write({ kind: 'task-status', taskId: 'far', status: statusOf('running', { error: 'unhealthy', timestamp }) })
  t.ok(two.heardOf('assignments').every(({ quiet }) => quiet))
  const far = cluster.store.get('task', 'far')!
  await write({ kind: 'update', object: { ...far, desiredState: 'shutdown' }, expectedVersion: far.meta.version })
  const asked = two.heardOf('assignments').at(-1)!
  t.same([asked.quiet, asked.set, asked.removed], [false, [], []])
  for (const worker of [two, three])
    worker.say({ kind: 'programmed', sequence: worker.heardOf('assignments').at(-2)!.sequence })
  await cluster.clock.advance(10)
  t.match(three.heardOf('withdrawn'), [{ taskIds: ['far'] }])
})

t.test('connections bypass a spared node, and a withdrawal waits for it', async (t) => {
  const { cluster, session, run, write } = await large()
  const workers: FakeWorker[] = []
  for (let number = 1; number <= NODES; number++) workers.push(await session(`n${number}`))
  const last = workers.at(-1)!
  await run('near', `n${NODES}`, 'front')
  await run('far', 'n50', 'front')
  const isLeaving = (): boolean | undefined =>
    last
      .heardOf('assignments')
      .flatMap(({ set }) => set.flatMap((one) => (one.kind === 'end-point' ? one.endpoint : [])))
      .findLast(({ taskId }) => taskId === 'far')?.leaving
  for (const worker of workers.slice(0, 20)) worker.silence()
  await cluster.clock.advance(6_000)
  for (const worker of workers.slice(20, 55)) worker.hangUp()
  await cluster.clock.advance(15_000)
  t.same([cluster.state('n50'), isLeaving()], ['unknown', undefined])
  await cluster.clock.advance(6_000)
  t.same([cluster.state('n50'), isLeaving()], ['unknown', true])
  const near = cluster.store.get('task', 'near')!
  await write({ kind: 'update', object: { ...near, desiredState: 'shutdown' }, expectedVersion: near.meta.version })
  last.say({ kind: 'programmed', sequence: last.heardOf('assignments').at(-1)!.sequence })
  await cluster.clock.advance(20_000)
  t.same(last.heardOf('withdrawn'), [])
  const back = await session('n50')
  back.say({ kind: 'programmed', sequence: back.heardOf('assignments').at(-1)!.sequence })
  await cluster.clock.advance(500)
  t.match(last.heardOf('withdrawn'), [{ taskIds: ['near'] }])
  t.equal(isLeaving(), undefined)
})

t.test('peers and end points travel as rows, which expand to their records', async (t) => {
  const { cluster, session, run, update } = await large()
  await update('n1', { manager: { raftId: '1', address: '192.0.2.1:3377', featureLevel: OWN_FEATURE_LEVEL } })
  await update('n3', { awayUntil: '2030-01-01T00:00:00.000000000Z' })
  await run('web', 'n3', 'ingress')
  await session('n2')
  const heard: ManagerMessage[] = []
  cluster.direct('n2', (message) => heard.push(message)).say(cluster.hello('n2'))
  await cluster.clock.advance(20)
  const short = heard.find((message) => message.kind === 'assignments')?.set ?? []
  const long = short.map(expanded)
  t.equal(short.filter(Array.isArray).length, 4)
  for (const id of ['n1', 'web/ingress']) {
    const record = deriveRecord(cluster.store, { kind: id === 'n1' ? 'peer' : 'end-point', id })
    const wanted = record?.kind === 'peer' ? { ...record, peer: { ...record.peer, sparse: true } } : record
    t.ok(
      long.some((one) => isDeepStrictEqual(one, wanted)),
      id,
    )
  }
})

t.test('sessions get their turns in order: the saved ones at once, then 500 a second', async (t) => {
  const clock = new VirtualClock()
  const pacer = new RecordPacer(clock, { size: 1000 })
  const served: number[] = []
  const flushes = Array.from({ length: 3000 }, (_, at) => () => void served.push(at))
  for (const flush of [...flushes, ...flushes]) pacer.ask(flush, 0)
  pacer.cancel(flushes[2999]!)
  await clock.advance(1)
  t.equal(served.length, 2100)
  await clock.advance(1000)
  t.equal(served.length, 2600)
  await clock.advance(1000)
  t.equal(served.join(), Array.from({ length: 2999 }, (_, at) => at).join())
})
