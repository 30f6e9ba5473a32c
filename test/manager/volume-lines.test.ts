// A store that is older than the disks: what nodes say about their data decides where a task starts.

import t, { type Test } from 'tap'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import type { FoundCopies, FoundVolume, Inventory } from '../../src/api/volumes/commands.ts'
import { KEPT_LABEL } from '../../src/api/volumes/labels.ts'
import {
  captured,
  chosen,
  confirmed,
  firstLineage,
  granted,
  installed,
  isReverted,
  type Lineage,
} from '../../src/api/volumes/lineage.ts'
import { clusterEvent } from '../../src/manager/control/events/events.ts'
import { useVolume } from '../../src/manager/control/volumes/volume-choice.ts'
import { isRedundant, type MaintenanceContext } from '../../src/manager/control/volumes/volume-maintenance.ts'
import { newHistory } from '../../src/manager/membership/new-history.ts'
import { choiceText } from '../../src/manager/volumes/advice/choice-texts.ts'
import { volumeProblems } from '../../src/manager/volumes/advice/problems.ts'
import { newVolume, updated } from '../../src/manager/volumes/claims/binding.ts'
import { withMove } from '../../src/manager/volumes/moves/moves.ts'
import { takeoverOf } from '../../src/manager/volumes/moves/recovery.ts'
import { nodesInDoubt } from '../../src/manager/volumes/records/history.ts'
import { volumeReference } from '../../src/manager/volumes/records/volume-texts.ts'
import { volumeBlockers } from '../../src/manager/volumes/removal/retirement.ts'
import { outsideUser, removalObstacle, unlistedObstacle } from '../../src/manager/volumes/removal/stack-data.ts'
import { surveyNode } from '../../src/manager/volumes/survey/survey.ts'
import { Surveyor } from '../../src/manager/volumes/survey/surveyor.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import {
  COPIED,
  DATA,
  inventory,
  keep,
  labelled,
  places,
  random,
  record,
  report,
  reportWithCopies,
  spec,
  start,
  waitText,
} from './support/volume-cluster.ts'

const write = (lineage: Lineage): Lineage => granted(lineage, { serviceName: 'db', slot: 1 }, '2026-01-01T00:00:00Z')
const writeAsSecond = (serviceName: string, lineage: Lineage): Lineage =>
  granted(lineage, { serviceName, slot: 2 }, '2026-01-01T00:00:00Z')
const capture = (lineage: Lineage) =>
  captured(lineage, { name: 'data', holders: ['n2'], history: '', stillAt: '' }, true)
const branching = (branch: string, replaced: Lineage) => ({
  branch,
  stamp: branch,
  replaces: [replaced],
  history: '',
  stillAt: '',
})

/** The volume on n1, its two copies, and what a recovery on n2 has made of the first. */
const first = capture(write(firstLineage('data', 's1')))
const second = capture(first.own)
const OLD = second.own
const RECOVERED = write(installed('data', first.copy, branching('s2', OLD)))

function copies(id: string, ...lineages: readonly Lineage[]): readonly FoundCopies[] {
  const details = lineages.map((lineage) => ({ takenAt: '2026-01-01T00:00:00.000000000Z', lineage }))
  return [{ id, generations: lineages.map(({ state }) => state), details }]
}

/** The backup knows the volume on n1 and its first copy on n2. The task has ended since. */
async function restored(): Promise<SmallCluster> {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', { lineage: first.own })
  await reportWithCopies(c, 'n2', [], copies(record(c).id, first.copy))
  for (const transaction of newHistory(c.store, 'h')) await c.write(transaction)
  await c.kill(c.running('db')[0]!)
  return c
}

async function hear(
  c: SmallCluster,
  nodeId: string,
  found: readonly Partial<FoundVolume>[],
  has: readonly FoundCopies[] = [],
): Promise<void> {
  await reportWithCopies(c, nodeId, found, has)
  await c.changeNode(nodeId, () => ({ surveyedIn: 'h' }))
  await keep(c)
}

t.test('a task waits for the nodes that have had copies, and for no other', async (t) => {
  const c = await restored()
  await hear(c, 'n1', [{ lineage: OLD }])
  t.equal(await places(c), '')
  t.match(waitText(c), /^waiting for node n2, which has not reported .*node rm --force n2.*volume use n1\/data/)
  await hear(c, 'n2', [], copies(record(c).id, second.copy))
  t.equal(await places(c), 'n1')
  t.match(record(c).copies, [{ nodeId: 'n2', generation: second.copy.state }], 'the newer copy is known')
})

t.test(
  'any node may have newer data if only slots without a claim have written, but not if there is no claim',
  async (t) => {
    const c = await restored()
    const volume = record(c)
    const doubted = (slots: typeof volume.slots) => nodesInDoubt(c.store, { ...volume, slots })
    t.same(doubted(volume.slots), ['n1', 'n2'])
    t.same(doubted(volume.slots.map((claim) => ({ ...claim, slot: 2 }))), ['n1', 'n2', 'n3'])
    t.same(doubted([]), ['n1', 'n2'])
  },
)

t.test('the claim goes to recovered data, in whichever order the nodes report', async (t) => {
  for (const order of [
    ['n1', 'n2'],
    ['n2', 'n1'],
  ]) {
    const c = await restored()
    for (const id of order) await hear(c, id, [{ lineage: id === 'n1' ? OLD : RECOVERED }])
    await hear(c, 'n3', [])
    t.equal(await places(c), 'n2')
    t.match(record(c, 'n2').leftBehind, [{ nodeId: 'n1', keepAs: /^data\.lost-/ }])
  }
})

t.test('data that was recovered since the backup waits for each node that is not down', async (t) => {
  const c = await restored()
  await hear(c, 'n2', [{ lineage: RECOVERED }])
  await hear(c, 'n3', [])
  t.equal(await places(c), '', 'a user may have gone back to the data on n1')
  t.match(waitText(c), /^waiting for node n1, which has not reported/)
  await c.takeDown('n1')
  t.equal(await places(c), 'n2')
})

t.test('a copy or a kept volume of a later branch keeps the task from the old data', async (t) => {
  const c = await restored()
  await hear(c, 'n1', [{ lineage: OLD }])
  await hear(c, 'n3', [], copies('other', capture(RECOVERED).copy))
  await hear(c, 'n2', [])
  t.equal(await places(c), '')
  t.match(waitText(c), /which exists only as a copy; [^;]+; `swarmctl volume move --from-copy lost-s2\/data n3`/)
  const other = await restored()
  await hear(other, 'n1', [{ lineage: OLD }])
  await hear(other, 'n2', [{ name: 'data.moved', labels: { [KEPT_LABEL]: 'data' }, lineage: RECOVERED }])
  await hear(other, 'n3', [])
  t.equal(await places(other), '')
  t.match(waitText(other), 'volume use n2/data.moved')
})

t.test('diverged data is named everywhere, and stays until a user chooses', async (t) => {
  const c = await restored()
  const events: string[] = []
  c.store.subscribe((all) =>
    events.push(...all.flatMap((event) => clusterEvent(c.store, event, 0)?.attributes.choices ?? [])),
  )
  const revived = write(OLD)
  await hear(c, 'n1', [{ lineage: revived }])
  await hear(c, 'n2', [{ lineage: RECOVERED }])
  t.equal(await places(c), '')
  const named = /n1\/data and n2\/data have diverged.*volume use n1\/data.*volume use n2\/data/
  t.match(waitText(c), named)
  t.match(volumeProblems(c.store, record(c, 'n2'), 0), [named])
  t.ok(events.includes('swarmctl volume use n1/data; swarmctl volume use n2/data'))
  t.same(
    c.store.list('volume').flatMap(({ leftBehind }) => leftBehind),
    [],
  )
  await hear(c, 'n2', [{ lineage: { ...chosen(RECOVERED, branching('s3', revived)), stamp: 's2', history: 'h' } }])
  t.equal(await places(c), 'n2')
})

t.test('a choice replaces all volumes of the losing replica, also one that has not diverged', async (t) => {
  const c = await start(spec([DATA, { ...DATA, Source: 'log', Target: '/log' }], 2))
  await report(c, 'n1', { lineage: write(OLD) }, { name: 'log', lineage: firstLineage('log', 'l1') })
  await report(c, 'n2', { lineage: RECOVERED }, { name: 'log', lineage: firstLineage('log', 'l2') })
  const nodes = { commands: { call: async () => {} }, surveyor: { survey: async () => inventory() } }
  const context = { view: c.store, clock: c.clock, signal: new AbortController().signal, ...nodes }
  const { Replaced } = await useVolume(context as unknown as MaintenanceContext, 'n2/data')
  t.same(Replaced, ['n1/data', 'n1/log'])
})

t.test('what a failed move has left never replaces a volume that may have gone on', async (t) => {
  const c = await restored()
  await c.takeDown('n1')
  await hear(c, 'n2', [{ lineage: installed('data', second.copy, branching('s2', OLD)) }])
  await hear(c, 'n3', [])
  t.equal(await places(c), '')
  await c.bringBack('n1')
  await hear(c, 'n1', [{ lineage: write(OLD) }])
  t.equal(await places(c), 'n1')
})

t.test('data that an older swarmd has left since the backup needs a choice', async (t) => {
  const c = await restored()
  await hear(c, 'n1', [{ lineage: OLD }])
  await hear(c, 'n2', [{ stamp: 'unknown' }])
  await hear(c, 'n3', [])
  t.equal(await places(c), '')
  t.match(waitText(c), 'have diverged')
})

t.test('a disk that was set back counts as missing', async (t) => {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', { lineage: OLD })
  await report(c, 'n1', { lineage: first.own })
  t.match(record(c), { presence: 'missing', isReplaced: true })
})

t.test('a copy under an id that no record has belongs to the volume of its line', async (t) => {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', { lineage: OLD })
  await reportWithCopies(c, 'n2', [], copies('other', second.copy))
  t.match(record(c).copies, [{ nodeId: 'n2', storedAs: 'other' }])
})

t.test('a copy with writes that the recovery lacks becomes kept data', async (t) => {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', { lineage: RECOVERED })
  const { copiesToKeep } = await reportWithCopies(c, 'n3', [], copies(record(c).id, first.copy, second.copy))
  t.match(copiesToKeep, [{ generation: second.copy.state }])
  t.match(record(c).copies, [{ generation: first.copy.state }])
})

t.test('kept data is redundant only while a node answers that has all its writes', async (t) => {
  const c = await start(spec([COPIED]))
  const isSafe = async (lineage: Lineage | undefined, other: string | Partial<FoundVolume>): Promise<boolean> => {
    const kept = { name: 'kept', labels: { [KEPT_LABEL]: 'data' }, lineage }
    await report(c, 'n3', kept)
    const answers = new Map([
      ['n3', inventory(kept)],
      ['n2', typeof other === 'string' ? other : inventory(other)],
    ] as const)
    return isRedundant(record(c, 'n3', 'kept'), answers)
  }
  t.equal(await isSafe(first.copy, { lineage: RECOVERED }), true)
  t.equal(await isSafe(OLD, { lineage: RECOVERED }), false, 'it has later writes')
  t.equal(await isSafe(first.copy, 'it is down'), false)
  t.equal(await isSafe(first.copy, { lineage: RECOVERED, isEmpty: true }), false)
  t.equal(await isSafe(undefined, { lineage: RECOVERED }), false, 'an older swarmd cannot say')
})

t.test('a service that the backup does not know waits for every node, and then finds its data', async (t) => {
  const c = await restored()
  await c.takeDown('n3')
  for (const id of ['n1', 'n2']) await hear(c, id, id === 'n1' ? [{ lineage: OLD }] : [])
  await c.create('new', spec([{ ...COPIED, Source: 'other' }]))
  t.equal(await places(c, 'new'), '')
  t.match(waitText(c, 'new'), /^waiting for node n3, which has not reported.*node rm --force n3/)
  await c.bringBack('n3')
  await hear(c, 'n3', [{ name: 'other' }])
  t.equal(await places(c, 'new'), 'n3')
})

t.test('a replica that has written two volumes since the backup starts on neither before a choice', async (t) => {
  const c = await restored()
  await hear(c, 'n1', [{ lineage: OLD }])
  for (const id of ['n2', 'n3']) await hear(c, id, [{ lineage: writeAsSecond('db', firstLineage('data', id)) }])
  await c.scale('db', 2)
  t.equal(await places(c), 'n1')
  t.match(waitText(c), /^waiting for a choice: n2\/data and n3\/data have diverged/)
})

t.test('a renamed replica returns to its own data after a restore, not to a volume that it has borrowed', async (t) => {
  const c = await restored()
  await hear(c, 'n1', [{ lineage: writeAsSecond('former', OLD) }])
  await hear(c, 'n2', [])
  await hear(c, 'n3', [{ lineage: writeAsSecond('former', firstLineage('data', 'own')) }])
  await c.scale('db', 2)
  t.equal(await places(c), 'n1 n3')
})

t.test('data that comes back with a machine that has joined again is a divergence, and holds its node', async (t) => {
  const c = await restored()
  for (const id of ['n1', 'n2', 'n3']) await hear(c, id, id === 'n1' ? [{ lineage: OLD }] : [])
  await hear(c, 'n3', [{ lineage: write(firstLineage('data', 'late')) }])
  t.same(record(c, 'n3').rivals, ['n1/data'])
  t.match(volumeBlockers(c.store, 'n3', 0), [{ Passes: false, State: 'it has diverged from other data' }])
})

/** The machine of n1 has joined again as n4, the only node that takes tasks, and `db.2` looks for a volume. `answer` ends its survey. */
async function rejoined(test: Test) {
  const c = await start(spec([labelled({ writers: '1' })]))
  await report(c, 'n1', { lineage: OLD })
  const { description } = c.store.get('node', 'n1')!
  for (const id of ['n2', 'n3']) await c.setAvailability(id, 'pause')
  await c.takeDown('n1')
  await c.scale('db', 2)
  await c.clock.advance(90_000)
  await c.addNode('n4', { description: { ...description, Hostname: 'n4' }, awaitsSurvey: true })
  let answer = (_: Inventory | Promise<never>): void => {}
  const listed = new Promise<Inventory>((resolve) => (answer = resolve))
  const call = async (nodeId: string): Promise<Inventory> => (nodeId === 'n4' ? listed : inventory())
  const stop = new AbortController()
  test.teardown(() => stop.abort())
  void new Surveyor({ ...c.context(random), commands: { call } as never }).run(stop)
  await c.clock.advance(20_000)
  await c.setAvailability('n2', 'active')
  await c.clock.advance(1_000)
  const nodesOf = (slot: number) => c.store.volumesOfSlot('db', slot).map(({ nodeId }) => nodeId)
  return { c, answer, nodesOf }
}

t.test('a new replica does not take the data that a machine brings back as a new node', async (t) => {
  const { c, answer, nodesOf } = await rejoined(t)
  t.same(nodesOf(2), [])
  t.match(
    c.tasks('db').find(({ slot }) => slot === 2)?.status.error,
    /^waiting for node n4, which has just joined .* may have brought data along/,
  )
  answer(inventory({ lineage: OLD }))
  await c.clock.advance(1_000)
  t.same([1, 2].map(nodesOf), [['n4'], ['n2']])
})

t.test('the wait for a new node ends if its survey fails, or it cannot get the task', async (t) => {
  for (const end of ['fails', 'down', 'removed', 'paused']) {
    const { c, answer, nodesOf } = await rejoined(t)
    t.same(nodesOf(2), [], end)
    if (end === 'fails') answer(Promise.reject(new Error('no engine')))
    if (end === 'down') await c.takeDown('n4')
    if (end === 'paused') await c.setAvailability('n4', 'pause')
    const expectedVersion = c.store.get('node', 'n4')!.meta.version
    if (end === 'removed') await c.write([{ kind: 'remove', objectKind: 'node', id: 'n4', expectedVersion }])
    await c.clock.advance(1_000)
    t.equal(nodesOf(2).length, 1, end)
  }
})

t.test('a new node holds up neither a restart nor the replicas of a new volume', async (t) => {
  const c = await start(spec([DATA]))
  await c.addNode('n4', { awaitsSurvey: true })
  await c.kill(c.running('db')[0]!)
  await c.create('web', spec([{ ...DATA, Source: 'pages' }]))
  await c.clock.advance(1_000)
  await c.scale('web', 3)
  await c.clock.advance(10_000)
  t.same([c.running('db').length, c.running('web').length], [1, 3])
})

t.test('a volume that has moved since the backup waits for the silent node, and leaves no empty twin', async (t) => {
  const c = await restored()
  const kept = { name: 'data.moved', labels: { [KEPT_LABEL]: 'data' }, lineage: { ...OLD, stamp: 'kept' } }
  const shell = { stamp: 'shell', isEmpty: true }
  await hear(c, 'n1', [kept, shell])
  await hear(c, 'n2', [])
  await c.clock.advance(10_000)
  t.match(waitText(c), /^waiting for node n3, .*: start it.*volume use n1\/data.moved` starts on the data that is kept/)
  await hear(c, 'n3', [{ lineage: RECOVERED, isEmpty: true }])
  t.equal(await places(c), 'n3', 'also if it is empty')
  const other = await restored()
  await hear(other, 'n3', [{ lineage: RECOVERED }])
  await hear(other, 'n1', [kept, shell])
  t.equal(other.store.volumesNamed('data').length, 1)
})

t.test('data that has replaced a volume gets its record before a slot can start elsewhere', async (t) => {
  const c = await restored()
  const afresh = granted(firstLineage('data', 's9'), { serviceName: 'db', slot: 1 }, '2026-01-02T00:00:00Z')
  await hear(c, 'n1', [{ stamp: 's9', lineage: afresh }])
  await hear(c, 'n3', [])
  await hear(c, 'n2', [{ lineage: RECOVERED }])
  t.equal(await places(c), '')
  t.match(waitText(c), 'n1/data and n2/data have diverged')
})

t.test('a volume that is replaced on a node that is down is not offered as a choice', async (t) => {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', { lineage: OLD })
  await report(c, 'n1', { lineage: first.own })
  t.match(volumeProblems(c.store, record(c), 0), [/volume use n1\/data/])
  await c.takeDown('n1')
  t.notMatch(volumeProblems(c.store, record(c), 0).join(), /volume use/)
})

t.test('a copy of 0.2.0 that a recovery has passed over becomes kept data', async (t) => {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', { lineage: RECOVERED })
  const at = (second: number): string => `2026-01-01T00:00:0${second}.000000000Z`
  await c.write([updated(record(c), { recovery: { fromHostname: 'n9', takenAt: at(2), lostAt: at(4), at: at(5) } })])
  const copiesToKeep = async (second: number) => {
    const has = [{ id: record(c).id, generations: [second], details: [{ takenAt: at(second) }] }]
    return (await reportWithCopies(c, 'n3', [], has)).copiesToKeep.length
  }
  t.same([await copiesToKeep(1), await copiesToKeep(3), await copiesToKeep(6)], [0, 1, 0])
})

t.test('after a restore, a copy shows that the disk of its volume was set back', async (t) => {
  for (const isCopyFirst of [true, false]) {
    const c = await restored()
    await hear(c, 'n3', [])
    if (!isCopyFirst) await hear(c, 'n1', [{ lineage: first.own }])
    await reportWithCopies(c, 'n2', [], copies(record(c).id, second.copy))
    await hear(c, 'n1', [{ lineage: first.own }])
    await hear(c, 'n2', [], copies(record(c).id, second.copy))
    t.equal(await places(c), '')
    t.match(waitText(c), /replaced by other or older data; [^;]+; `swarmctl volume move --from-copy n1\/data n2`/)
  }
})

t.test('a writer that runs on gets a new state once a minute', async (t) => {
  const running = write(firstLineage('data', 's1'))
  t.equal(confirmed(running, '', '2026-01-01T00:00:59Z'), running)
  t.ok(isReverted(running, confirmed(running, '', '2026-01-01T00:01:00Z')))
})

t.test('data that has begun afresh since the backup is no rival of its own copy', async (t) => {
  const c = await restored()
  const afresh = capture(granted(firstLineage('data', 's9'), { serviceName: 'db', slot: 1 }, '2026-01-02T00:00:00Z'))
  await hear(c, 'n1', [{ stamp: 's9', lineage: { ...afresh.own, writtenAt: '2026-01-03T00:00:00Z' } }])
  await hear(c, 'n2', [], copies('other', afresh.copy))
  await hear(c, 'n3', [])
  t.equal(await places(c), '')
  t.match(
    waitText(c),
    /replaced by other .*volume use n1\/data` starts on the data there \(last known write 2026-01-03/,
  )
})

t.test('advice names a node by its id while its machine has two nodes', async (t) => {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', {})
  for (const id of ['n1', 'n2'])
    await c.changeNode(id, ({ description }) => ({ description: { ...description, Hostname: 'twice' } }))
  t.equal(volumeReference(c.store, record(c)), 'n1/data')
})

t.test('a task waits for a node with kept data of its volume, until that node is down', async (t) => {
  const c = await restored()
  const spec = { Name: 'data.moved-20260101-000000', Labels: { [KEPT_LABEL]: 'data' } }
  await c.write([{ kind: 'create', object: newVolume('kept', { spec, nodeId: 'n3', storage: 'plain' }) }])
  await hear(c, 'n1', [{ lineage: OLD }])
  await hear(c, 'n2', [], copies(record(c).id, first.copy))
  t.equal(await places(c), '')
  t.match(waitText(c), /^waiting for node n3, which has not reported/)
  await c.takeDown('n3')
  t.equal(await places(c), 'n1')
})

t.test('data that has moved since the backup waits for the nodes with copies of its parent', async (t) => {
  const c = await restored()
  await hear(c, 'n1', [])
  await hear(c, 'n3', [{ lineage: RECOVERED }])
  t.equal(await places(c), '')
  t.match(waitText(c), /^waiting for node n2, which has not reported/)
  await hear(c, 'n2', [], copies('other', first.copy))
  t.equal(await places(c), 'n3')
})

t.test('a node that may have newer data than the backup is not removed without force', async (t) => {
  const c = await restored()
  await c.takeDown('n3')
  await hear(c, 'n1', [])
  await hear(c, 'n2', [])
  t.match(volumeBlockers(c.store, 'n3', c.clock.wallMs()), [{ Passes: false, State: /has not reported its volumes/ }])
})

t.test("a removed stack's volume that another service has taken over is not the stack's to delete", async (t) => {
  const c = await start(spec([COPIED]))
  await c.write([updated(record(c), { slots: [{ service: 'new_db', serviceId: 'gone', slot: 1 }] })])
  const written = granted(OLD, { serviceName: 'new_db', slot: 1 }, '')
  await report(c, 'n1', { lineage: granted(written, { serviceName: 'job', slot: 1 }, '') })
  t.equal(outsideUser(c.store, 'old', 'n1', 'data'), 'db', 'it mounts the volume')
  await c.write([{ kind: 'remove', objectKind: 'service', id: 'db' }])
  t.equal(outsideUser(c.store, 'old', 'n1', 'data'), 'new_db', 'it has written last, but for a job')
  t.equal(outsideUser(c.store, 'new', 'n1', 'data'), undefined)
})

t.test("a stack whose name begins with another stack's is another stack", async (t) => {
  const c = await start({ ...spec([COPIED]), Labels: { ...spec([COPIED]).Labels, [STACK_LABEL]: 'shop_v2' } })
  t.match(record(c).slots, [{ stack: 'shop_v2' }])
  await c.write([updated(record(c), { slots: [{ ...record(c).slots[0]!, service: 'shop_v2_db' }] })])
  await report(c, 'n1', { lineage: granted(OLD, { serviceName: 'shop_v2_db', slot: 1 }, '') })
  await c.write([{ kind: 'remove', objectKind: 'service', id: 'db' }])
  t.equal(outsideUser(c.store, 'shop', 'n1', 'data'), 'shop_v2_db')
  t.equal(outsideUser(c.store, 'shop_v2', 'n1', 'data'), undefined)
})

t.test('sides that are all gone can be given up', async (t) => {
  const c = await start(spec([COPIED]))
  t.match(choiceText(c.store, [{ ...record(c), presence: 'missing' }]), /`swarmctl volume rm --force n1\/data`/)
})

t.test('a side on a removed node is not offered as a choice, and can be given up (seed data:45750)', async (t) => {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', {})
  const text = choiceText(c.store, [record(c), { ...record(c), id: 'other', nodeId: 'gone' }])
  t.match(text, /`swarmctl volume use n1\/data`.*joined again, and `swarmctl volume rm --force gone\/data` gives it up/)
  t.notMatch(text, /volume use gone/)
})

t.test('the choice of a copy says why its node cannot take the volume', async (t) => {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', { lineage: first.own })
  await reportWithCopies(c, 'n2', [], copies(record(c).id, first.copy))
  const choice = (): string => choiceText(c.store, [{ ...record(c), presence: 'missing' }])
  t.match(choice(), /^`swarmctl volume move --from-copy n1\/data n2` goes on with that data[^,]*; the other/)
  await c.changeNode('n2', ({ spec }) => ({ spec: { ...spec, Availability: 'pause' } }))
  t.match(choice(), /but that node cannot take it yet: db cannot run there/)
})

t.test('a stack keeps a volume that has moved while its nodes were asked', async (t) => {
  const c = await start({ ...spec([COPIED]), Labels: { ...spec([COPIED]).Labels, [STACK_LABEL]: 'shop' } })
  const now = record(c)
  const move = { id: 'm', toNodeId: 'n1', cause: 'user', phase: 'copying' } as const
  t.equal(unlistedObstacle(c.store, 'shop', now, now), '')
  for (const before of [{ ...now, nodeId: 'n2', move }, { ...now, nodeId: 'n2' }, undefined])
    t.match(unlistedObstacle(c.store, 'shop', now, before), /^it has just come to this node/)
})

t.test('a stack keeps its volume while it moves, or has data on a node that is down', async (t) => {
  const c = await start({ ...spec([COPIED]), Labels: { ...spec([COPIED]).Labels, [STACK_LABEL]: 'shop' } })
  const obstacle = (nodeId = 'n1'): string => removalObstacle(c.store, 'shop', nodeId, 'data')
  t.equal(obstacle(), '')
  await c.write([updated(record(c), { move: { id: 'm', toNodeId: 'n2', cause: 'user', phase: 'copying' } })])
  for (const nodeId of ['n1', 'n2']) t.match(obstacle(nodeId), /^it is being moved.*--stop n1\/data/)
  await c.write([updated(record(c), { move: undefined, leftBehind: [{ nodeId: 'n3', stamp: 's', keepAs: 'k' }] })])
  await c.takeDown('n3')
  t.match(obstacle(), /^node n3 is down, and has older data/)
  await c.takeDown('n1')
  t.match(obstacle(), /^its node is down/)
})

t.test("another replica's data under the name of a volume that has moved on gets a record of its own", async (t) => {
  const c = await start(spec([{ ...COPIED, VolumeOptions: {} }]))
  await report(c, 'n1', { lineage: OLD })
  for (const transaction of newHistory(c.store, 'h')) await c.write(transaction)
  await c.kill(c.running('db')[0]!)
  await hear(c, 'n1', [{ lineage: granted(firstLineage('data', 's7'), { serviceName: 'db', slot: 2 }, '') }])
  for (const id of ['n2', 'n3']) await hear(c, id, [])
  t.match(record(c, 'n1'), { stamp: 's7', presence: 'present', slots: { length: 0 } })
  await c.clock.advance(10_000)
  t.match(waitText(c), /has left its node since the backup/)
  t.notMatch(waitText(c), /volume use n1\/data`/, 'the first replica is not offered the data of the second')
})

t.test('an unfinished recovery from a copy of 0.2.0 replaces no volume, and serves no other replica', async (t) => {
  const c = await start(spec([DATA], 2))
  const own = firstLineage('data', 's1')
  await report(c, 'n1', { lineage: own })
  await report(c, 'n2', { lineage: firstLineage('data', 's7') })
  await c.scale('db', 1)
  t.equal(await places(c), 'n1')
  for (const transaction of newHistory(c.store, 'h')) await c.write(transaction)
  await hear(c, 'n1', [{ lineage: own }])
  await hear(c, 'n3', [])
  await hear(c, 'n2', [{ lineage: installed('data', undefined, branching('s2', own)) }])
  t.equal(await places(c), 'n1')
  t.match(record(c), { stamp: 's1', slots: { length: 1 }, leftBehind: [{ nodeId: 'n2', stamp: 's2' }] })
})

t.test('a slot finds data that has moved, although the backup is older than its first report', async (t) => {
  const c = await start(spec([COPIED]))
  for (const transaction of newHistory(c.store, 'h')) await c.write(transaction)
  await c.kill(c.running('db')[0]!)
  for (const id of ['n1', 'n2', 'n3']) await hear(c, id, id === 'n2' ? [{ lineage: RECOVERED }] : [])
  t.equal(await places(c), 'n2')
})

t.test('a task that misses a volume without a lineage names the data that its node has kept', async (t) => {
  const c = await start(spec([DATA]))
  await report(c, 'n1', {})
  await report(c, 'n1', { name: 'data.moved', labels: { [KEPT_LABEL]: 'data' }, lineage: firstLineage('data', 'k') })
  await c.kill(c.running('db')[0]!)
  t.equal(await places(c), '')
  t.match(waitText(c), 'volume use n1/data.moved')
})

t.test('a task does not start afresh on a volume that may have come and gone since the backup', async (t) => {
  const c = await start(spec([COPIED]))
  for (const transaction of newHistory(c.store, 'h')) await c.write(transaction)
  await c.kill(c.running('db')[0]!)
  for (const id of ['n1', 'n2', 'n3']) await hear(c, id, [])
  t.match(record(c), { presence: 'missing' })
  t.equal(await places(c), '')
})

t.test("without a restore, another replica's data under the name of a volume has replaced it", async (t) => {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', { lineage: OLD })
  const { id } = record(c)
  await report(c, 'n1', { lineage: granted(firstLineage('data', 's7'), { serviceName: 'db', slot: 2 }, '') })
  t.match(c.store.list('volume'), { length: 1, 0: { id, nodeId: 'n1', presence: 'missing', isReplaced: true } })
})

t.test('a node that has only a copy of its own volume has given the volume to an unknown node', async (t) => {
  const c = await restored()
  const { id } = record(c)
  await hear(c, 'n1', [])
  await hear(c, 'n1', [], copies(id, second.copy))
  t.match(c.store.get('volume', id), { nodeId: 'lost-s1', awaits: 'copies', copies: [{ nodeId: 'n1' }] })
})

t.test('after a restore, a node is asked again while a move keeps its copy from getting a record', async (t) => {
  const c = await restored()
  await c.write(withMove([record(c)], { id: 'm', toNodeId: 'n2', cause: 'user', phase: 'copying' }))
  const found = { ...inventory(), copies: copies('other', capture(RECOVERED).copy) }
  const survey = () => surveyNode(c.store, 'n3', found, { index: c.store.index }, { nowMs: c.clock.wallMs(), random })
  t.same(survey(), { changes: [], isOutdated: true, copiesToKeep: [] })
  await c.changeNode('n3', () => ({ surveyedIn: 'h' }))
  t.equal(survey().isOutdated, false, 'a node that has reported can wait for the next survey')
})

t.test('replaced data is not set aside before its node has reported, because it may have new writes', async (t) => {
  const c = await restored()
  await hear(c, 'n2', [{ lineage: RECOVERED }])
  t.same([record(c)?.slots, record(c, 'n2').leftBehind], [[], []])
  await hear(c, 'n1', [{ lineage: write(OLD) }])
  t.same(record(c).rivals, ['n2/data'])
})

/** Whether a copy replaces the volume of n1 in time, or why not. */
function takeover(c: SmallCluster): string {
  const decided = takeoverOf(c.store, [record(c)], { nowMs: c.clock.wallMs() })
  return decided.kind === 'due' ? 'due' : decided.reason
}

/** n1 is down, and n2 has a copy of its volume. */
async function lost(lineage: Lineage): Promise<SmallCluster> {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', { lineage })
  await reportWithCopies(c, 'n2', [], copies(record(c).id, first.copy))
  await c.takeDown('n1')
  return c
}

t.test('no copy takes over before every connected node has reported since the restore', async (t) => {
  const c = await restored()
  await c.takeDown('n1')
  await hear(c, 'n2', [], copies(record(c).id, first.copy))
  t.match(takeover(c), /^node n3 has not reported since the restore/)
  await hear(c, 'n3', [])
  t.equal(takeover(c), 'due')
})

t.test('no copy takes over if kept data has later writes', async (t) => {
  const c = await lost(OLD)
  t.equal(takeover(c), 'due')
  const lineage = { ...OLD, stamp: 'kept', writtenAt: '2026-01-01T00:00:05.000000000Z' }
  await report(c, 'n3', { name: 'data.moved', labels: { [KEPT_LABEL]: 'data' }, lineage })
  t.match(takeover(c), /volume use n3\/data.moved` starts on newer data/)
})

t.test('kept data without a lineage does not keep a copy from taking over', async (t) => {
  const c = await lost(OLD)
  await report(c, 'n3', { name: 'data.moved', labels: { [KEPT_LABEL]: 'data' } })
  t.equal(c.store.volumesKeptFrom('data').length, 1)
  t.equal(takeover(c), 'due')
})

t.test('a failover ends, and does not begin again, when diverged data turns up', async (t) => {
  const c = await lost(write(OLD))
  await c.clock.advance(300_000)
  await keep(c)
  t.match(record(c).move, { cause: 'failover', toNodeId: 'n2' })
  await report(c, 'n3', { lineage: RECOVERED })
  await keep(c)
  t.match(record(c), { move: undefined, problem: { message: /other data may be newer$/ } })
  t.equal(takeover(c), 'other data may be newer')
})
