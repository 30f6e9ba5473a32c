// Every message about a lost volume lists the same ways back, and the first command leads to the newest data.

import t, { type Test } from 'tap'
import type { Volume } from '../../src/api/objects.ts'
import { ADMIN, type Rights } from '../../src/api/rbac/rights.ts'
import type { Labels, MountSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import type { VolumeCopy } from '../../src/api/volumes/record.ts'
import { blockersText } from '../../src/api/volumes/retirement.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { volumeTurn } from '../../src/manager/backups/volume-turn.ts'
import { drainOf } from '../../src/manager/control/cluster/drain.ts'
import { findVolume } from '../../src/manager/control/volumes/volumes.ts'
import { whyNode } from '../../src/manager/control/why/why-node.ts'
import { whyService } from '../../src/manager/control/why/why-service.ts'
import { findProblems } from '../../src/manager/problems/find-problems.ts'
import { absentNodes } from '../../src/manager/problems/nodes.ts'
import { scopedView } from '../../src/manager/rbac/scoped-view.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { volumeLines } from '../../src/manager/volumes/advice/problems.ts'
import { remediesFor } from '../../src/manager/volumes/advice/wait-texts.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { volumeBlockers } from '../../src/manager/volumes/removal/retirement.ts'
import { aRepository } from '../support/objects.ts'
import { RestoreCluster } from './support/restore-cluster.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import {
  COPIED,
  DATA,
  keep,
  places,
  record,
  report,
  reportWithCopies,
  spec,
  start,
  waitText,
} from './support/volume-cluster.ts'

const LOG: MountSpec = { Type: 'volume', Source: 'log', Target: '/log' }
const RESTORE = 'backup restore n1/data'
const EMPTY = 'volume rm --force n1/data'

const fromCopy = (node: string): string => `volume move --from-copy n1/data ${node}`
const at = (minute: number): string => `2025-12-31T23:${minute}:00.000Z`

function copy(nodeId: string, minute: number): VolumeCopy {
  return { nodeId, generation: minute, takenAt: at(minute), pauseMs: 1 }
}

function backup(takenAt: string, sizeBytes = 9, snapshotId = 'b'.repeat(64)): NonNullable<Volume['backup']> {
  const stored = { runId: 'r', snapshotId, takenAt, index: 1, sizeBytes, addedBytes: 1, pauseMs: 0 }
  return { repositoryId: aRepository().access.id, stored }
}

function commandsIn(text = ''): readonly string[] {
  return [...text.matchAll(/`swarmctl ([^`]+)`/g)].map(([, command]) => command!)
}

/** `db` has run on n1, which is down now. */
async function lose(t: Test, facts: Partial<Volume>, mounts = [DATA], labels: Labels = {}): Promise<SmallCluster> {
  const c = await start(spec(mounts, 1, labels))
  t.teardown(() => c.stop())
  await c.write([{ kind: 'create', object: aRepository() }, updated(record(c), facts)])
  await c.takeDown('n1')
  await c.clock.advance(10_000)
  return c
}

function whyLost(c: SmallCluster, rights: Rights = ADMIN): string {
  const view = scopedView(c.store, rights)
  return whyNode(view, view.get('node', 'n1')!, { nowMs: c.clock.wallMs(), limit: 1 }).Because.join('\n')
}

function drainText(c: SmallCluster): string {
  return blockersText(drainOf(c.store, c.store.get('node', 'n1')!, c.clock.wallMs()).Holds)
}

const RESTORED = { id: 'r', snapshotId: 'a'.repeat(64), takenAt: at(10), at: at(40), keptAs: 'x', generation: 1 }

const CASES: readonly (readonly [string, Partial<Volume>, readonly string[]])[] = [
  ['nothing else', {}, []],
  ['only a copy', { copies: [copy('n2', 20)] }, [fromCopy('n2')]],
  ['only a backup', { backup: backup(at(30)) }, [RESTORE]],
  ['a newer copy', { copies: [copy('n2', 40)], backup: backup(at(30)) }, [fromCopy('n2'), RESTORE]],
  ['a newer backup', { copies: [copy('n2', 20)], backup: backup(at(30)) }, [RESTORE, fromCopy('n2')]],
  [
    'a backup between two copies',
    { copies: [copy('n2', 20), copy('n3', 40)], backup: backup(at(30)) },
    [fromCopy('n3'), RESTORE, fromCopy('n2')],
  ],
  ['an empty backup', { copies: [copy('n2', 20)], backup: backup(at(30), 0) }, [fromCopy('n2')]],
  [
    'a backup that has become empty',
    { backup: { ...backup(at(30)), stored: { ...backup(at(30), 0).stored!, isEmptied: true } } },
    ['backup ls data', `${RESTORE} --at ID`],
  ],
  ['a backup in a former repository', { backup: { ...backup(at(30)), repositoryId: 'former' } }, []],
  [
    'a backup that a restore has rejected',
    { stamp: 's', backup: backup(at(30)), restored: { ...RESTORED, stamp: 's' } },
    [`${RESTORE} --at aaaaaaaa`],
  ],
]

for (const [name, facts, ways] of CASES)
  t.test(`with ${name}, the task, the drain and \`why\` list the newest data first`, async (t) => {
    const c = await lose(t, facts)
    t.same(commandsIn(waitText(c)), [...ways, EMPTY])
    t.same(commandsIn(drainText(c)), [...ways, EMPTY])
    t.same(commandsIn(whyLost(c)), [...ways, EMPTY, 'node rm n1'])
    for (const text of [waitText(c), drainText(c), whyLost(c)])
      t.match(text, /^[^`]*if node n1 comes back, nothing else is needed/i)
    t.equal(
      drainText(c).includes('would lose all of this data'),
      ways.length === 0 || facts.backup?.stored?.isEmptied === true,
    )
  })

t.test('the drain names the time of the newest place', async (t) => {
  const c = await lose(t, { copies: [copy('n2', 20)], backup: backup(at(30)) })
  t.match(drainText(c), 'db would lose the writes after 2025-12-31T23:30:00Z, the time of the backup\n')
  t.match(drainText(c), 'starts from the backup of 2025-12-31T23:30:00Z (30 minutes ago)')
})

t.test('the time at which a copy takes over comes with a warning if the backup is newer', async (t) => {
  for (const minute of [57, 59]) {
    const c = await lose(t, { copies: [copy('n2', 58)], backup: backup(at(minute)) }, [COPIED])
    t.match(waitText(c), 'a copy of data takes over at')
    t.equal(waitText(c)?.includes('unless you choose the newer data before then'), minute === 59)
  }
})

t.test('the refusal of a removal names the older copy that --force would start', async (t) => {
  const c = await lose(t, { copies: [copy('n2', 58)], backup: backup(at(59)) }, [COPIED])
  t.match(
    blockersText(volumeBlockers(c.store, 'n1', c.clock.wallMs())),
    'db would lose the writes after 2025-12-31T23:58:00Z, because a removal with --force starts the copy of that time on node n2 at once. First restore the newer backup of 2025-12-31T23:59:00Z\n',
  )
  t.equal(commandsIn(drainText(c))[0], RESTORE)
  await c.write([{ kind: 'remove', objectKind: 'node', id: 'n1' }])
  await keep(c)
  const { move, recovery } = findVolume(c.store, 'data')
  t.equal((move?.copy ?? recovery)?.takenAt, at(58))
})

for (const [availability, Constraints, isNeeded] of [
  ['drain', ['node.id==n1'], true],
  ['pause', ['node.id==n1'], true],
  ['pause', [], true],
  ['drain', [], false],
] as const)
  t.test(
    `after a ${availability} with ${Constraints.length} constraints, the texts say what a return needs`,
    async (t) => {
      const plain = spec([DATA])
      const c = await start({ ...plain, TaskTemplate: { ...plain.TaskTemplate, Placement: { Constraints } } })
      t.teardown(() => c.stop())
      await c.takeDown('n1')
      await c.setAvailability('n1', availability)
      await c.clock.advance(90_000)
      const activate = 'node update --availability active n1'
      for (const text of [waitText(c), drainText(c), whyLost(c)]) {
        t.equal(commandsIn(text).includes(activate), isNeeded)
        t.equal(text?.includes('nothing else is needed'), !isNeeded)
      }
      await c.bringBack('n1')
      await c.clock.advance(90_000)
      t.equal(commandsIn(waitText(c))[0] === activate, isNeeded)
      await keep(c)
      t.equal(record(c).move?.cause, isNeeded ? undefined : 'drain')
      if (!isNeeded) return
      await c.setAvailability('n1', 'active')
      t.equal(await places(c), 'n1')
    },
  )

t.test('a waiting task gives up all of its lost volumes with one command, and no sound one', async (t) => {
  const c = await lose(t, {}, [DATA, LOG])
  t.same(commandsIn(waitText(c)), [`${EMPTY} n1/log`])
  await c.changeNode('n1', ({ status }) => ({ status: { ...status, state: 'ready' } }))
  const missing: Volume = { ...record(c), presence: 'missing' }
  t.same(commandsIn(remediesFor(c.store, missing, c.clock.wallMs()).join()), [EMPTY])
})

t.test("`status` and `why` have a line for each way, and the task's error stays one line", async (t) => {
  const c = await lose(t, { copies: [copy('n2', 20)], backup: backup(at(30)) })
  await c.clock.advance(90_000)
  const nowMs = c.clock.wallMs()
  const byLine = (lines: readonly string[] = []): readonly string[] => lines.map((line) => commandsIn(line).join())
  const expected = ['', '', RESTORE, fromCopy('n2'), EMPTY]
  const steps = findProblems(c.store, { nowMs, hasLeader: true, reachability: () => 'unknown' })
  let step = steps.next()
  while (!step.done) step = steps.next()
  const problem = step.value.find(({ Kind }) => Kind === 'replicas-missing')
  t.same(byLine(problem?.CauseLines), expected)
  t.equal(problem?.Cause, waitText(c))
  const { Because } = whyService(c.store, c.service('db'), undefined, { nowMs, limit: 1 })
  t.same(byLine(Because[0]?.split('\n')), expected)
  t.same(byLine(whyLost(c).split('\n').slice(1, 6)), expected)
  t.notMatch(waitText(c), /\n/)
})

t.test('a sentence has the id of a lost node whose host name a new node has', async (t) => {
  const c = await lose(t, {})
  for (const id of ['n1', 'n3'])
    await c.changeNode(id, ({ description }) => ({ description: { ...description, Hostname: 'db' } }))
  await c.clock.advance(90_000)
  t.match(waitText(c), /^waiting for node db \(n1\), .*; if node db \(n1\) comes back/)
})

t.test('a restore that no node can take says how to stop it', async (t) => {
  const r = await RestoreCluster.start(t)
  const { c } = r
  const plain = spec([DATA])
  await c.create('db', {
    ...plain,
    TaskTemplate: { ...plain.TaskTemplate, Placement: { Constraints: ['node.id==n1'] } },
  })
  await r.backUp('a')
  await c.takeDown('n1')
  await r.begin({ Name: 'data' })
  await places(c)
  t.same(commandsIn(waitText(c)).slice(1), ['backup restore --stop n1/data', EMPTY])
})

t.test('a command with the former node of a volume says where the volume is now', async (t) => {
  const r = await RestoreCluster.start(t)
  const { c } = r
  await c.create('db', spec([DATA]))
  await r.backUp('a')
  await c.takeDown('n1')
  await r.restore({ Name: 'n1/data' })
  const now = `${await places(c)}/data`
  await t.rejects(r.begin({ Name: 'n1/data' }), {
    code: 'NO_SUCH_OBJECT',
    message: `n1/data has no snapshot, but the backup has data, which is now named ${now}:`,
  })
  await t.rejects(r.begin({ Name: 'n1/other' }), { message: 'no snapshot belongs to' })
  t.throws(() => findVolume(c.store, 'n1/data'), { code: 'NO_SUCH_OBJECT', message: `that name is now ${now}` })
  t.throws(() => findVolume(c.store, 'n1/other'), { message: /no such volume$/ })
})

t.test('a copy that cannot be used yet keeps its place, with what it needs', async (t) => {
  const c = await lose(t, { copies: [copy('n2', 40), copy('n3', 20)] })
  await c.setAvailability('n2', 'drain')
  t.same(commandsIn(drainText(c)), ['node update --availability active n2', fromCopy('n2'), fromCopy('n3'), EMPTY])
  t.notMatch(drainText(c), 'cannot take it')
  await c.takeDown('n2')
  t.match(drainText(c), /n1\/data n2` [^\n]*cannot take it yet: it is down\.\n[^\n]*n1\/data n3`/)
})

t.test('a restore is offered with a reservation while the node only does not answer', async (t) => {
  const c = await lose(t, { backup: backup(at(30)) })
  await c.changeNode('n1', ({ status }) => ({ status: { ...status, state: 'unknown' } }))
  const blockers = volumeBlockers(c.store, 'n1', c.clock.wallMs() + 60_000)
  t.match(blockersText(blockers), /backup restore n1\/data` .*, but only once node n1 is down or removed/)
})

t.test("the copy of a task's volumes does not come before the newer backup of one of them", async (t) => {
  const copies = [copy('n2', 20)]
  const c = await lose(t, { copies }, [DATA, LOG])
  await c.write([updated(record(c, 'n1', 'log'), { copies, backup: backup(at(30)) })])
  const remedies = (): readonly string[] => commandsIn(remediesFor(c.store, record(c), c.clock.wallMs()).join())
  const empty = `${EMPTY} n1/log`
  t.same(remedies(), ['backup restore n1/log', fromCopy('n2'), empty])
  t.match(drainText(c), 'the time of the backup, which lacks data')
  await c.write([updated(record(c), { backup: backup(at(30)) })])
  t.same(remedies(), [RESTORE, fromCopy('n2'), empty], 'one restore takes both')
})

t.test('`status` sends the operator to the data first, and `why` demotes a manager before it removes it', async (t) => {
  const c = await lose(t, { backup: backup(at(30)) })
  const [problem] = absentNodes(c.store, { nowMs: c.clock.wallMs(), hasLeader: true, reachability: () => 'unknown' })
  t.match(problem, { Advice: /Before you remove it.*data/, Command: 'swarmctl why --type node n1' })
  await c.changeNode('n1', ({ spec }) => ({ spec: { ...spec, Role: 'manager' } }))
  t.same(commandsIn(whyLost(c)), [RESTORE, EMPTY, 'node demote n1', 'node rm n1'])
})

t.test('`why` lists the ways for a service that has no waiting task', async (t) => {
  const c = await lose(t, { backup: backup(at(30)) })
  const lines = (): string => volumeLines(c.store, record(c), c.clock.wallMs()).join('\n')
  t.same(commandsIn(lines()), [])
  t.match(lines(), 'it has a backup of 30 minutes ago')
  await c.write([{ kind: 'remove', objectKind: 'service', id: 'db' }])
  t.same(commandsIn(lines()), [RESTORE, EMPTY])
})

t.test('a backup run that misses a removed node offers the last backup before it gives up', async (t) => {
  const c = await lose(t, { presence: 'present', backup: backup(at(30)) })
  await c.write([{ kind: 'remove', objectKind: 'node', id: 'n1' }])
  const run = { id: 'next', fromIndex: c.store.index } as Parameters<typeof volumeTurn>[1]
  t.match(volumeTurn(c.store, run, record(c), { forNodes: false, forMigration: false }), {
    reason: /join again.*backup restore n1\/data.*volume rm/,
  })
})

t.test('the user of a stack learns of its backup, and of no volume of another stack', async (t) => {
  const c = await lose(t, { backup: backup(at(30)) }, [DATA], { [STACK_LABEL]: 'shop' })
  t.same(commandsIn(whyLost(c, { role: 'deployer', stacks: ['shop'] })), [RESTORE, EMPTY, 'node rm n1'])
  t.notMatch(whyLost(c, { role: 'deployer', stacks: ['blog'] }), /data|backup|volume/)
})

t.test("a task's text names no volume that only another service has", async (t) => {
  const c = await lose(t, {}, [DATA, LOG])
  const data = record(c)
  await c.write([
    updated(data, { slots: [...data.slots, { service: 'other', serviceId: 'other', slot: 1 }] }),
    updated(record(c, 'n1', 'log'), { backup: backup(at(30)) }),
  ])
  t.same(commandsIn(remediesFor(c.store, record(c), c.clock.wallMs()).join()), [EMPTY])
})

const NO_FILES = { isEmpty: true, sizeBytes: 0 }

t.test('a volume that a new node has without files is named, and is not taken for the data', async (t) => {
  for (const before of [{ sizeBytes: 9 }, { sizeBytes: 0, mayBeFilled: true }]) {
    const c = await lose(t, { presence: 'present', stamp: 's1', ...before })
    await report(c, 'n2', NO_FILES)
    t.equal(await places(c), '')
    t.same(
      waitText(c)
        ?.replace(/ \(last used.*?\)/, '')
        .split('; '),
      [
        'waiting for the volume data, which was on node n1',
        'node n2 now has the volume data, but it is empty: if there were files, put them back or mount their disk, and run `swarmctl volume check`',
        `if there were no files, \`swarmctl ${EMPTY}\` starts the service on an empty volume`,
      ],
    )
    t.notMatch(whyLost(c), /comes back/)
    const again = await reportWithCopies(c, 'n2', [NO_FILES], [])
    t.same(again.changes, [])
    await report(c, 'n2', {})
    t.equal(await places(c), 'n2', 'the files are back')
  }
})

t.test('after a restore of the cluster, the way to start empty also removes the old node', async (t) => {
  const c = await lose(t, { presence: 'present', stamp: 's1' })
  await report(c, 'n2', NO_FILES)
  const cluster = c.store.cluster()!
  await c.write([updateTo({ ...cluster, history: { ...cluster.history!, id: 'restored', nodeIds: ['n1'] } })])
  t.equal(
    remediesFor(c.store, record(c), c.clock.wallMs()).at(-1),
    `if there were no files, \`swarmctl ${EMPTY}\` followed by \`swarmctl node rm n1\` starts the service on an empty volume`,
  )
})

t.test('an empty volume is named only while a node has it with the same stamp', async (t) => {
  const c = await lose(t, { presence: 'present', stamp: 's1' })
  await report(c, 'n2', { ...NO_FILES, stamp: 'other' })
  t.match(whyLost(c), /if node n1 comes back/)
  await report(c, 'n2', NO_FILES)
  await report(c, 'n3')
  t.match(whyLost(c), /node n2 now has/)
  await report(c, 'n2')
  t.match(whyLost(c), /if node n1 comes back/)
})

t.test('the first command restores a backup that is newer than the copy', async (t) => {
  const r = await RestoreCluster.start(t)
  const { c } = r
  await c.create('db', spec([DATA]))
  const [snapshotId] = await r.backUp('new')
  const stored = backup(formatTime(c.clock.wallMs()), 9, snapshotId)
  await c.takeDown('n1')
  await c.write([updated(record(c), { backup: stored, copies: [copy('n2', 20)] })])
  await c.clock.advance(90_000)
  const [, Name = ''] = /^backup restore (\S+)$/.exec(commandsIn(waitText(c))[0] ?? '') ?? []
  await r.restore({ Name })
  t.equal(r.marks(await places(c), 'data'), 'new@n1')
  t.same(commandsIn(whyLost(c)), ['node rm n1'])
})
