// What `node rm`, `status` and a restore say after the loss of a node, on the real store and controllers. Each case follows the advice.

import t, { type Test } from 'tap'
import type { ProblemJson } from '../../src/api/observe/problems.ts'
import { PROJECT_NODE_LABEL } from '../../src/api/project-files.ts'
import { listedReference } from '../../src/api/references.ts'
import type { Labels } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stack-plan.ts'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { repositoryOf } from '../../src/manager/backups/repository.ts'
import { removeNode } from '../../src/manager/control/cluster/nodes.ts'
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

async function lose(r: RestoreCluster): Promise<void> {
  await r.c.changeNode('n1', ({ status }) => ({
    status: { ...status, state: 'down' },
    downSince: formatTime(r.c.clock.wallMs()),
  }))
}

function remove(r: RestoreCluster): Promise<string> {
  return r.request(async (context) => {
    await removeNode(context, 'n1', true)
    return removalNotes(context.view, 'n1', context.clock.wallMs()).join('\n')
  })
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
  const volume = findVolume(r.c.store, 'data')
  await r.c.write([updated(volume, { usedAt: volume.recovery!.takenAt })])
  t.match(problems(r), [{ Advice: /^The backup of \S+Z is newer than the copy: restore it\.$/ }], 'no task has run')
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
  t.match(problems(r), [{ Command: 'swarmctl volume inspect n2/data' }])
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
  t.match(shown(r).Restore?.Advice, [/`swarmctl up --node NODE`/])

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
