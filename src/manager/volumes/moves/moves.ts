// The transactions of a move. The source node keeps the valid volume until the last transaction, so after an abort the tasks run there
// again.

import { isFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Task, Volume } from '../../../api/objects.ts'
import { keptName } from '../../../api/volumes/commands.ts'
import type { Lineage } from '../../../api/volumes/lineage.ts'
import type { VolumeMove, VolumeProblem } from '../../../api/volumes/record.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import { movingVolume } from '../../orchestrator/reasons.ts'
import type { Change, StoreView, Transaction } from '../../store/types.ts'
import { unchanged } from '../../store/unchanged.ts'
import { askToLeave } from '../../tasks/leaving.ts'
import { isDown, isLive } from '../../tasks/slots.ts'
import { removed, updated } from '../claims/binding.ts'
import { withEarlierBackup } from '../records/earlier-backup.ts'
import { withLostBranch } from '../records/late-writes.ts'
import { nodeName, nounOf } from '../records/volume-texts.ts'
import { lineageOf, type VolumeGroup } from '../records/volume-users.ts'
import { NOT_REPLACED, uncovered } from '../survey/found-data.ts'

/** The most tasks that one transaction asks to leave. */
export const MAX_ASKED = 100

export function isFromCopy({ cause }: VolumeMove): boolean {
  return cause === 'failover' || cause === 'recovery'
}

/** Begins a move, or changes its phase. The error of an earlier failed move stays on the volumes, because this attempt may fail too. */
export function withMove(group: VolumeGroup, move: VolumeMove): Transaction {
  return group.map((volume) =>
    updated(volume, { move, problem: isRetry({ ...volume, move }) ? volume.problem : undefined }),
  )
}

/** Whether the volume's current move is a retry, that is, the volume's `problem` is the failure of an earlier move. */
export function isRetry({ move, problem }: Volume): boolean {
  return move !== undefined && !isFromCopy(move) && problem?.action === 'move' && problem.nodeId !== ''
}

/**
 * Asks tasks to leave, because they must follow their volume. Empty if all have been asked.
 * @param isUrgent they do not wait for their turn, because they have the wrong data or block a replica that is down
 */
export function askToFollow(
  view: StoreView,
  [volume]: VolumeGroup,
  tasks: readonly Task[],
  isUrgent: boolean,
  nowMs: number,
): Transaction {
  const { spec, move } = volume
  const detail = `the ${nounOf(volume)} ${spec.Name} ${move?.cause === 'restore' ? 'is restored' : move ? 'moves' : 'is on another node'}`
  const reason = { kind: 'volume', detail, ...(move && { moveId: move.id }), ...(isUrgent && { isUrgent }) } as const
  // If two moves affect a task's volumes, the task follows the first.
  const isAsked = ({ leaving }: Task): boolean =>
    leaving?.kind === 'volume' &&
    (leaving.isUrgent === true || !isUrgent) &&
    (leaving.moveId === undefined || movingVolume(view, leaving.moveId) !== undefined)
  const asked = [...new Set(tasks)].filter((task) => isWanted(view, task) && !isAsked(task)).slice(0, MAX_ASKED)
  return asked.length > 0 ? [unchanged(volume), ...asked.map((task) => askToLeave(task, reason, nowMs))] : []
}

/** Whether the task should keep running: it has not been told to stop, and its service still exists. */
export function isWanted(view: StoreView, task: Task): boolean {
  return isLive(task) && view.get('service', task.serviceId) !== undefined
}

/**
 * Records that the valid volumes are now on the target.
 * @param lineages the lineages of the installed volumes, by volume id
 */
export function completeMove(
  view: StoreView,
  group: VolumeGroup,
  move: VolumeMove,
  lineages: ReadonlyMap<string, Lineage | undefined>,
  { nowMs, random }: ReconcileContext,
): Transaction {
  const at = formatTime(nowMs)
  return group.flatMap((volume) => {
    const { nodeId, stamp, spec, backup } = volume
    const replaced = view.volumeAt(move.toNodeId, spec.Name)
    if (isFolder(spec.Name)) return [...(replaced ? [removed(replaced)] : []), folderOnTarget(volume, move, replaced)]
    const keepAs = keptName(spec.Name, isFromCopy(move) ? 'lost' : 'moved', at)
    const lostAt = view.get('node', nodeId)?.downSince || at
    const takenAt = move.copy?.takenAt ?? at
    const recovery = { fromHostname: nodeName(view, nodeId), takenAt, lostAt, at, ...(backup && { backup }) }
    const change = updated(volume, {
      nodeId: move.toNodeId,
      stamp: move.id,
      presence: 'present',
      lineage: lineages.get(volume.id),
      awaits: undefined,
      ...NOT_REPLACED,
      copies: volume.copies.filter((copy) => copy.nodeId !== move.toNodeId),
      copyRequests: [],
      leftBehind: [...volume.leftBehind, { nodeId, stamp, keepAs }, ...(replaced?.leftBehind ?? [])],
      move: undefined,
      problem: undefined,
      ...(isFromCopy(move) && { recovery, ...withLostBranch(view, volume, { replacedAt: at, takenAt }) }),
      ...(replaced && lineageOf(replaced)?.line === lineageOf(volume)?.line && withEarlierBackup(volume, replaced)),
    })
    return [...(replaced ? [removed(replaced)] : []), change, ...uncovered(view, volume, random)]
  })
}

/** A folder has no stamp, lineage or copies. What its old node must rename is the outermost folder. */
function folderOnTarget(folder: Volume, move: VolumeMove, replaced: Volume | undefined): Change {
  const { nodeId, movedFolder, leftBehind } = folder
  const left = movedFolder?.moveId === move.id ? [{ nodeId, stamp: '', keepAs: movedFolder.keptAs }] : []
  return updated(folder, {
    nodeId: move.toNodeId,
    leftBehind: [...leftBehind, ...left, ...(replaced?.leftBehind ?? [])],
    move: undefined,
    problem: undefined,
  })
}

/**
 * Aborts a move.
 * @param reason why the move has failed; undefined if the abort is not a failure
 */
export function abandonMove(
  view: StoreView,
  group: VolumeGroup,
  move: VolumeMove,
  reason: string | undefined,
  nowMs: number,
): Transaction {
  const { id: stamp, toNodeId: nodeId, phase } = move
  const at = formatTime(nowMs)
  const message = `the move to node ${nodeName(view, nodeId)} has failed: ${reason}`
  // Blame the source if it is down; otherwise the next attempt would avoid this target.
  const cause = isDown(view.get('node', group[0].nodeId)) && { isOfSource: true }
  const problem: VolumeProblem | undefined =
    reason === undefined ? undefined : { action: 'move', nodeId, at, message, ...cause }
  return group.map((volume) => {
    const isInner = isFolder(volume.spec.Name) && volume.movedFolder?.moveId !== move.id
    if (phase !== 'installing' || isInner) return updated(volume, { move: undefined, problem })
    // The target may have turned the copy into a volume already.
    const name = isFolder(volume.spec.Name) ? pathOfFolder(volume.spec.Name) : volume.spec.Name
    const leftBehind = [...volume.leftBehind, { nodeId, stamp, keepAs: keptName(name, 'unused', at) }]
    const copies = volume.copies.filter(({ generation }) => generation !== move.copy?.generation)
    return updated(volume, { move: undefined, problem, leftBehind, copies })
  })
}
