// What `node rm`, `status` and a restore say after the loss of a node, on the real store and controllers. Each case follows the advice.

import t, { type Test } from 'tap'
import type { Volume } from '../../src/api/objects.ts'
import type { ProblemJson } from '../../src/api/observe/problems.ts'
import type { Labels } from '../../src/api/spec.ts'
import { PROJECT_NODE_LABEL } from '../../src/api/stacks/project-files.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import { listedReference } from '../../src/api/volumes/references.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { repositoryOf } from '../../src/manager/backups/repository.ts'
import { removeNode } from '../../src/manager/control/cluster/nodes.ts'
import { dismissNotices } from '../../src/manager/control/volumes/dismiss-notices.ts'
import { findVolume, volumeRenderer } from '../../src/manager/control/volumes/volumes.ts'
import { problemsOfVolumes } from '../../src/manager/problems/volumes.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { constraintAdvice } from '../../src/manager/volumes/advice/constraint-advice.ts'
import { volumeLines } from '../../src/manager/volumes/advice/problems.ts'
import { removalNotes } from '../../src/manager/volumes/advice/removal-notes.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { RestoreCluster } from './support/restore-cluster.ts'
import { DATA, labelled, places, spec, waitText } from './support/volume-cluster.ts'

const COPIED = labelled({ copies: '1', 'copy-every': '1h' })

/** `db` runs on n1. */
async function start(t: Test, mount = DATA): Promise<RestoreCluster> {
  const r = await RestoreCluster.start(t)
  await r.c.create('db', spec([mount]))
  await r.c.clock.advance(60_000)
  return r
}

/** Takes a backup, and notes it in the volume's record like a run. */
async function backUp(r: RestoreCluster, mark: string): Promise<string> {
  const [snapshotId = ''] = await r.backUp(mark)
  const takenAt = formatTime(r.c.clock.wallMs() - 60_000)
  const stored = { runId: mark, snapshotId, takenAt, index: 0, sizeBytes: 1, addedBytes: 1, pauseMs: 0 }
  const backup = { repositoryId: repositoryOf(r.c.store)!.access.id, stored }
  await r.c.write([updated(findVolume(r.c.store, 'data'), { backup })])
  return snapshotId.slice(0, 8)
}

async function lose(r: RestoreCluster, node = 'n1'): Promise<void> {
  await r.c.changeNode(node, ({ status }) => ({
    status: { ...status, state: 'down' },
    downSince: formatTime(r.c.clock.wallMs()),
  }))
}

function remove(r: RestoreCluster, node = 'n1'): Promise<string> {
  return r.request(async (context) => {
    await removeNode(context, node, true)
    return removalNotes(context.view, node, context.clock.wallMs()).join('\n')
  })
}

function dismiss(r: RestoreCluster, volume: string): Promise<void> {
  return r.request((context) => dismissNotices(context, volume))
}

async function constrain(r: RestoreCluster, Constraints: readonly string[], Labels: Labels = {}): Promise<void> {
  const service = r.c.store.get('service', 'db')!
  const TaskTemplate = { ...service.spec.TaskTemplate, Placement: { Constraints } }
  await r.c.write([updateTo({ ...service, spec: { ...service.spec, Labels, TaskTemplate } })])
}

const problems = ({ c }: RestoreCluster): readonly ProblemJson[] =>
  problemsOfVolumes(c.store, c.clock.wallMs()).filter(({ Kind }) => Kind === 'volume')
const shown = ({ c }: RestoreCluster): VolumeJson =>
  volumeRenderer(c.store, () => undefined, c.clock.wallMs())(findVolume(c.store, 'data'))

t.test('the removal and `status` name a backup that is newer than the copy, also after the next run', async (t) => {
  const r = await start(t, COPIED)
  await r.copy(findVolume(r.c.store, 'data'), 'n2')
  const id = await backUp(r, 'newer')
  await lose(r)
  const command = `swarmctl backup restore n2/data --at ${id}`
  const notes = await remove(r)
  t.match(notes, /^db starts on node n2 from the copy of the volume data, without the writes after \S+Z\.\n/)
  t.match(notes, `is newer. Once the copy has taken over, \`${command}\` restores it`)
  t.same([await places(r.c), r.marks('n2', 'data')], ['n2', ''])
  await backUp(r, 'later')
  const Advice = /^A restore sets aside all writes since \S+Z, when the copy took over\. The backup of \S+Z is newer/
  t.match(problems(r), [{ Summary: 'volume data was replaced by its copy', Advice, Command: command }])
  const offered = (): unknown => problems(r)[0]?.Advice.match(/(?<=`)swarmctl [^`]+/g)
  t.same(offered(), [command, 'swarmctl volume dismiss n2/data'])
  const volume = findVolume(r.c.store, 'data')
  await r.c.write([updated(volume, { usedAt: volume.recovery!.takenAt })])
  t.match(problems(r), [{ Advice: /^The backup of \S+Z is newer than the copy: restore it with / }], 'no task has run')
  t.same(offered(), [command, 'swarmctl volume dismiss n2/data'])
  await r.restore({ Name: 'n2/data', Snapshot: id })
  t.same([r.marks('n2', 'data'), problems(r)], ['newer@n1', []])
})

t.test('neither names a backup that is older than the copy, or that was taken of the copy', async (t) => {
  const r = await start(t, COPIED)
  await backUp(r, 'older')
  await r.copy(findVolume(r.c.store, 'data'), 'n2')
  await r.c.clock.advance(60_000)
  await lose(r)
  t.match(await remove(r), /^db starts on node n2 from the copy[^\n]*$/)
  t.same([await places(r.c), r.marks('n2', 'data')], ['n2', 'older@n1'])
  await backUp(r, 'later')
  t.match(problems(r), [{ Advice: /^Check whether the application/, Command: 'swarmctl volume dismiss n2/data' }])
})

t.test('a dismissal ends the warning of one takeover, and keeps its record and the newer backup', async (t) => {
  const r = await start(t, COPIED)
  const volume = (): Volume => findVolume(r.c.store, 'data')
  const changesNothing = async (message: string): Promise<void> => {
    const before = volume()
    await dismiss(r, 'data')
    t.same(volume(), before, message)
  }
  await r.copy(volume(), 'n2')
  const id = await backUp(r, 'newer')
  await changesNothing('before a takeover')
  await lose(r)
  await remove(r)
  t.equal(await places(r.c), 'n2')
  await t.rejects(dismiss(r, 'n3/data'), { code: 'NO_SUCH_OBJECT' })
  t.match(problems(r), [{ Summary: 'volume data was replaced by its copy' }])
  const { Recovery } = shown(r)

  await dismiss(r, 'n2/data')
  t.same(problems(r), [])
  t.same([Recovery?.From, shown(r).Recovery], ['n1', Recovery])
  t.match(volumeLines(r.c.store, volume(), r.c.clock.wallMs()).join(), /on node n1 was lost, with all writes after/)
  await changesNothing('a second time')

  await r.copy(volume(), 'n3')
  await lose(r, 'n2')
  await remove(r, 'n2')
  t.equal(await places(r.c), 'n3')
  t.match(problems(r), [{ Summary: 'volume data was replaced by its copy', Cause: /on node n2 was lost/ }])
  await dismiss(r, 'n3/data')
  await r.restore({ Name: 'n3/data', Snapshot: id })
  t.equal(r.marks('n3', 'data'), 'newer@n1')
})

t.test('without a copy, the removal lists the ways back, and is silent about unused volumes', async (t) => {
  const r = await start(t)
  await backUp(r, 'a')
  await lose(r)
  t.match(
    await remove(r),
    /^db waits for the volume data:\n.*\n {2}`swarmctl backup restore n1\/data` .*\n {2}`swarmctl volume rm --force n1\/data` .*$/,
  )
  await r.c.write([{ kind: 'remove', objectKind: 'service', id: 'db' }])
  t.same(removalNotes(r.c.store, 'n1', r.c.clock.wallMs()), [])
})

t.test('the waiting task, `why` and the restore say to remove a constraint that names the lost node', async (t) => {
  const r = await start(t)
  await constrain(r, ['node.hostname == n1', 'node.role!=manager'])
  await backUp(r, 'a')
  t.same(constraintAdvice(r.c.store, findVolume(r.c.store, 'data')), [], 'the node is up')
  await lose(r)
  const advice =
    "no other node meets the constraint node.hostname == n1 of db: remove it with `swarmctl service update --detach --constraint-rm 'node.hostname == n1' db`"
  await places(r.c)
  t.match(waitText(r.c), advice)
  t.match(waitText(r.c), /backup restore.*--constraint-rm.*volume rm --force/)
  t.match(await remove(r), advice)
  await r.begin({ Name: 'data' })
  await places(r.c)
  t.match(waitText(r.c), /to be restored.*--constraint-rm.*volume rm --force/)
  t.match(volumeLines(r.c.store, findVolume(r.c.store, 'data'), r.c.clock.wallMs()).join(), advice)
  t.same(shown(r).Restore?.Advice, [advice])

  await constrain(r, ['node.id==n1'], { [STACK_LABEL]: 'shop' })
  t.match(shown(r).Restore?.Advice, [/: change it in the Compose file and deploy that again, or remove it until/])
  await constrain(r, ['node.hostname==n1'], { [STACK_LABEL]: 'shop', [PROJECT_NODE_LABEL]: 'n1' })
  t.match(shown(r).Restore?.Advice, [/`swarmctl up -p shop --node NODE`/])

  await constrain(r, [])
  await r.settle()
  t.equal(r.marks(shown(r).NodeID, 'data'), 'a@n1')
})

t.test("a new node with the lost one's host name meets its constraint, and ids tell the two apart", async (t) => {
  const r = await start(t)
  await constrain(r, ['node.hostname==db'])
  const rename = (id: string): Promise<unknown> =>
    r.c.changeNode(id, ({ description }) => ({ description: { ...description, Hostname: 'db' } }))
  await rename('n1')
  await backUp(r, 'a')
  t.equal(listedReference(shown(r)), 'db/data')
  await lose(r)
  await rename('n3')
  t.same(constraintAdvice(r.c.store, findVolume(r.c.store, 'data')), [])
  await r.restore({ Name: listedReference(shown(r)) })
  t.match(shown(r), { Node: 'db', NodeReference: 'n3', Restored: { Replaced: { Node: 'db', NodeReference: 'n1' } } })
})

t.test('a service that has moved out neither starts nor waits, and its volume stays protected', async (t) => {
  const r = await start(t, COPIED)
  await backUp(r, 'last')
  const service = r.c.store.get('service', 'db')!
  const outside = { Mode: { Replicated: { Replicas: 0 } }, Labels: { 'io.swarmctl.external': 'db.example.net' } }
  await r.c.write([updateTo({ ...service, spec: { ...service.spec, ...outside } })])
  await r.c.clock.advance(60_000)
  await lose(r)
  const why = volumeLines(r.c.store, findVolume(r.c.store, 'data'), r.c.clock.wallMs()).join('\n')
  await t.rejects(
    r.request((context) => removeNode(context, 'n1', false)),
    /db would lose/,
  )
  for (const text of [why, await remove(r)]) {
    t.match(text, 'db stands for db.example.net outside the cluster, and needs this data only to move back in')
    t.match(text, /backup restore \S+` recovers the data from the backup/)
    t.match(text, /volume rm --force \S+` gives up the data/)
    t.notMatch(text, /starts|waits/)
  }
  await r.c.clock.advance(600_000)
  t.equal(findVolume(r.c.store, 'data').nodeId, 'n1', 'no older copy takes over')
})
