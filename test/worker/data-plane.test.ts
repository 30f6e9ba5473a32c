// How a worker passes the managers' records to the data plane, and how a task drains before its stop signal.

import t from 'tap'
import type { Assigned } from '../../src/api/messages/dispatcher.ts'
import type { OverlayEndpoint } from '../../src/api/networks/data-plane.ts'
import type { Task } from '../../src/api/objects.ts'
import type { AssignedTask } from '../../src/api/worker-task.ts'
import { errorCode } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { Agent, type AgentOptions } from '../../src/worker/agent.ts'
import { endpoint as anEndpoint, peer as aPeer } from '../overlay/support/records.ts'
import { SimulatedDataPlane } from '../sim/machine/simulated-data-plane.ts'
import { type Behaviour, SimulatedEngine } from '../sim/machine/simulated-engine.ts'
import { SimulatedExecutor } from '../sim/machine/simulated-executor.ts'
import { SimulatedNetwork } from '../sim/world/network.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { aNetwork } from '../support/objects.ts'
import { FakeManager } from './fake-manager.ts'
import { MemorySealedFiles } from './memory-sealed-files.ts'
import { MemoryWorkerStorage } from './memory-worker-storage.ts'
import { makeTask, type TaskFacts } from './task-factory.ts'

const LIMIT_MS = 60_000

function world(options: { readonly behaviour?: (task: Task) => Behaviour } = {}) {
  const clock = new VirtualClock()
  const random = new SeededRandom(11)
  const network = new SimulatedNetwork({ clock, random: random.fork() })
  const engine = new SimulatedEngine({ clock, description: { Hostname: 'host1' }, ...options })
  const dataPlane = new SimulatedDataPlane({ clock })
  const storage = new MemoryWorkerStorage()
  const startAgent = (managers: readonly FakeManager[], over: Partial<AgentOptions> = {}) => {
    const agent = new Agent({
      nodeId: 'node1',
      dialer: network.dialer('worker1'),
      executor: new SimulatedExecutor({ engine, clock }),
      dataPlane,
      storage,
      clock,
      random: random.fork(),
      log: silentLog,
      managers: managers.map(({ address }) => address),
      address: '',
      dataPathAddress: '',
      featureLevel: OWN_FEATURE_LEVEL,
      describe: (description) => description,
      onClusterChange: () => {},
      ...over,
    })
    const abort = new AbortController()
    const ended = agent.run({ signal: abort.signal })
    ended.catch(() => {})
    const stop = async () => {
      abort.abort()
      await clock.wait(ended, LIMIT_MS, 'the end of the agent')
    }
    return { agent, stop }
  }
  return {
    clock,
    network,
    engine,
    dataPlane,
    storage,
    startAgent,
    manager: (name: string) => new FakeManager(network, name),
    until: (condition: () => boolean, what: string) => clock.until(condition, LIMIT_MS, what),
  }
}

const peer = (nodeId: string, number: number): Assigned => ({
  kind: 'peer',
  peer: aPeer(number, `192.0.2.${number}`, { nodeId, hostname: nodeId, mtu: 0 }),
})

const endpoint = (taskId: string, over: Partial<OverlayEndpoint> = {}): Assigned => ({
  kind: 'end-point',
  endpoint: anEndpoint(taskId, 'net1', 2, ['10.0.1.9'], {
    serviceId: 's',
    serviceName: 's',
    name: '',
    hostname: '',
    ...over,
  }),
})

const attached = (facts: TaskFacts, address = '10.0.1.3'): Assigned => ({
  kind: 'task',
  task: { ...makeTask(facts), attachments: [{ networkId: 'net1', addresses: [`${address}/24`], aliases: [] }] },
})

t.test('records go to the data plane, but not to tasks or the worker’s disk', async (t) => {
  const { manager, startAgent, until, dataPlane, storage } = world()
  const m1 = manager('m1')
  m1.assigned = [peer('node1', 1), peer('node2', 2), endpoint('far'), { kind: 'task', task: makeTask({ id: 'a' }) }]
  const { stop } = startAgent([m1])
  await until(() => m1.heardOf('programmed').length === 1, 'the word of the kernel')
  t.same(m1.heardOf('programmed'), [{ kind: 'programmed', sequence: 1 }])
  t.match(dataPlane.state.self, { nodeId: 'node1', number: 1, address: '192.0.2.1', dataPathPort: 4789 })
  t.same([...dataPlane.state.peers.keys()], ['node1', 'node2'])
  t.same([...dataPlane.state.endpoints.keys()], ['far/net1'])
  m1.assign([endpoint('far', { serving: false })])
  m1.assign([], [{ kind: 'peer', id: 'node2' }])
  await until(() => m1.heardOf('programmed').at(-1)?.sequence === 3, 'the word on both')
  t.equal(dataPlane.state.endpoints.get('far/net1')?.serving, false)
  t.same([...dataPlane.state.peers.keys()], ['node1'])
  t.ok(
    dataPlane.changes.slice(1).every(({ complete }) => !complete),
    'in increments',
  )
  await stop()
  t.same(
    (await storage.open()).assigned.map(({ kind }) => kind),
    ['task'],
  )
})

t.test('the data plane keeps its records while no manager connects', async (t) => {
  const { manager, startAgent, until, dataPlane, clock, network } = world()
  const m1 = manager('m1')
  m1.assigned = [peer('node1', 1), endpoint('far')]
  const first = startAgent([m1])
  await until(() => dataPlane.state.endpoints.size === 1, 'the record')
  await first.stop()
  network.killProcess('m1')
  const second = startAgent([m1])
  await clock.advance(60_000)
  t.equal(dataPlane.state.endpoints.size, 1, 'a restart without managers')
  const again = manager('m1')
  again.assigned = [peer('node1', 1), endpoint('far')]
  const changes = dataPlane.changes.length
  await until(() => again.heardOf('programmed').length === 1, 'a manager that is back')
  t.equal(dataPlane.changes.length, changes + 1)
  t.ok(dataPlane.changes.at(-1)?.complete, 'the first change of a run is complete')
  again.complete()
  await until(() => again.heardOf('programmed').length === 2, 'the answer to the same once more')
  t.equal(dataPlane.changes.length, changes + 1, 'what is known is not sent again')
  await second.stop()
})

t.test('quiet messages get no answer until a later message asks for one', async (t) => {
  const { manager, startAgent, until, dataPlane, clock } = world()
  const m1 = manager('m1')
  m1.assigned = [peer('node1', 1)]
  const { stop } = startAgent([m1])
  await until(() => m1.heardOf('programmed').length === 1, 'the first word')
  const message = { kind: 'assignments', complete: false, more: false, removed: [] } as const
  m1.send({ ...message, sequence: 2, quiet: true, set: [endpoint('x')] })
  await clock.advance(1_000)
  t.equal(dataPlane.state.endpoints.size, 1)
  t.same([m1.heardOf('programmed').length, m1.heardOf('applied').length], [1, 1])
  m1.send({ ...message, sequence: 3, set: [] })
  await clock.advance(1_000)
  t.same(m1.heardOf('programmed').at(-1), { kind: 'programmed', sequence: 2 })
  await stop()
})

t.test('the data plane hears of a task that has failed here, before any manager withdraws it', async (t) => {
  const { manager, startAgent, until, dataPlane, engine } = world()
  const m1 = manager('m1')
  const own = { nodeNumber: 1, addresses: ['10.0.1.3'] }
  const seen = () => dataPlane.state.endpoints.get('a/net1')
  m1.assigned = [peer('node1', 1), endpoint('a', own), attached({ id: 'a' })]
  const { stop } = startAgent([m1])
  await until(() => seen() !== undefined && engine.containers()[0]?.state === 'running', 'the task')
  t.equal(seen()?.doubt, undefined)
  engine.crash('a', 1)
  await until(() => seen()?.doubt === 'dead', 'the doubt')
  m1.assign([endpoint('a', { ...own, serving: false })])
  await until(() => seen()?.serving === false, 'the withdrawal')
  t.equal(seen()?.doubt, undefined)
  await stop()
})

t.test('a worker that resumes its tasks marks them in the saved records, until a leader sends new ones', async (t) => {
  for (const resumes of [true, false]) {
    const { manager, startAgent, until, dataPlane, engine, clock } = world()
    const m1 = manager('m1')
    const sealedFiles = new MemorySealedFiles()
    const doubts = () => ['a', 'b'].map((id) => dataPlane.state.endpoints.get(`${id}/net1`)?.doubt)
    const own = (id: string, address: string) => [
      endpoint(id, { nodeNumber: 1, addresses: [address] }),
      attached({ id }, address),
    ]
    m1.assigned = [peer('node1', 1), endpoint('far'), ...own('a', '10.0.1.3'), ...own('b', '10.0.1.4')]
    const first = startAgent([m1], { sealedFiles })
    await until(() => m1.state('a') === 'running' && m1.state('b') === 'running', 'the tasks')
    m1.tellCluster({ dataPathPort: 7789, ...(resumes && { resumes }) })
    await until(() => dataPlane.state.self?.dataPathPort === 7789, 'the settings')
    const { self } = dataPlane.state
    t.equal(self?.resumes, resumes || undefined)
    m1.mode = { kind: 'redirects', leader: undefined }
    m1.close(1001)
    await clock.advance(100)
    engine.crash('a', 1)
    await until(() => doubts()[0] === 'dead', 'the doubt')
    await first.stop()

    dataPlane.goDown()
    const second = startAgent([m1], { sealedFiles })
    engine.crash('b', 1)
    await clock.advance(500)
    dataPlane.goUp()
    await clock.advance(2_000)
    t.same(doubts(), ['dead', resumes ? 'dead' : undefined], 'while both are down')
    await until(() => engine.containers().every(({ state }) => state === 'running'), 'the restarts')
    await clock.advance(20_000)
    t.same(doubts(), [resumes ? undefined : 'dead', undefined], 'when both run')
    t.same([dataPlane.state.self, dataPlane.state.endpoints.size], [self, 3])

    m1.assigned = m1.assigned.filter((one) => one.kind !== 'end-point' || one.endpoint.taskId !== 'far')
    m1.lead()
    await until(() => dataPlane.state.endpoints.size === 2, "the leader's records")
    await second.stop()
  }
})

t.test('a data plane that was away gets all changes afterwards', async (t) => {
  const { manager, startAgent, until, dataPlane, clock } = world()
  const m1 = manager('m1')
  m1.assigned = [peer('node1', 1)]
  const { stop } = startAgent([m1])
  await until(() => m1.heardOf('programmed').length === 1, 'the first word')
  dataPlane.goDown()
  m1.assign([endpoint('x')])
  m1.assign([endpoint('y', { addresses: ['10.0.1.8'] })])
  await clock.advance(5_000)
  t.equal(m1.heardOf('programmed').length, 1, 'nothing is said to be in the kernel that is not')
  dataPlane.goUp()
  await until(() => m1.heardOf('programmed').at(-1)?.sequence === 3, 'the word on both')
  t.same([...dataPlane.state.endpoints.keys()].sort(), ['x/net1', 'y/net1'])
  dataPlane.say({ mtu: 1400 })
  await until(() => m1.heardOf('data-path').at(-1)?.report.mtu === 1400, 'a report')
  await stop()
})

t.test('an address that an old task still uses here is announced elsewhere only after its end', async (t) => {
  const { manager, startAgent, until, dataPlane, clock } = world({
    behaviour: () => ({ stop: { afterMs: 4_000, code: 0 } }),
  })
  const m1 = manager('m1')
  m1.assigned = [peer('node1', 1), attached({ id: 'old' })]
  const first = startAgent([m1])
  await until(() => m1.state('old') === 'running', 'the task')
  await first.stop()
  // The managers have given up the task in the meantime, and its address belongs to another task on another node.
  m1.assigned = [peer('node1', 1), endpoint('new', { addresses: ['10.0.1.3'] }), endpoint('other')]
  const second = startAgent([m1])
  await until(() => dataPlane.state.endpoints.has('other/net1'), 'the records')
  t.notOk(dataPlane.state.endpoints.has('new/net1'))
  await clock.advance(3_000)
  t.notOk(dataPlane.state.endpoints.has('new/net1'))
  await until(() => dataPlane.state.endpoints.has('new/net1'), 'the new end point')
  await second.stop()
})

const stopSignals = (engine: SimulatedEngine, clock: VirtualClock) => {
  const at = new Map<string, number>()
  engine.onStopSignal = (taskId) => at.set(taskId, clock.nowMs())
  return at
}

const label = (drain: string) => ({ 'io.swarmctl.drain': drain })

t.test('a task drains before its stop signal until it is withdrawn and its connections have ended', async (t) => {
  const { manager, startAgent, until, dataPlane, engine, clock } = world()
  const m1 = manager('m1')
  const signals = stopSignals(engine, clock)
  const tasks: readonly TaskFacts[] = [
    { id: 'idle' },
    { id: 'busy' },
    { id: 'stuck' },
    { id: 'patient', serviceLabels: label('10s') },
    { id: 'hasty', serviceLabels: label('0s') },
  ]
  const busy: Readonly<Record<string, number>> = { busy: 700, stuck: 100_000, patient: 7_000, hasty: 100_000 }
  dataPlane.busyMs = (taskId) => busy[taskId] ?? 0
  m1.assigned = [peer('node1', 1), ...tasks.map((task, at) => attached(task, `10.0.1.${at + 3}`))]
  const { stop } = startAgent([m1])
  await until(() => tasks.every(({ id }) => m1.state(id) === 'running'), 'all running')
  const startMs = clock.nowMs()
  m1.assign(tasks.map((task, at) => attached({ ...task, desiredState: 'shutdown' }, `10.0.1.${at + 3}`)))
  await clock.advance(300)
  t.same([...signals], [], 'not before it is withdrawn')
  t.match(m1.statuses.get('idle'), { state: 'running', message: 'draining' })
  m1.send({ kind: 'withdrawn', taskIds: tasks.map(({ id }) => id) })
  await until(() => tasks.every(({ id }) => m1.state(id) === 'shutdown'), 'all stopped')
  const took = (id: string) => Math.round(((signals.get(id) ?? 0) - startMs) / 100) * 100
  t.same(
    tasks.map(({ id }) => [id, took(id)]),
    [
      ['idle', 300],
      ['busy', 1_500],
      ['stuck', 2_300],
      ['patient', 7_800],
      ['hasty', 300],
    ],
  )
  await stop()
})

t.test(
  'a paused client holds a task for 5 s while its successor waits, and otherwise for the drain time',
  async (t) => {
    const { manager, startAgent, until, dataPlane, engine, clock } = world()
    const m1 = manager('m1')
    const signals = stopSignals(engine, clock)
    const ids = ['awaited', 'reading', 'alone', 'awaited-later', 'no-longer-awaited']
    const task = (id: string, over: Partial<AssignedTask> = {}): Assigned => ({
      kind: 'task',
      task: {
        ...makeTask({ id, serviceLabels: label('40s') }),
        attachments: [{ networkId: 'net1', addresses: [`10.0.1.${ids.indexOf(id) + 3}/24`], aliases: [] }],
        ...over,
      },
    })
    const alone = (id: string): Assigned => task(id, { desiredState: 'shutdown' })
    const awaited = (id: string): Assigned => task(id, { desiredState: 'shutdown', hasWaitingSuccessor: true })
    dataPlane.busyMs = () => 100_000
    dataPlane.isPaused = (id) => id !== 'reading'
    m1.assigned = [peer('node1', 1), ...ids.map((id) => task(id))]
    const { stop } = startAgent([m1])
    await until(() => ids.every((id) => m1.state(id) === 'running'), 'all running')
    const startMs = clock.nowMs()
    m1.assign([...['awaited', 'reading', 'no-longer-awaited'].map(awaited), ...['alone', 'awaited-later'].map(alone)])
    m1.send({ kind: 'withdrawn', taskIds: ids })
    await clock.advance(3_000)
    m1.assign([awaited('awaited-later'), alone('no-longer-awaited')])
    await until(() => ids.every((id) => m1.state(id) === 'shutdown'), 'all stopped')
    t.same(
      ids.map((id) => Math.floor(((signals.get(id) ?? 0) - startMs) / 1_000)),
      [5, 40, 40, 8, 40],
    )
    await stop()
  },
)

t.test('a stopping task waits for the message that it is withdrawn as long as there are managers', async (t) => {
  const maxMs = 90_000
  const { manager, startAgent, until, engine, clock } = world()
  const m1 = manager('m1')
  const signals = stopSignals(engine, clock)
  m1.assigned = [peer('node1', 1), attached({ id: 'a' })]
  const { stop } = startAgent([m1])
  await until(() => m1.state('a') === 'running', 'the task')
  const startMs = clock.nowMs()
  m1.assign([attached({ id: 'a', desiredState: 'shutdown' })])
  await clock.advance(maxMs - 100)
  t.notOk(signals.has('a'))
  await until(() => m1.state('a') === 'shutdown', 'its end')
  const tookMs = (signals.get('a') ?? 0) - startMs
  t.ok(tookMs >= maxMs && tookMs < maxMs + 100, `${tookMs} ms`)
  await stop()
})

t.test('a drain continues while the managers change', async (t) => {
  const { manager, startAgent, until, engine, clock } = world()
  const [m1, m2] = [manager('m1'), manager('m2')]
  m2.mode = { kind: 'redirects', leader: m1.address }
  const signals = stopSignals(engine, clock)
  m1.assigned = [peer('node1', 1), attached({ id: 'a' }), attached({ id: 'b' }, '10.0.1.4')]
  const { stop } = startAgent([m1, m2])
  await until(() => m1.state('a') === 'running' && m1.state('b') === 'running', 'the tasks')
  m1.assign([
    attached({ id: 'a', desiredState: 'shutdown' }),
    attached({ id: 'b', desiredState: 'shutdown' }, '10.0.1.4'),
  ])
  await clock.advance(5_000)
  m2.assigned = m1.assigned
  m2.mode = { kind: 'leads' }
  m1.mode = { kind: 'redirects', leader: m2.address }
  m1.close(4001)
  await until(() => m2.sessions === 1, 'the next manager')
  await clock.advance(5_000)
  t.same([...signals], [], 'nobody has said that it is withdrawn')
  m2.send({ kind: 'withdrawn', taskIds: ['a'] })
  await until(() => m2.state('a') === 'shutdown', 'the end of a')
  t.notOk(signals.has('b'))
  await stop()
})

t.test('a task without an end point stops without a drain', async (t) => {
  const { manager, startAgent, until, engine, clock } = world({
    behaviour: () => ({ health: [{ afterMs: 100, verdict: 'healthy' }], stop: { afterMs: 100, code: 0 } }),
  })
  const m1 = manager('m1')
  const signals = stopSignals(engine, clock)
  m1.assigned = [
    peer('node1', 1),
    { kind: 'task', task: makeTask({ id: 'bare' }) },
    attached({ id: 'ended' }, '10.0.1.4'),
    attached({ id: 'sick' }, '10.0.1.5'),
    attached({ id: 'gone' }, '10.0.1.6'),
  ]
  const { stop } = startAgent([m1])
  await until(() => ['bare', 'ended', 'sick', 'gone'].every((id) => m1.state(id) === 'running'), 'all running')
  const startMs = clock.nowMs()
  m1.assign([
    { kind: 'task', task: makeTask({ id: 'bare', desiredState: 'shutdown' }) },
    attached({ id: 'ended', desiredState: 'shutdown' }, '10.0.1.4'),
  ])
  m1.assign([], [{ kind: 'task', id: 'gone' }])
  engine.setHealth('sick', 'unhealthy')
  await clock.advance(200)
  t.ok((signals.get('bare') ?? Infinity) - startMs < 50, 'no end point')
  t.ok((signals.get('gone') ?? Infinity) - startMs < 50, 'managers do not know it any more')
  t.ok((signals.get('sick') ?? Infinity) - startMs < 50, 'unhealthy')
  t.notOk(signals.has('ended'))
  engine.crash('ended', 1)
  await until(() => m1.state('ended') === 'shutdown', 'its end')
  t.ok(clock.nowMs() - startMs < 300, 'it ended by itself while it drained')
  t.notOk(signals.has('ended'))
  await until(() => m1.state('sick') === 'failed', 'the end of the sick one')
  t.ok(
    m1
      .heardOf('status')
      .some(({ updates }) =>
        updates.some(
          ({ taskId, status }) =>
            taskId === 'sick' && status.state === 'running' && status.error === 'dockerexec: unhealthy container',
        ),
      ),
    'managers heard of it before it was gone',
  )
  await stop()
})

t.test('the attached networks are those of plain containers that the managers have sent', async (t) => {
  const { manager, startAgent, until } = world()
  const m1 = manager('m1')
  const attachments = ['front', 'unsent'].map((networkId) => ({ networkId, addresses: [], aliases: [] }))
  const task = { ...makeTask({ id: 'place' }), spec: { NetworkAttachmentSpec: { ContainerID: 'probe' } }, attachments }
  const network = (id: string): Assigned => ({ kind: 'network', network: aNetwork(id) })
  m1.assigned = [{ kind: 'task', task }, network('front'), network('other')]
  const { agent, stop } = startAgent([m1])
  await until(() => agent.attachments().length === 1, 'the attachment')
  t.same([...agent.attachedNetworks()], [['front', aNetwork('front')]])
  await stop()
})

t.test(
  'attachments of plain containers are requested from the managers, and released when their containers are gone',
  async (t) => {
    const { manager, startAgent, until, clock, engine } = world()
    const m1 = manager('m1')
    const used = new Set<string>()
    const { agent, stop } = startAgent([m1], { attachmentsInUse: async () => used })
    const request = { network: 'front', containerName: 'probe', aliases: [], addresses: [] }
    t.equal(await agent.attach(request).catch(errorCode), 'NO_MANAGER')
    await until(() => m1.sessions === 1 && agent.connectedTo !== undefined, 'a session')
    const asked = agent.attach(request)
    await until(() => m1.heardOf('attach').length === 1, 'the question')
    t.same(m1.heardOf('attach')[0]?.request, request)
    const task = { ...makeTask({ id: 'place' }), spec: { NetworkAttachmentSpec: { ContainerID: 'probe' } } }
    m1.assign([{ kind: 'task', task }])
    const network = { kind: 'network', id: 'front', meta: task.meta, spec: {}, allocated: undefined } as const
    const answer = { kind: 'attached', attachmentId: 'place', network, addresses: ['10.0.1.2/24'] } as const
    m1.send({ kind: 'attachment', requestId: m1.heardOf('attach')[0]!.requestId, answer })
    t.match(await clock.wait(asked, 1_000), { attachmentId: 'place', addresses: ['10.0.1.2/24'] })
    await until(() => m1.state('place') === 'running', 'the report')
    t.equal(
      m1.heardOf('status')[0]?.updates[0]?.status.timestamp,
      task.status.timestamp,
      'the report is never newer than a record that the container has stopped',
    )
    t.same(engine.containers(), [], 'there is nothing to run')
    t.same(
      agent.attachments().map(({ id }) => id),
      ['place'],
    )
    used.add('place')
    await clock.advance(200_000)
    t.same(m1.heardOf('detach'), [])
    used.clear()
    await until(() => m1.heardOf('detach').length > 0, 'its return')
    t.equal(m1.heardOf('detach')[0]?.attachmentId, 'place')
    const refused = agent.attach(request)
    await until(() => m1.heardOf('attach').length === 2, 'another question')
    const no = { kind: 'refused', code: 'PERMISSION_DENIED', message: 'not attachable' } as const
    m1.send({ kind: 'attachment', requestId: m1.heardOf('attach')[1]!.requestId, answer: no })
    t.equal(await clock.wait(refused.catch(errorCode), 1_000), 'PERMISSION_DENIED')
    await stop()
  },
)
