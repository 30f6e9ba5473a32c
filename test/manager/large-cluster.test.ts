// What the leader of a large cluster does otherwise: after an election, with heartbeats, and when many nodes fall silent.

import t from 'tap'
import { OBJECTS } from '../../src/api/messages/resumption.ts'
import type { Node } from '../../src/api/objects.ts'
import { restMs, TIMES } from '../../src/api/times.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { SMALL_UP_TO } from '../../src/manager/dispatcher/peer-directory.ts'
import { isBypassed, isSpared } from '../../src/manager/tasks/missing-node.ts'
import { aTask, statusOf } from '../support/objects.ts'
import { Dispatched, type FakeWorker, node } from './support/dispatched.ts'

const IDS = Array.from({ length: SMALL_UP_TO + 1 }, (_, at) => `n${at}`)
/** The heartbeat period begins after the pause that the leader has allowed. */
const DOWN_MS = restMs(TIMES.paceMs.small) + 5_200
const READY = { state: 'ready', message: '', address: '' } as const
const RESUMING = { mayWait: true, holdings: { digests: [[OBJECTS, 1] as const], statuses: 0 } }

async function started(): Promise<{ readonly cluster: Dispatched; readonly workers: readonly FakeWorker[] }> {
  const cluster = await Dispatched.start(...IDS.map((id) => node(id)))
  return { cluster, workers: await sessions(cluster, IDS) }
}

async function sessions(cluster: Dispatched, ids: readonly string[], hello = {}): Promise<readonly FakeWorker[]> {
  const workers: FakeWorker[] = []
  for (const id of ids) workers.push(await cluster.session(id, hello))
  return workers
}

function states(cluster: Dispatched): Readonly<Record<string, number>> {
  const counts: Record<string, number> = {}
  for (const { status } of cluster.store.list('node')) counts[status.state] = (counts[status.state] ?? 0) + 1
  return counts
}

t.test(
  'an election changes no record of a worker that returns, and a missing one becomes unknown, then down',
  async (t) => {
    const { cluster } = await started()
    await cluster.stopLeading()
    const { index } = cluster.store
    cluster.lead()
    const workers = await sessions(cluster, IDS.slice(2), RESUMING)
    t.ok(workers.every((worker) => worker.heardOf('assignments').length === 1))
    t.equal(cluster.store.index, index)
    const { readySince } = cluster.store.get('node', 'n1')!
    await cluster.session('n1')
    t.not(cluster.store.get('node', 'n1')!.readySince, readySince, 'a worker that has restarted is ready anew')
    await cluster.clock.advance(1_500)
    t.same(states(cluster), { unknown: 1, ready: 100 })
    await cluster.clock.advance(10_000)
    t.same(states(cluster), { down: 1, ready: 100 })
  },
)

t.test(
  'assignments follow the welcome later only if the worker allows it, and no command overtakes them',
  async (t) => {
    const { cluster } = await started()
    await cluster.stopLeading()
    cluster.lead()
    /** What the manager has sent when it has handled `hello` and a heartbeat, and then has given a command. */
    const sent = async (nodeId: string, mayWait: boolean): Promise<readonly string[]> => {
      const kinds: string[] = []
      const connection = cluster.direct(nodeId, ({ kind }) => kinds.push(kind))
      connection.say({ ...cluster.hello(nodeId), ...RESUMING, mayWait })
      connection.say({ kind: 'heartbeat', sequence: 1, wallMs: cluster.clock.wallMs() })
      cluster.dispatcher.requestStream(nodeId, 'stream', { kind: 'tunnel' }, { nodeId: 'm', address: 'm:2377' })
      await cluster.clock.advance(10)
      return kinds
    }
    t.same(await sent('n1', true), ['welcome', 'cluster', 'heartbeat-ack', 'assignments', 'open-stream'])
    t.same(await sent('n2', false), ['welcome', 'cluster', 'assignments', 'heartbeat-ack', 'open-stream'])
  },
)

t.test('a quiet heartbeat gets no answer, and keeps the pause that the last answer has allowed', async (t) => {
  const { cluster, workers } = await started()
  const worker = workers[0]!
  worker.silence()
  await cluster.clock.advance(100)
  worker.say({ kind: 'heartbeat', sequence: 1_000, wallMs: cluster.clock.wallMs() })
  for (let sequence = 1_001; sequence <= 1_003; sequence++) {
    await cluster.clock.advance(2_000)
    worker.say({ kind: 'heartbeat', sequence, wallMs: cluster.clock.wallMs(), quiet: true })
  }
  await cluster.clock.advance(5_800)
  t.match(worker.heardOf('heartbeat-ack').at(-1), { sequence: 1_000, quietMs: 2_000 })
  t.equal(cluster.state('n0'), 'ready')
  await cluster.clock.advance(400)
  t.equal(cluster.state('n0'), 'down')
})

t.test('half of the nodes may fall silent at once, and are down in the usual time', async (t) => {
  const { cluster, workers } = await started()
  for (const worker of workers.slice(0, 50)) worker.silence()
  await cluster.clock.advance(DOWN_MS)
  t.same(states(cluster), { down: 50, ready: 51 })
})

t.test('if more fall silent, they are unknown, and have two minutes to return', async (t) => {
  const { cluster, workers } = await started()
  for (const worker of workers.slice(0, 80)) worker.silence()
  await cluster.clock.advance(60_000)
  t.same(states(cluster), { unknown: 80, ready: 21 })
  t.match(cluster.store.get('node', 'n0')!.status.message, 'many nodes are silent')
  for (const worker of workers.slice(0, 10)) worker.beat(cluster.clock)
  await cluster.clock.advance(60_000)
  t.same(states(cluster), { unknown: 70, ready: 31 }, 'a heartbeat on the old connection is enough')
  await cluster.clock.advance(34_000)
  t.same(states(cluster), { down: 26, unknown: 44, ready: 31 }, 'fifty in a minute')
  await cluster.clock.advance(56_000)
  t.same(states(cluster), { down: 70, ready: 31 })
})

t.test('when most have returned, the others are down after the time of a crash', async (t) => {
  const { cluster, workers } = await started()
  for (const worker of workers) worker.silence()
  for (const worker of workers.slice(0, 60)) worker.hangUp()
  await cluster.clock.advance(70_000)
  t.same(states(cluster), { unknown: 101 }, 'a broken connection counts like a silent one')
  for (const worker of workers.slice(60)) worker.beat(cluster.clock)
  await sessions(cluster, IDS.slice(1, 60))
  await cluster.clock.advance(12_000)
  t.same(states(cluster), { down: 1, ready: 100 })
})

t.test('while workers arrive, only one with a changed task gets its assignments', async (t) => {
  const { cluster } = await started()
  await cluster.stopLeading()
  cluster.lead()
  const served: string[] = []
  const arrive = async (nodeId: string): Promise<void> => {
    const connection = cluster.direct(nodeId, ({ kind }) => kind === 'assignments' && served.push(nodeId))
    connection.say({ ...cluster.hello(nodeId), ...RESUMING })
    await cluster.clock.advance(50)
  }
  for (const nodeId of ['n1', 'n2', 'n3']) await arrive(nodeId)
  t.same([cluster.dispatcher.areReturning, served], [true, []])
  await cluster.write([{ kind: 'create', object: aTask('t1', 's1', { nodeId: 'n2', status: statusOf('assigned') }) }])
  await cluster.clock.advance(1)
  t.same(served, ['n2'])
  for (const nodeId of ['n4', 'n5', 'n6', 'n7']) await arrive(nodeId)
  t.same(served.toSorted(), IDS.slice(1, 8), 'stragglers delay the others by 3 ms for each node at most')
  t.notOk(cluster.dispatcher.areReturning)
})

t.test('a cluster of 100 nodes spares none', async (t) => {
  const cluster = await Dispatched.start(...IDS.slice(1).map((id) => node(id)))
  for (const worker of await sessions(cluster, IDS.slice(1))) worker.silence()
  await cluster.clock.advance(DOWN_MS)
  t.same(states(cluster), { down: 100 })
})

t.test('the first worker after an election gets the pace of the whole cluster', async (t) => {
  const cluster = await Dispatched.start(...Array.from({ length: 600 }, (_, at) => node(`n${at}`, { status: READY })))
  const worker = await cluster.session('n0')
  worker.say({ kind: 'heartbeat', sequence: 1_000, wallMs: cluster.clock.wallMs() })
  await cluster.clock.advance(100)
  t.match(worker.heardOf('heartbeat-ack').at(-1), { sequence: 1_000, quietMs: 2_500 })
})

t.test('a drain ends the wait for its node, and the removal of other nodes ends none', async (t) => {
  const { cluster, workers } = await started()
  for (const worker of workers.slice(0, 60)) worker.silence()
  await cluster.clock.advance(20_000)
  const [drained, removed] = [cluster.store.get('node', 'n0')!, cluster.store.get('node', 'n100')!]
  const spec = { ...drained.spec, Availability: 'drain' } as const
  await cluster.write([{ kind: 'update', object: { ...drained, spec }, expectedVersion: drained.meta.version }])
  await cluster.clock.advance(1_000)
  t.same([cluster.state('n0'), states(cluster)], ['down', { down: 1, unknown: 59, ready: 41 }])
  await cluster.write([{ kind: 'remove', objectKind: 'node', id: 'n100', expectedVersion: removed.meta.version }])
  await cluster.clock.advance(30_000)
  t.same(states(cluster), { down: 1, unknown: 59, ready: 40 })
})

t.test('a node that has returned after a restore is not awaited by the next leader', async (t) => {
  const awaitedUntil = '2999-01-01T00:00:00.000000000Z'
  const cluster = await Dispatched.start(node('w1', { awaitedUntil }))
  await sessions(cluster, ['w1'])
  await cluster.clock.advance(1_000)
  await cluster.stopLeading()
  cluster.lead()
  await cluster.clock.advance(60_000)
  t.equal(cluster.store.get('node', 'w1')?.status.state, 'down')
  await cluster.stopLeading()
})

t.test('the wait after a restore keeps its length if a wrong clock has dated it', async (t) => {
  for (const awaitedUntil of ['2999-01-01T00:00:00.000000000Z', '1970-01-01T00:10:00.000000000Z']) {
    const cluster = await Dispatched.start(node('w1', { awaitedUntil, awaitedMs: 600_000 }))
    await cluster.clock.advance(590_000)
    t.ok(cluster.store.get('node', 'w1')?.status.state === 'unknown' && isBypassed(cluster.store.get('node', 'w1')!))
    await cluster.clock.advance(20_000)
    t.equal(cluster.store.get('node', 'w1')?.status.state, 'down')
    await cluster.stopLeading()
  }
})

t.test('nodes that a restore has awaited in vain stay bypassed when they are spared', async (t) => {
  const cluster = await Dispatched.start(...IDS.map((id) => node(id)))
  await cluster.stopLeading()
  const awaitedUntil = formatTime(cluster.clock.wallMs() + 30_000)
  const missing = IDS.slice(0, 60).map((id) => cluster.store.get('node', id)!)
  await cluster.write(
    missing.map((one) => ({ kind: 'update', object: { ...one, awaitedUntil }, expectedVersion: one.meta.version })),
  )
  cluster.lead()
  await sessions(cluster, IDS.slice(60))
  const count = (is: (one: Node) => boolean): number => cluster.store.list('node').filter(is).length
  await cluster.clock.advance(20_000)
  t.same([count(isSpared), count(isBypassed)], [0, 60])
  await cluster.clock.advance(12_000)
  t.same([count(isSpared), count(isBypassed)], [60, 60])
})
