// A slot keeps its data through scaling, renaming and imports; readers follow the writer; writers do not overlap.

import t from 'tap'
import { dataMounts } from '../../src/api/mounts/data-mounts.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { firstLineage, granted } from '../../src/api/volumes/lineage.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { claimVolume } from '../../src/manager/control/volumes/volume-claims.ts'
import { mayRun } from '../../src/manager/tasks/slots.ts'
import { volumeProblems } from '../../src/manager/volumes/advice/problems.ts'
import { removed, updated } from '../../src/manager/volumes/claims/binding.ts'
import { misplacedTask } from '../../src/manager/volumes/claims/misplaced-tasks.ts'
import { slotData } from '../../src/manager/volumes/claims/slot-data.ts'
import { abandonMove, withMove } from '../../src/manager/volumes/moves/moves.ts'
import { takeoverOf } from '../../src/manager/volumes/moves/recovery.ts'
import { targetObstacle } from '../../src/manager/volumes/moves/targets.ts'
import { failedCopy } from '../../src/manager/volumes/next-step.ts'
import { groupOf, namesOf } from '../../src/manager/volumes/records/volume-users.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import {
  COPIED,
  DATA,
  keep,
  labelled,
  places,
  random,
  record,
  report,
  spec,
  start,
  step,
  waitText,
} from './support/volume-cluster.ts'

const READ = { ...DATA, ReadOnly: true }
const on = (given: ServiceSpec, node: string): ServiceSpec => ({
  ...given,
  TaskTemplate: { ...given.TaskTemplate, Placement: { Constraints: [`node.id==${node}`] } },
})
const remove = (c: SmallCluster, id: string): Promise<number> =>
  c.write([{ kind: 'remove', objectKind: 'service', id }])

async function withCopy(given: ServiceSpec): Promise<SmallCluster> {
  const c = await start(given)
  await report(c, 'n1', {})
  const copy = { nodeId: 'n2', generation: 1, takenAt: formatTime(c.clock.wallMs()), pauseMs: 0 }
  await c.write([updated(record(c), { copies: [copy] })])
  return c
}

t.test('a scale up and down while the holder is off leaves the first slot waiting for its data', async (t) => {
  const c = await start(spec([DATA]))
  await c.takeDown('n1')
  await c.clock.advance(1_000)
  await c.scale('db', 2)
  t.equal(await places(c), 'n2')
  await c.scale('db', 1)
  t.equal(await places(c), '')
  await c.bringBack('n1')
  t.equal(await places(c), 'n1')
})

t.test('a task names each volume whose newest data it lacks', async (t) => {
  const c = await start(spec([DATA, { ...DATA, Source: 'log', Target: '/log' }], 2))
  await c.takeDown('n1')
  t.equal(await places(c), 'n2 n2')
  t.match(c.running('db').find(({ slot }) => slot === 1)?.volumeNotice, /stays in n1\/data.*; .*stays in n1\/log/)
})

t.test('a replica says that it borrows a volume, and returns to its own when the lender is scaled away', async (t) => {
  const c = await start(spec([DATA], 2))
  await c.takeDown('n1')
  t.equal(await places(c), 'n2 n2')
  t.equal(
    c.running('db').find(({ slot }) => slot === 1)?.volumeNotice,
    'runs without its own data: that stays in n1/data, and it writes to the volume of replica 2',
  )
  await c.scale('db', 1)
  await c.clock.advance(1_000)
  await keep(c)
  t.equal(await places(c), '')
  await c.bringBack('n1')
  t.equal(await places(c), 'n1')
})

t.test('the oldest data outlasts every scale, whatever the number of its slot', async (t) => {
  const c = await start(spec([DATA], 2))
  await c.write([updated(record(c), { slots: [] })])
  await c.scale('db', 1)
  await c.clock.advance(10_000)
  t.same(
    c.running('db').map(({ slot, nodeId }) => [slot, nodeId]),
    [[2, 'n2']],
  )
  for (const replicas of [3, 1, 0, 1]) {
    await c.scale('db', replicas)
    await c.clock.advance(10_000)
  }
  t.equal(await places(c), 'n2')
})

t.test('the volume of a replica that was scaled away makes room, but never that of the first one', async (t) => {
  const c = await start(spec([COPIED], 2))
  t.match(targetObstacle(c.store, [record(c)], 'n2'), 'other tasks have their own volume')
  await c.scale('db', 0)
  await c.clock.advance(10_000)
  t.equal(targetObstacle(c.store, [record(c)], 'n2'), '')
  t.match(targetObstacle(c.store, [record(c, 'n2')], 'n1'), 'other tasks have their own volume')
})

t.test('a renamed replica keeps the data of its number, unless fewer replicas need the oldest data', async (t) => {
  for (const [first, expected] of [
    [2, 'n1 n2'],
    [1, 'n2 n1'],
  ] as const) {
    const c = await start(spec([DATA], 2))
    const younger = record(c).slots.map((claim) => ({ ...claim, since: formatTime(c.clock.wallMs()) }))
    await c.write([updated(record(c), { slots: younger })])
    await remove(c, 'db')
    await c.create('renamed', spec([DATA], first))
    await c.clock.advance(10_000)
    await c.scale('renamed', 2)
    t.equal(await places(c, 'renamed'), expected)
    await c.scale('renamed', 1)
    t.equal(await places(c, 'renamed'), 'n2')
  }
})

t.test('a renamed service waits for the data of the old one, replica by replica', async (t) => {
  const c = await start(spec([COPIED], 2))
  await c.takeDown('n1')
  await remove(c, 'db')
  await c.create('renamed', spec([COPIED], 2))
  await c.clock.advance(10_000)
  t.match(waitText(c, 'renamed'), 'waiting for node n1, which has the volume data')
  await c.bringBack('n1')
  t.equal(await places(c, 'renamed'), 'n1 n2')
})

t.test(
  'the first replica of a renamed service waits for the old data although its constraints exclude that node',
  async (t) => {
    const c = await start(spec([DATA]))
    await report(c, 'n1', {})
    await remove(c, 'db')
    await c.create('renamed', on(spec([DATA]), 'n2'))
    t.equal(await places(c, 'renamed'), '')
    t.match(waitText(c, 'renamed'), /n1/)
  },
)

t.test(
  'a replica of a renamed service says that it lacks its data, also on a volume that it has borrowed',
  async (t) => {
    const c = await start(spec([DATA], 2))
    const writers = [1, 2].map((slot) => ({ service: 'db', slot }))
    await report(c, 'n1', { lineage: { ...firstLineage('data', 's1'), writers } })
    await report(c, 'n2', { lineage: { ...firstLineage('data', 's2'), writers: writers.slice(1) } })
    await remove(c, 'db')
    await c.create('renamed', on(spec([DATA]), 'n1'))
    t.equal(await places(c, 'renamed'), 'n1')
    await c.scale('renamed', 2)
    t.equal(await places(c, 'renamed'), 'n1 n1')
    t.match(c.running('renamed').find(({ slot }) => slot === 2)?.volumeNotice, 'runs without the data of n2/data')
  },
)

t.test('a replica returns to data that it wrote last, if a restore has brought back its former name', async (t) => {
  const c = await start(spec([DATA], 2))
  await report(c, 'n1', {})
  const lineage = granted(firstLineage('data', 's2'), { serviceName: 'renamed', slot: 1 }, '2026-01-01T00:00:00Z')
  await report(c, 'n2', { lineage })
  await remove(c, 'db')
  await c.create('renamed', spec([DATA]))
  t.equal(await places(c, 'renamed'), 'n2')
})

t.test('a replica that only reads another volume does not follow the volume of its neighbour', async (t) => {
  const c = await start(spec([DATA, { ...READ, Source: 'settings', Target: '/settings' }], 2))
  t.equal(await places(c), 'n1 n2')
  t.equal(
    misplacedTask(c.store, record(c), () => true),
    undefined,
  )
})

t.test('a reader waits for the node of its writer, and moves there if it came first', async (t) => {
  const c = await start(spec([READ], 2))
  await c.create('writer', on(spec([DATA]), 'n3'))
  for (const _ of [1, 2]) {
    await c.clock.advance(10_000)
    await keep(c)
  }
  t.equal(await places(c), 'n3 n3')
  await c.takeDown('n3')
  t.equal(await places(c), '')
  await c.create('pinned', on(spec([READ]), 'n1'))
  t.equal(await places(c, 'pinned'), '')
  t.match(waitText(c, 'pinned'), 'waiting for the volume data, which is on node n3')
})

t.test('a reader does not leave the data for a replica that has written nothing', async (t) => {
  const c = await start(spec([DATA]))
  await report(c, 'n1', {})
  await c.create('reader', spec([READ]))
  c.stallOn('n2')
  c.stallOn('n3')
  await c.scale('db', 2)
  t.equal(await places(c, 'reader'), 'n1')
  await c.stop()
  await c.scale('db', 0)
  const [first] = c.running('db')
  await c.write([
    { kind: 'update', object: { ...first!, desiredState: 'remove' }, expectedVersion: first!.meta.version },
  ])
  const [reader] = c.running('reader')
  t.match(slotData(c.store, reader!, dataMounts(reader!)[0]!), { kind: 'found', volumes: [{ nodeId: 'n1' }] })
})

t.test('services that share a volume meet on one node although they are created at the same moment', async (t) => {
  const c = await start(spec([]))
  await Promise.all(['a', 'b', 'c'].map((id) => c.create(id, spec([id === 'a' ? READ : DATA]))))
  t.equal(new Set([await places(c, 'a'), await places(c, 'b'), await places(c, 'c')]).size, 1)
})

t.test('a single replica waits for a choice if several nodes have data under its name', async (t) => {
  const c = await start(spec([]))
  await report(c, 'n2', {})
  await report(c, 'n3', { stamp: 's2' })
  await c.create('new', spec([DATA]))
  t.equal(await places(c, 'new'), '')
  t.match(waitText(c, 'new'), /^waiting for a choice: 2 nodes .*volume use n2\/data.*volume use n3\/data/)
})

t.test('an imported slot waits for a node that has not joined, and for its volume there', async (t) => {
  const c = await start(spec([]))
  const context = { view: c.store, proposer: c.log, clock: c.clock, random, objectId: '' }
  const claim = (Name: string) => claimVolume(context, { Name, Node: 'late', Slots: [{ Service: Name, Slot: 1 }] })
  for (const name of ['data', 'gone']) {
    await c.clock.wait(claim(name), 1_000, 'the claim')
    await keep(c)
    await c.create(name, spec([{ ...DATA, Source: name }]))
  }
  await report(c, 'n2', { stamp: 'stale' })
  t.equal(await places(c, 'data'), '')
  t.match(
    waitText(c, 'data'),
    'waiting for node late, which has the volume data; let its machine join again to keep all data; `swarmctl volume rm --force late/data`',
  )
  await c.changeNode('n3', ({ description }) => ({ description: { ...description, Hostname: 'late' } }))
  await report(c, 'n3', {})
  t.same([await places(c, 'data'), await places(c, 'gone')], ['n3', ''])
  t.match(waitText(c, 'gone'), 'which was removed from node late')
  await t.rejects(
    claimVolume(context, { Name: '../x', Node: 'n1', Slots: [{ Service: 'a', Slot: 1 }] }),
    /Name must be/,
  )
})

t.test('start-first overlaps, but not on a volume for one writer', async (t) => {
  const mostWriters = async (given: ServiceSpec): Promise<number> => {
    const c = await start(given)
    let most = 0
    c.store.subscribe(() => {
      most = Math.max(most, c.tasks('db').filter((task) => mayRun(task) && task.desiredState === 'running').length)
    })
    await c.force('db')
    t.equal(await places(c), 'n1')
    return most
  }
  const [any, one] = [DATA, labelled({ writers: '1' })].map(
    (mount): ServiceSpec => ({ ...spec([mount]), UpdateConfig: { Order: 'start-first' } }),
  )
  t.same([await mostWriters(any!), await mostWriters(one!)], [2, 1])
  t.equal(await places(await start(spec([labelled({ writers: '1' })], 4))), 'n1 n2 n3', 'no two replicas share it')
})

t.test('another service gets no task beside the one writer of a volume, until that has ended', async (t) => {
  const c = await start(spec([labelled({ writers: '1' })]))
  await c.create('other', on(spec([DATA]), 'n1'))
  t.equal(await places(c, 'other'), '')
  await c.scale('db', 0)
  t.equal(await places(c, 'other'), 'n1')
})

t.test("the wait for a lost node begins again when the copy's node returns", async (t) => {
  const c = await withCopy(spec([COPIED]))
  for (const id of ['n1', 'n2']) await c.takeDown(id)
  await c.clock.advance(400_000)
  await c.bringBack('n2')
  await c.changeNode('n2', () => ({ readySince: formatTime(c.clock.wallMs()) }))
  await c.clock.advance(299_000)
  t.equal(step(c).kind, 'rest')
  await c.clock.advance(1_000)
  t.match(step(c), { transaction: [{ object: { move: { cause: 'failover' } } }] })
})

t.test('the wait for a lost node begins again with a new leader', async (t) => {
  const c = await withCopy(spec([COPIED]))
  await c.takeDown('n1')
  await c.clock.advance(400_000)
  const nowMs = c.clock.wallMs()
  t.match(takeoverOf(c.store, [record(c)], { nowMs, leadsSinceMs: nowMs }), { kind: 'due', atMs: nowMs + 300_000 })
})

/** n1 is lost, and its volume is being replaced by the copy on n2. */
async function failingOver(): Promise<SmallCluster> {
  const c = await withCopy(spec([COPIED]))
  await c.takeDown('n1')
  await c.clock.advance(300_000)
  await keep(c)
  return c
}

t.test('a failover ends when the lost node returns, and what it may have installed is set aside', async (t) => {
  const c = await failingOver()
  const stamp = record(c).move!.id
  await c.bringBack('n1')
  await keep(c)
  t.match(record(c), {
    move: undefined,
    problem: { message: /the node with the volume has returned$/ },
    leftBehind: [{ nodeId: 'n2', stamp, keepAs: /^data\.unused-/ }],
    copies: { length: 0 },
  })
  t.equal(await places(c), 'n1')
})

t.test('a failover waits for a target that is down if no other node has a copy', async (t) => {
  const c = await failingOver()
  await c.takeDown('n2')
  t.equal(step(c).kind, 'rest')
  await c.bringBack('n2')
  t.match(step(c), { kind: 'move', nodeId: 'n2' })
})

t.test('data that a move is installing gets no record of its own', async (t) => {
  const c = await failingOver()
  await report(c, 'n2', { stamp: record(c).move!.id })
  t.equal(c.store.count('volume'), 1)
})

t.test('a fenced task has a limit that ends before its copy takes over', async (t) => {
  const c = await withCopy(spec([labelled({ copies: '1', fence: 'true', 'volumes.wait': '1s' })]))
  t.equal(c.running('db')[0]?.stopAloneAfterMs, 10_000)
  await c.takeDown('n1')
  await c.clock.advance(22_000)
  t.equal(step(c).kind, 'rest', 'its limit and its grace period lengthen the wait')
  await c.clock.advance(1_000)
  t.equal(step(c).kind, 'write')
})

t.test('copies that overrun their pause become rare, and an outdated copy does not take over', async (t) => {
  const c = await withCopy(spec([COPIED]))
  const retryMs = async (count: number, maxPauseMs = 10_000): Promise<number> => {
    await c.write(
      failedCopy(c.store, [record(c)], 'n2', 'too long', c.clock.wallMs(), {
        isOfSource: true,
        overrun: { count, maxPauseMs },
      }),
    )
    const next = step(c)
    return next.kind === 'rest' ? Math.round((next.untilMs! - c.clock.wallMs()) / 60_000) : 0
  }
  await c.clock.advance(901_000)
  t.same([await retryMs(1), await retryMs(2), await retryMs(20), await retryMs(20, 5_000)], [10, 20, 360, 0])
  t.match(volumeProblems(c.store, record(c), c.clock.wallMs()), [/too long/, /would not take over by itself/])
  await c.takeDown('n1')
  await c.clock.advance(400_000)
  t.equal(step(c).kind, 'rest')
  t.match(waitText(c), 'no copy of data takes over by itself: the copy is older than io.swarmctl.copy-max-age allows')
})

t.test('a copy takes over although its node is short of disk space', async (t) => {
  const c = await withCopy(spec([COPIED]))
  const DiskPressure = [{ Path: '/data', FreeBytes: 1, SizeBytes: 100, RefusesWrites: false }]
  await c.changeNode('n2', ({ description }) => ({ description: { ...description, DiskPressure } }))
  await c.takeDown('n1')
  await c.clock.advance(300_000)
  t.match(step(c), { transaction: [{ object: { move: { toNodeId: 'n2' } } }] })
})

t.test('the wait for a holder that has shut down in order begins when it should be back', async (t) => {
  const c = await withCopy(spec([labelled({ copies: '1', 'volumes.wait': '10s' })]))
  await c.changeNode('n1', () => ({ awayUntil: formatTime(c.clock.wallMs() + 60_000) }))
  await c.takeDown('n1')
  await c.clock.advance(69_000)
  t.equal(step(c).kind, 'rest')
  await c.clock.advance(2_000)
  t.equal(step(c).kind, 'write')
})

t.test('replicas that shared a volume share it after a rename, and no others do', async (t) => {
  const c = await start(spec([DATA], 4))
  const before = await places(c)
  await remove(c, 'db')
  await c.create('renamed', spec([DATA], 4))
  t.equal(await places(c, 'renamed'), before)
  await remove(c, 'renamed')
  await c.create('db2', { ...spec([DATA]), Name: 'db' })
  t.equal(await places(c, 'db2'), 'n1', 'nor does the old name lead to younger data')
})

t.test('no copy takes over while the service is scaled to 0', async (t) => {
  const c = await withCopy(spec([COPIED]))
  await c.scale('db', 0)
  await c.takeDown('n1')
  await c.clock.advance(400_000)
  t.equal(step(c).kind, 'rest')
  await c.scale('db', 1)
  t.match(step(c), { transaction: [{ object: { move: { cause: 'failover' } } }] })
})

t.test('a removed stack waits for its data although the node was removed too', async (t) => {
  const c = await start(spec([DATA]))
  await report(c, 'n1', {})
  await remove(c, 'db')
  await c.clock.advance(10_000)
  await c.write([{ kind: 'remove', objectKind: 'node', id: 'n1' }])
  await keep(c)
  await c.create('again', { ...spec([DATA]), Name: 'db' })
  t.equal(await places(c, 'again'), '')
  t.match(waitText(c, 'again'), 'volume rm --force n1/data')
})

t.test('a reader follows the job that fills its volume, and a drain takes the volume along', async (t) => {
  const c = await start(spec([READ]))
  await c.create('job', { ...on(spec([DATA]), 'n3'), Mode: { ReplicatedJob: {} } })
  await c.clock.advance(10_000)
  await report(c, 'n3', { lineage: granted(firstLineage('data', 's1'), c.tasks('job')[0]!, '') })
  await keep(c)
  t.equal(await places(c), 'n3')
  await c.setAvailability('n3', 'drain')
  await c.clock.advance(10_000)
  t.match(step(c, record(c, 'n3')), { transaction: [{ object: { move: { cause: 'drain' } } }] })
})

t.test("a move restarts a global service's reader on the new node", async (t) => {
  const c = await withCopy(spec([DATA]))
  await c.create('all', { ...spec([READ]), Mode: { Global: {} } })
  await c.clock.advance(10_000)
  const before = c.running('all').map(({ id, nodeId }) => ({ id, nodeId }))
  await c.write(withMove([record(c)], { id: 'm', toNodeId: 'n2', cause: 'user', phase: 'installing' }))
  await keep(c)
  await c.clock.advance(10_000)
  t.same(
    c.running('all').map(({ id }) => id),
    before.filter(({ nodeId }) => nodeId !== 'n2').map(({ id }) => id),
  )
  await c.write(abandonMove(c.store, [record(c)], { ...record(c).move!, phase: 'copying' }, '', 0))
  t.equal((await places(c, 'all')).split(' ').length, 3)
})

t.test('a move takes the last changes only when the writer has ended', async (t) => {
  const c = await withCopy(spec([DATA]))
  const [writer] = c.running('db')
  c.stallOn('n1')
  await c.write(withMove([record(c)], { id: 'm', toNodeId: 'n2', cause: 'user', phase: 'stopping' }))
  await keep(c)
  await c.clock.advance(100)
  t.same([c.store.get('task', writer!.id)?.desiredState, step(c).kind], ['shutdown', 'rest'])
  await c.kill(writer!)
  t.equal(step(c).kind, 'move')
})

t.test('a drain that is called off during the first copy leaves the volume and its task alone', async (t) => {
  const c = await withCopy(spec([DATA]))
  await c.setAvailability('n1', 'drain')
  await keep(c)
  t.match(record(c).move, { cause: 'drain', phase: 'copying' })
  await c.setAvailability('n1', 'active')
  await keep(c)
  t.same([record(c).move, await places(c), c.tasks('db').length], [undefined, 'n1', 1])
})

t.test('a volume does not move away from a global service that writes to it', async (t) => {
  const c = await withCopy(spec([DATA]))
  await c.create('all', on({ ...spec([DATA]), Mode: { Global: {} } }, 'n1'))
  await c.untilRunning('all', 1)
  await c.write(withMove([record(c)], { id: 'm', toNodeId: 'n2', cause: 'user', phase: 'copying' }))
  await keep(c)
  t.match(record(c), { move: undefined, problem: { message: /the global service all writes to it$/ } })
})

t.test('data that a move has left behind is not renamed while a task writes to it', async (t) => {
  const c = await withCopy(spec([DATA]))
  await c.create('all', on({ ...spec([DATA]), Mode: { Global: {} } }, 'n3'))
  await c.untilRunning('all', 1)
  await c.write([updated(record(c), { leftBehind: [{ nodeId: 'n3', stamp: 'old', keepAs: 'data.moved' }] })])
  t.equal(step(c).kind, 'rest')
  await remove(c, 'all')
  await c.clock.advance(1_000)
  t.match(step(c), { kind: 'rename', nodeId: 'n3' })
})

t.test('the volumes of a removed service move together', async (t) => {
  const c = await start(spec([DATA, { ...DATA, Source: 'log', Target: '/log' }]))
  await report(c, 'n1', {}, { name: 'log', stamp: 's2' })
  await remove(c, 'db')
  t.same(namesOf(groupOf(c.store, record(c))).toSorted(), ['data', 'log'])
})

t.test('the only replica keeps its new data through a scale to 0, after its first data was given up', async (t) => {
  const c = await start(spec([DATA], 2))
  await c.scale('db', 1)
  await c.takeDown('n1')
  await c.clock.advance(1_000)
  await c.changeNode('n2', (node) => ({ spec: { ...node.spec, Availability: 'pause' } }))
  await c.write([removed(record(c, 'n1'))])
  await c.clock.advance(10_000)
  t.equal(await places(c), 'n3')
  await c.changeNode('n2', (node) => ({ spec: { ...node.spec, Availability: 'active' } }))
  for (const replicas of [0, 1]) await c.scale('db', replicas)
  await c.clock.advance(10_000)
  t.equal(await places(c), 'n3', 'not the old data of the second replica')
})
