// A planned stop of swarmd, with the real worker, witness and dispatcher on virtual time: who gets new connections, and when the node
// is down.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import { TIMES } from '../../src/api/times.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { parseTime } from '../../src/lib/time/clock.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { Agent } from '../../src/worker/agent.ts'
import { SimulatedDataPlane } from '../sim/machine/simulated-data-plane.ts'
import { SimulatedEngine } from '../sim/machine/simulated-engine.ts'
import { SimulatedExecutor } from '../sim/machine/simulated-executor.ts'
import { SimulatedWitness } from '../sim/machine/simulated-witness.ts'
import { aNetwork, aService, aTask, statusOf } from '../support/objects.ts'
import { MemoryWorkerStorage } from '../worker/memory-worker-storage.ts'
import { Dispatched, node } from './support/dispatched.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'

function machine(cluster: Dispatched, nodeId: string) {
  const { clock, network } = cluster
  const engine = new SimulatedEngine({ clock, description: {} })
  const dataPlane = new SimulatedDataPlane({ clock })
  const storage = new MemoryWorkerStorage()
  const dialer = network.dialer(nodeId, { nodeId, clusterId: 'c', role: 'worker' })
  const witness = new SimulatedWitness(engine, dialer, clock)
  /** @returns SIGTERM */
  const start = (): (() => Promise<void>) => {
    const agent = new Agent({
      ...{ nodeId, dialer, dataPlane, witness, storage, clock, log: silentLog },
      executor: new SimulatedExecutor({ engine, clock }),
      random: new SeededRandom(1),
      managers: [{ nodeId: '', address: 'm1:2377' }],
      address: nodeId,
      dataPathAddress: '',
      featureLevel: OWN_FEATURE_LEVEL,
      describe: (description) => description,
      onClusterChange: () => {},
    })
    const abort = new AbortController()
    const ended = agent.run({ signal: abort.signal })
    return async () => {
      await clock.wait(agent.depart(), 20_000, 'the departure')
      abort.abort()
      await clock.wait(ended, 1_000, 'the end')
    }
  }
  const leaving = (): readonly string[] =>
    [...dataPlane.state.endpoints.values()].flatMap(({ taskId, leaving }) => (leaving ? [taskId] : [])).sort()
  return { engine, dataPlane, witness, start, stop: start(), leaving }
}

/** `web` has a replica on each node; `db` runs only on n1 and writes. */
async function world() {
  const cluster = await Dispatched.start(node('n1', { number: 1 }), node('n2', { number: 2 }))
  const allocated = { vni: 4097, subnets: [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1', ipRange: '' }] }
  const task = (id: string, serviceId: string, nodeId: string, at: number, over: Partial<Task> = {}): Task => {
    const attachments = [{ networkId: 'net', addresses: [`10.0.1.${at}/24`], aliases: [] }]
    return aTask(id, serviceId, { nodeId, slot: at, status: statusOf('assigned'), attachments, ...over })
  }
  const spec = { ContainerSpec: { Image: 'db', Mounts: [{ Type: 'bind', Source: '/nfs', Target: '/data' }] } } as const
  const tasks = [task('web1', 'web', 'n1', 11), task('web2', 'web', 'n2', 12), task('db1', 'db', 'n1', 13, { spec })]
  const objects = [aNetwork('net', { allocated }), aService('web'), aService('db'), ...tasks]
  await cluster.write(objects.map((object) => ({ kind: 'create', object })))
  const [n1, n2] = [machine(cluster, 'n1'), machine(cluster, 'n2')]
  const { clock, store } = cluster
  await clock.until(() => store.list('task').every(({ status }) => status.state === 'running'), 10_000)
  await clock.advance(2_000)
  /** @returns how long it took */
  const untilDown = async (): Promise<number> => {
    const startMs = clock.nowMs()
    await clock.until(() => cluster.state('n1') === 'down', 2 * TIMES.plannedStopMs)
    return clock.nowMs() - startMs
  }
  return { cluster, clock, store, n1, n2, untilDown }
}

t.test('all nodes bypass a node before its swarmd ends, and until it is back; no container is touched', async (t) => {
  const { cluster, clock, n1, n2 } = await world()
  const before = n1.engine.containers()
  await n1.stop()
  for (const { leaving } of [n1, n2]) t.same(leaving(), ['db1', 'web1'])
  await clock.advance(TIMES.plannedStopMs - 5_000)
  t.equal(cluster.state('n1'), 'ready')
  n1.start()
  await clock.advance(2_000)
  for (const { leaving } of [n1, n2]) t.same(leaving(), [])
  await clock.advance(TIMES.plannedStopMs)
  t.equal(cluster.state('n1'), 'ready')
  t.same(n1.engine.containers(), before)
})

t.test(
  'swarmd waits for busy tasks that others stand in for, and not long for a node that does not confirm',
  async (t) => {
    for (const [busy, isConfirmed, leastMs, mostMs] of [
      ['db1', true, 0, 200],
      ['web1', true, 1_500, 1_700],
      ['', false, 3_000, 3_200],
    ] as const) {
      const { clock, n1, n2 } = await world()
      n1.dataPlane.busyMs = (taskId) => (taskId === busy ? 1_000 : 0)
      if (!isConfirmed) n2.dataPlane.goDown()
      const startMs = clock.nowMs()
      await n1.stop()
      // The virtual clock counts fractions, whose differences are not exact.
      const tookMs = Math.round(clock.nowMs() - startMs)
      t.ok(tookMs >= leastMs && tookMs < mostMs, `${tookMs} ms`)
    }
  },
)

t.test('a node is down as soon as its engine ends its containers', async (t) => {
  const { clock, store, n1, untilDown } = await world()
  n1.witness.hasLiveRestore = false
  await n1.stop()
  await clock.advance(7_000)
  n1.engine.goDown({ liveRestore: true }) // the containers are still stopping
  t.ok((await untilDown()) < 200)
  t.match(store.get('node', 'n1'), { status: { message: 'node has shut down' }, awayUntil: /^2026-01-01T00:01:0/ })
  t.same(store.get('node', 'n1')?.stoppingTaskIds, ['db1'])
  n1.engine.crash('db1', 0)
  await clock.advance(200)
  t.same(store.get('node', 'n1')?.stoppingTaskIds, [])
  t.same(n1.witness.endedTasks, [], 'the engine has ended it')
})

t.test('a node is down at once if systemd says that it shuts down', async (t) => {
  const { n1, untilDown } = await world()
  n1.witness.isShuttingDown = true
  await n1.stop()
  t.ok((await untilDown()) < 100)
})

t.test('with live-restore, a node is down only when swarmd-net ends after the engine', async (t) => {
  const { cluster, clock, n1, untilDown } = await world()
  await n1.stop()
  n1.engine.goDown({ liveRestore: true })
  await clock.advance(20_000)
  t.equal(cluster.state('n1'), 'ready')
  void n1.witness.close()
  t.ok((await untilDown()) < 500)
})

t.test('a machine that is lost after its swarmd has stopped is down within the heartbeat period', async (t) => {
  for (const afterMs of [0, 20_000]) {
    const { cluster, clock, n1, untilDown } = await world()
    await n1.stop()
    await clock.advance(afterMs + 10)
    cluster.network.powerOff('n1')
    const tookMs = await untilDown()
    t.ok(tookMs < 5_300, `${tookMs} ms`)
  }
})

t.test('swarmd has a minute to return, also if swarmd-net ends or the leader changes meanwhile', async (t) => {
  for (const event of ['nothing', 'swarmd-net ends', 'election']) {
    const { cluster, clock, n1, untilDown } = await world()
    await n1.stop()
    if (event === 'swarmd-net ends') void n1.witness.close()
    if (event === 'election') await cluster.stopLeading().then(() => cluster.lead())
    n1.engine.crash('db1', 0)
    await clock.advance(1_000)
    const tookMs = await untilDown()
    t.ok(tookMs > TIMES.plannedStopMs - 2_000 && tookMs < TIMES.plannedStopMs + 1_000, `${event}: ${tookMs} ms`)
    t.same(n1.witness.endedTasks, ['db1'], 'it has ended by itself')
  }
})

t.test('a witness cannot bring down a node that has a session, and a malformed one is refused', async (t) => {
  const { cluster, clock } = await world()
  const witness = await cluster.dial('n1')
  witness.say({ kind: 'witness', sequence: 1, testimony: { state: 'shut-down', stoppingTaskIds: [] } })
  await clock.advance(1_000)
  t.equal(cluster.state('n1'), 'ready')
  witness.say({
    kind: 'witness',
    sequence: 2,
    testimony: { state: 'shut-down', stoppingTaskIds: Array(1_001).fill('') },
  })
  await clock.advance(100)
  t.match(witness.closed, { reason: /malformed/ })
})

t.test('the successor of a task that still writes on a node that shuts down waits for its end', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 2 })
  await cluster.create('db', replicatedSpec(1))
  await cluster.untilRunning('db', 1)
  const old = cluster.running('db')[0]!
  const report = (stoppingTaskIds: readonly string[]): Promise<number> => {
    const now = cluster.store.get('node', old.nodeId)!
    const object = { ...now, status: { ...now.status, state: 'down' }, stoppingTaskIds } as const
    return cluster.write([{ kind: 'update', object, expectedVersion: now.meta.version }])
  }
  const successor = () => cluster.tasks('db').find(({ id }) => id !== old.id)
  await report([old.id])
  await cluster.clock.advance(9_000)
  t.equal(successor()?.desiredState, 'ready')
  await report([])
  await cluster.clock.advance(100)
  t.equal(successor()?.desiredState, 'running')
  await cluster.stop()
})

t.test("a manager's record tells its return from a planned stop", async (t) => {
  const { cluster, clock, store, n1 } = await world()
  const manager = { raftId: 'n1', address: '', featureLevel: OWN_FEATURE_LEVEL }
  await cluster.write([updateTo({ ...store.get('node', 'n1')!, manager })])
  await clock.advance(10_000)
  t.equal(store.get('node', 'n1')?.returnedAt, undefined)
  await n1.stop()
  const startedMs = clock.wallMs()
  n1.start()
  await clock.advance(2_000)
  t.ok(parseTime(store.get('node', 'n1')?.returnedAt ?? '') >= startedMs)
})
