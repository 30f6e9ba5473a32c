// The two halves of `backup repair`. Before the run, it removes the damaged packs from restic's index, so that the run stores their data
// again. After the run, it clears the damage if no snapshot lacks data.

import type { Snapshot } from '../../api/backups/snapshot-tags.ts'
import { CodedError } from '../../lib/errors.ts'
import { countText } from '../../lib/text/count-text.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { BackupCommands } from '../links/backup-commands.ts'
import type { StoreView } from '../store/types.ts'
import { listSnapshots } from './list-snapshots.ts'
import { dropFromRecords } from './lost-snapshots.ts'
import { accessOf, changeRepository, damageOf } from './repository.ts'
import { onRepositoryNode } from './repository-nodes.ts'
import { snapshotsInUse } from './snapshots-in-use.ts'
import type { StepContext } from './step-context.ts'

const NAMED = 10
const IDS_AT_ONCE = 1_000

export async function removeDamage(context: StepContext): Promise<void> {
  const { commands, clock, signal } = context
  const repository = accessOf(context.repository)
  const begun = { message: 'a repair has not ended', at: formatTime(clock.wallMs()) }
  // The record comes first, because an interrupted repair may leave snapshots without their data.
  await changeRepository(context, (current) => ({ damage: { ...(damageOf(current) ?? begun), isRemoved: undefined } }))
  const command = { kind: 'repair-repository', repository } as const
  await onRepositoryNode(context, (nodeId) => commands.call(nodeId, command, signal))
  await changeRepository(context, ({ damage = begun, repairCount = 0 }) =>
    signal.aborted ? undefined : { damage: { ...damage, isRemoved: true }, repairCount: repairCount + 1 },
  )
}

/** @throws {CodedError} REPOSITORY_DAMAGED while a snapshot lacks data */
export async function endDamage(context: StepContext): Promise<string> {
  const { view, commands, run, signal } = context
  const repository = accessOf(context.repository)
  const broken = await listBroken(context)
  const own = new Map(
    (broken.length > 0 ? await listSnapshots(context, context.repository) : []).map((one) => [one.id, one]),
  )
  // After a failure, a broken snapshot may be all that is left of a volume.
  const forgets = run.repair?.forgets === true && !run.hasFailed
  const unused = forgets ? broken.filter((id) => !snapshotsInUse(view).includes(id)) : []
  // The records come first, or after an interruption the next run would take these snapshots for lost.
  const doomed = new Set(unused)
  await dropFromRecords(context, (id) => doomed.has(id), [...own.values()])
  // An unreadable snapshot is in no listing, so only the node can tell it from another cluster's, which must stay.
  for (let from = 0; from < unused.length; from += IDS_AT_ONCE) {
    const some = unused.slice(from, from + IDS_AT_ONCE)
    const [ids, ifUnreadable] = [some.filter((id) => own.has(id)), some.filter((id) => !own.has(id))]
    const command = { kind: 'forget-snapshots', repository, ids, ifUnreadable } as const
    await onRepositoryNode(context, (nodeId) => commands.call(nodeId, command, signal))
  }
  const left = unused.every((id) => own.has(id))
    ? broken.filter((id) => !unused.includes(id))
    : await listBroken(context)
  const forgotten = broken.filter((id) => !left.includes(id))
  const names = (ids: readonly string[], unlisted: string): string =>
    someOf(
      ids.map((id) => snapshotText(id, own.get(id), unlisted)),
      NAMED,
    )
  if (left.length > 0) {
    const advice = left.some((id) => own.has(id))
      ? '"swarmctl backup restore --partial" takes what is readable, if anything is, and after a run without other failures "swarmctl backup repair --forget" removes them'
      : forgets
        ? 'remove them with "restic forget", or else their files in snapshots/'
        : 'after a run without other failures, "swarmctl backup repair --forget" removes the unreadable ones. Remove the others with "restic forget"'
    const restores = restoresOf(view, left)
    const isBlocked = forgets && left.every((id) => snapshotsInUse(view).includes(id))
    const message = [
      `the damaged data of ${countText(left.length, 'snapshot')} could not be stored again: ${names(left, "not this cluster's, or unreadable")}`,
      ...(isBlocked ? [] : [advice]),
      ...(restores ? [`A snapshot is not removed while a restore needs it: run ${restores} first`] : []),
    ].join('. ')
    await changeRepository(context, ({ damage }) => damage && { damage: { ...damage, message } })
    throw new CodedError('REPOSITORY_DAMAGED', message)
  }
  await changeRepository(context, ({ readBack, damage, repairCount = 0 }) =>
    // Keep new damage that a restore has found meanwhile. During a repair, a restore only finds the known damage.
    signal.aborted || !(run.repair || damage?.isRemoved)
      ? undefined
      : { damage: undefined, readBack: readBack && { ...readBack, damage: undefined }, repairCount: repairCount + 1 },
  )
  const removed = forgotten.length > 0 ? `removed ${names(forgotten, 'unreadable')}; ` : ''
  return `${removed}the repository is whole`
}

function listBroken(context: StepContext): Promise<readonly string[]> {
  const { commands, signal } = context
  const repository = accessOf(context.repository)
  return onRepositoryNode(context, (nodeId) =>
    new BackupCommands(commands, nodeId, signal).ids({ kind: 'list-broken-snapshots', repository }),
  )
}

/** The commands that end the restores of these snapshots; empty if there is none. */
function restoresOf(view: StoreView, ids: readonly string[]): string {
  const volumes = view.list('volume').filter(({ restore }) => restore && ids.includes(restore.snapshotId))
  const commands = new Set(volumes.map(({ spec }) => `"swarmctl backup restore --stop ${shellText([spec.Name])}"`))
  return commands.size > 0 ? someOf([...commands], NAMED) : ''
}

function snapshotText(id: string, snapshot: Snapshot | undefined, unlisted: string): string {
  const what = !snapshot ? unlisted : snapshot.kind === 'state' ? 'state' : snapshot.name
  return `${id.slice(0, 8)} (${what})`
}
