// Advice names the newest data, whichever record has it by now. On the real store and controllers; each case follows the advice.

import { PassThrough } from 'node:stream'
import t, { type Test } from 'tap'
import type { Volume } from '../../src/api/objects.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { recordLostSnapshots } from '../../src/manager/backups/lost-snapshots.ts'
import { repositoryOf } from '../../src/manager/backups/repository.ts'
import type { StepContext } from '../../src/manager/backups/step-context.ts'
import { removeNode } from '../../src/manager/control/cluster/nodes.ts'
import { dismissNotices } from '../../src/manager/control/volumes/dismiss-notices.ts'
import { useVolume } from '../../src/manager/control/volumes/volume-choice.ts'
import { problemsOfVolumes } from '../../src/manager/problems/volumes.ts'
import { volumeLines } from '../../src/manager/volumes/advice/problems.ts'
import { removalNotes } from '../../src/manager/volumes/advice/removal-notes.ts'
import { waysBackTexts } from '../../src/manager/volumes/advice/way-texts.ts'
import { backupWay } from '../../src/manager/volumes/advice/ways-back.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { RestoreCluster } from './support/restore-cluster.ts'
import { DATA, labelled, places, spec } from './support/volume-cluster.ts'

const data = ({ c }: RestoreCluster): Volume => c.store.volumesNamed('data').find(({ slots }) => slots.length > 0)!
const now = ({ c }: RestoreCluster): number => c.clock.wallMs()

async function start(t: Test, mount = DATA): Promise<RestoreCluster> {
  const r = await RestoreCluster.start(t)
  await r.c.create('db', spec([mount]))
  await r.c.clock.advance(60_000)
  return r
}

/** Takes a backup, and notes it in the volume's record like a run. */
async function backUp(r: RestoreCluster, mark: string): Promise<{ readonly id: string; readonly at: string }> {
  const [snapshotId = ''] = await r.backUp(mark)
  const takenAt = formatTime(now(r) - 60_000)
  const stored = { runId: mark, snapshotId, takenAt, index: 0, sizeBytes: 1, addedBytes: 1, pauseMs: 0 }
  await r.c.write([updated(data(r), { backup: { repositoryId: repositoryOf(r.c.store)!.access.id, stored } })])
  return { id: snapshotId.slice(0, 8), at: takenAt }
}

async function lose(r: RestoreCluster, node: string): Promise<void> {
  await r.c.changeNode(node, ({ status }) => ({ status: { ...status, state: 'down' }, downSince: formatTime(now(r)) }))
}

/** These nodes have no links, so the test transfers the data. */
async function transfer(r: RestoreCluster, to: string, generation: number): Promise<Volume['copies'][number]> {
  const [{ id, stamp, nodeId }, untilMs] = [data(r), now(r)]
  const stored = r.disk(nodeId).volumes.get('data')!
  const lineage = { ...stored.lineage!, state: stored.lineage!.state + 1, writtenAt: formatTime(untilMs) }
  stored.lineage = lineage
  const bytes = new PassThrough().end(JSON.stringify(stored.writes))
  const sender = { bytes, changesSince: async () => ({ paths: undefined, untilMs, lineage }), onProgress: () => {} }
  const command = { kind: 'receive', volume: { id, name: 'data', stamp }, keep: 0, isLive: false } as const
  await r.disk(to).receive(command, sender, new AbortController().signal)
  await r.disk(to).seal({ kind: 'seal', id, generation })
  return { nodeId: to, generation, takenAt: formatTime(untilMs), pauseMs: 0 }
}

/** n2 gets a copy. Then `data` moves from n1 to n3, which is lost. @returns the volume that the move has left on n1 */
async function loseAfterMove(r: RestoreCluster, beforeLoss?: () => Promise<unknown>): Promise<string> {
  await r.c.write([updated(data(r), { copies: [await transfer(r, 'n2', 1)] })])
  await backUp(r, 'stored')
  r.mark('moved')
  const copy = await transfer(r, 'n3', 2)
  await r.c.write([
    updated(data(r), { move: { id: 'move', toNodeId: 'n3', cause: 'user', phase: 'installing', copy } }),
  ])
  await r.c.until(() => r.c.store.volumesKeptFrom('data').length > 0, 'the move')
  await beforeLoss?.()
  await lose(r, 'n3')
  return `n1/${r.c.store.volumesKeptFrom('data')[0]!.spec.Name}`
}

async function removeN3(r: RestoreCluster): Promise<string> {
  const notes = await r.request(async (context) => {
    await removeNode(context, 'n3', true)
    return removalNotes(context.view, 'n3', now(r)).join('\n')
  })
  await r.c.until(() => data(r).nodeId === 'n2', 'the takeover')
  return notes
}

const COPIED = labelled({ copies: '1', 'copy-every': '1h' })
const warning = (r: RestoreCluster) => problemsOfVolumes(r.c.store, now(r)).find(({ Key }) => Key.endsWith('/recovery'))
const why = (r: RestoreCluster): string => volumeLines(r.c.store, data(r), now(r)).join('\n')

t.test('every text names the data that a move has left, if that is newer than the copy and the backup', async (t) => {
  const r = await start(t, COPIED)
  const kept = await loseAfterMove(r)
  const command = `swarmctl volume use ${kept}`
  t.match(waysBackTexts(r.c.store, [data(r)], now(r)).join('; '), 'unless you choose the newer data before then')
  t.match(await removeN3(r), `is newer. Once the copy has taken over, \`${command}\` chooses it, and sets aside`)
  t.match(warning(r), { Advice: `The data in ${kept} (last known write `, Command: command })
  t.match(why(r), `is newer than that copy: \`${command}\` chooses it`)
  await r.request((context) => useVolume(context, kept))
  t.same([await places(r.c), warning(r)], ['n1', undefined])
  t.match(r.marks('n1', 'data'), 'moved@n1')
})

t.test('they name a backup that is newer still, and `why` does until the dismissal', async (t) => {
  const r = await start(t, COPIED)
  await loseAfterMove(r, () => backUp(r, 'newest'))
  const command = `swarmctl backup restore n2/data --at ${data(r).backup!.stored!.snapshotId.slice(0, 8)}`
  t.match(waysBackTexts(r.c.store, [data(r)], now(r)).join('; '), 'unless you choose the newer data before then')
  t.match(await removeN3(r), command)
  t.equal(warning(r)?.Command, command)
  t.match(why(r), command)
  await r.request((context) => dismissNotices(context, 'n2/data'))
  t.notMatch(why(r), 'is newer')
})

/** A restore replaces `data` on n1, and the user goes back to that data. */
async function restoreAndGoBack(r: RestoreCluster): Promise<void> {
  const { id } = data(r)
  await r.c.takeDown('n1')
  await r.restore({ Name: 'data' })
  await r.c.bringBack('n1')
  await places(r.c)
  await r.request((context) => useVolume(context, r.c.store.volumesKeptFrom('data')[0]!.id))
  await r.c.until(() => !r.c.store.get('volume', id), 'the new record')
  await places(r.c)
}

t.test('the backup stays a way back when `volume use` replaces the record, also twice', async (t) => {
  const r = await start(t)
  const { id, at } = await backUp(r, 'a')
  r.mark('b')
  await restoreAndGoBack(r)
  const command = `swarmctl backup restore n1/data --at ${id}`
  t.match(backupWay(r.c.store, data(r)), { at, command })
  t.equal(data(r).backup, undefined, 'a run still has to store this data')
  const other = r.c.store.volumesKeptFrom('data').find(({ nodeId }) => nodeId !== 'n1')!
  await r.request((context) => useVolume(context, other.id))
  t.equal(await places(r.c), other.nodeId)
  await lose(r, other.nodeId)
  t.match(waysBackTexts(r.c.store, [data(r)]).join('; '), `backup restore ${other.nodeId}/data --at ${id}`)
  await r.restore({ Name: `${other.nodeId}/data`, Snapshot: id })
  t.equal(r.marks(data(r).nodeId, 'data'), 'a@n1')
})

t.test('a later backup takes its place, and so does none once the repository lacks it', async (t) => {
  const r = await start(t)
  await backUp(r, 'a')
  await restoreAndGoBack(r)
  const { at } = await backUp(r, 'b')
  t.same(backupWay(r.c.store, data(r)), {
    ...{ kind: 'backup', volume: data(r), isOfStoppedRestore: false },
    ...{ at, command: 'swarmctl backup restore n1/data' },
  })
  await r.c.write([updated(data(r), { backup: undefined })])
  const repository = repositoryOf(r.c.store)!
  await r.request((context) =>
    recordLostSnapshots({ ...context, repository } as unknown as StepContext, { own: [], unreadable: [] }),
  )
  t.same([backupWay(r.c.store, data(r)), repositoryOf(r.c.store)!.loss], [undefined, undefined])
})
