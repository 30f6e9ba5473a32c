// The transactions of a restore (api/volumes/restore.ts). The volume keeps its data until the phase `installing`, so after an abort its
// tasks run on that data again.

import { posix } from 'node:path'
import { isFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../api/objects.ts'
import { keptName } from '../../../api/volumes/commands.ts'
import type { Lineage } from '../../../api/volumes/lineage.ts'
import type { VolumeProblem } from '../../../api/volumes/record.ts'
import type { VolumeRestore } from '../../../api/volumes/restore.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import type { Change, StoreView, Transaction } from '../../store/types.ts'
import { isDown } from '../../tasks/slots.ts'
import { updated } from '../claims/binding.ts'
import { withLostBranch } from '../records/late-writes.ts'
import { isLost } from '../records/volume-users.ts'
import { NOT_REPLACED, uncovered } from '../survey/found-data.ts'
import { notingFillError } from './copy-fills.ts'

export type Restoring = Volume & { readonly restore: VolumeRestore }

export function isRestoring(volume: Volume): volume is Restoring {
  return volume.restore !== undefined
}

/** Makes the tasks of a lost volume wait for a snapshot. The leader chooses the node (restore-places.ts). */
export function withRestore(
  volume: Volume,
  restore: Pick<
    VolumeRestore,
    'id' | 'snapshotId' | 'takenAt' | 'requestedAt' | 'sizeBytes' | 'preferredNodeId' | 'isFile' | 'isLinked' | 'spares'
  >,
): Volume {
  return { ...volume, move: undefined, problem: undefined, restore: { ...restore, toNodeId: '', isForLoss: true } }
}

/** The volumes that switch together with this one, itself included. Those in the phase `installing` have left the others behind. */
export function restoredWith(view: StoreView, { restore }: Restoring): readonly Restoring[] {
  return view
    .list('volume')
    .filter(isRestoring)
    .filter((other) => other.restore.id === restore.id && !isInstalling(other))
}

/** The nodes that the restore needs, and that are down. */
export function awaitedNodes(view: StoreView, { restore: { toNodeId, from, reached } }: Restoring): readonly string[] {
  return [toNodeId, ...(from && !reached ? [from.nodeId] : [])].filter((id) => isDown(view.get('node', id)))
}

/** Whether the target node may have replaced the volume's data already. */
export function isInstalling({ move }: Volume): boolean {
  return move?.cause === 'restore' && move.phase === 'installing'
}

/** The name under which the replaced data is kept. It has the same suffix for all volumes of a restore, which `volume use` relies on. */
export function replacedName({ spec, restore }: Restoring): string {
  if (!isFolder(spec.Name)) return keptName(spec.Name, 'replaced', restore.requestedAt)
  const { dir, base } = posix.parse(restore.path ?? pathOfFolder(spec.Name))
  return posix.join(dir, keptName(base, 'replaced', restore.requestedAt))
}

/** Lets the volume's tasks run again, if the restore has stopped them. The download stays. */
export function resumed(volume: Restoring): Restoring {
  const { restore } = volume
  return { ...volume, move: undefined, restore: { ...restore, reached: restore.reached && 'downloaded' } }
}

/** Takes the restore back to its beginning. */
export function unplaced(volume: Restoring): Restoring {
  return { ...volume, move: undefined, restore: { ...volume.restore, toNodeId: '', reached: undefined } }
}

/** Ends the restore without its data. */
export function cancelRestore(volume: Restoring, problem: VolumeProblem | undefined, nowMs: number): Change {
  const { move, nodeId, spec, leftBehind } = volume
  // Another node may have made a volume of its download already. On the volume's own node, the next survey tells which data it has.
  const left =
    move && isInstalling(volume) && move.toNodeId !== nodeId
      ? [{ nodeId: move.toNodeId, stamp: move.id, keepAs: keptName(spec.Name, 'unused', formatTime(nowMs)) }]
      : []
  const { replacedId } = volume.restore
  const stopped = replacedId && isInstalling(volume) && { stoppedRestore: { replacedId, at: formatTime(nowMs) } }
  return updated(volume, {
    restore: undefined,
    move: undefined,
    problem,
    leftBehind: [...leftBehind, ...left],
    ...stopped,
  })
}

/** Ends the restore of a copy's volumes. The stack's record reports the failure. */
export function failFill(view: StoreView, volumes: readonly Restoring[], message: string, nowMs: number): Transaction {
  const noted = volumes.slice(0, 1).flatMap(({ restore }) => notingFillError(view, restore, message))
  return [...volumes.map((volume) => cancelRestore(volume, undefined, nowMs)), ...noted]
}

/**
 * Stores why a step has failed. If a volume of the restore still has its data, the whole restore ends, and the services run on their data.
 * Otherwise they have nothing to run on, so the step is repeated.
 * @param needsOtherNode whether another node could succeed
 */
export function failRestore(
  view: StoreView,
  failed: Restoring,
  problem: VolumeProblem,
  needsOtherNode: boolean,
  nowMs: number,
): Transaction {
  const restore = { ...failed.restore, failures: (failed.restore.failures ?? 0) + 1 }
  if (isInstalling(failed)) return [updated(failed, { restore, problem })]
  const members = restoredWith(view, failed)
  // Each further attempt would pause a copy's source again.
  if (restore.forCopy) return failFill(view, members, problem.message, nowMs)
  if (members.some((volume) => !isLost(view, volume)))
    return members.map((volume) => cancelRestore(volume, problem, nowMs))
  const again = { ...restore, reached: undefined, ...(needsOtherNode && { toNodeId: '' }) }
  const others = members.filter(({ id, move }) => id !== failed.id && move)
  return [
    updated(failed, { restore: again, move: undefined, problem }),
    ...others.map((other) => updated(resumed(other), {})),
  ]
}

/**
 * Records that the volume has the snapshot's data. Its copies have the replaced data, so the record forgets them.
 * @param generation higher than that of every copy of the replaced data
 */
export function completeRestore(
  view: StoreView,
  volume: Restoring,
  installed: {
    readonly stamp: string
    readonly lineage: Lineage | undefined
    readonly generation: number
    readonly keptAs: string
  },
  { nowMs, random }: ReconcileContext,
): Transaction {
  const { nodeId, restore, leftBehind } = volume
  const { id, snapshotId, takenAt, toNodeId, replacedId, hasFiles } = restore
  // Nodes report no folders, and write nothing beside them.
  const isReported = !isFolder(volume.spec.Name)
  const { generation, keptAs } = installed
  const { stamp, lineage } = isReported ? installed : { stamp: '', lineage: undefined }
  const hasMoved = toNodeId !== nodeId
  // An empty stamp would match whatever the node has under the name.
  const left = hasMoved && volume.stamp !== '' ? [{ nodeId, stamp: volume.stamp, keepAs: keptAs }] : []
  const mayReturn = left.length > 0 && volume.presence === 'present' && view.get('node', nodeId) !== undefined
  const keptOn = mayReturn ? nodeId : restore.replacesData ? toNodeId : undefined
  const change = updated(volume, {
    nodeId: toNodeId,
    stamp,
    presence: isReported ? 'present' : 'expected',
    lineage,
    awaits: undefined,
    ...NOT_REPLACED,
    isUnexplained: undefined,
    sizeBytes: restore.sizeBytes ?? volume.sizeBytes,
    copies: [],
    copyRequests: [],
    leftBehind: [...leftBehind, ...left],
    move: undefined,
    problem: undefined,
    recovery: undefined,
    restore: undefined,
    stoppedRestore: undefined,
    ...withLostBranch(view, volume, { replacedAt: formatTime(nowMs), takenAt }),
    restored: {
      id,
      snapshotId,
      takenAt,
      at: formatTime(nowMs),
      stamp,
      keptAs,
      keptOn,
      generation,
      ...(replacedId && { replacedId }),
      ...(restore.forCopy && { forCopy: restore.forCopy }),
      ...(hasFiles && { hasFiles }),
    },
  })
  return [change, ...(hasMoved ? uncovered(view, volume, random) : [])]
}
