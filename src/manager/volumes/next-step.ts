// Decides the next step for a group of volumes from the store alone, so that a new leader continues where the last one has stopped.

import { dataMounts } from '../../api/mounts/data-mounts.ts'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { Task, Volume } from '../../api/objects.ts'
import type { LeftVolume, VolumeMove, VolumeProblem } from '../../api/volumes/record.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import { endOfWait } from '../loop/waits.ts'
import type { StoreView, Transaction } from '../store/types.ts'
import { isBackedUpFolder } from '../tasks/default-folders.ts'
import { hadContents } from '../tasks/folder-ties.ts'
import { isRunningMigration } from '../tasks/migrations.ts'
import { isRefused } from '../tasks/refused-node.ts'
import { isOfGlobalService } from '../tasks/service-settings.ts'
import { hasClients } from '../tasks/serving.ts'
import { isDown, isLive } from '../tasks/slots.ts'
import { noTargetText, refusalsText } from './advice/no-target-text.ts'
import { removed, updated } from './claims/binding.ts'
import { hasReaders, misplacedTask } from './claims/misplaced-tasks.ts'
import { folderObstacle, newcomerText } from './moves/folder-obstacles.ts'
import { canGather, type Gathering, nextGathering } from './moves/gathering.ts'
import { abandonMove, askToFollow, isFromCopy, isWanted, withMove } from './moves/moves.ts'
import { copiedPart, foldersOf, readersAbove, tasksOnGroup } from './moves/moving-folders.ts'
import { movingGroup, suitsAll } from './moves/moving-group.ts'
import { type KeeperContext, newestUsableCopy, takeoverOf } from './moves/recovery.ts'
import {
  moveObstacle,
  nodeObstacle,
  receiverObstacle,
  siblingChecks,
  sourceObstacle,
  targetObstacle,
  targetsOf,
  unpinnedWriterObstacle,
} from './moves/targets.ts'
import { isSilent, unheardNodes } from './records/history.ts'
import { isContested } from './records/lines.ts'
import { nodeName } from './records/volume-texts.ts'
import {
  isImported,
  settingsOf,
  tasksMounting,
  usersOf,
  type VolumeGroup,
  wholeCopies,
} from './records/volume-users.ts'
import type { RestoreJob } from './restores/restore-jobs.ts'
import { jobUsing, tasksToStop } from './restores/restore-step.ts'
import { awaitedNodes, isRestoring, type Restoring, restoredWith } from './restores/restores.ts'
import { uncovered } from './survey/found-data.ts'
import { lineStep } from './survey/line-step.ts'

export type VolumeStep =
  /** Nothing to do until `untilMs`, or until something changes. */
  | { readonly kind: 'rest'; readonly untilMs?: number }
  | { readonly kind: 'write'; readonly transaction: Transaction }
  | VolumeJob

/** A step that sends commands to nodes. `nodeId` is the node whose disk the step changes. */
export type VolumeJob = { readonly nodeId: string } & (
  | { readonly kind: 'copy' }
  /** Does the work of the move's current phase: copies the data, or turns the copy into the volume. */
  | { readonly kind: 'move'; readonly move: VolumeMove }
  | { readonly kind: 'rename'; readonly volume: Volume; readonly left: LeftVolume }
  | RestoreJob
)

const REST: VolumeStep = { kind: 'rest' }
const RETRY_MS = 30_000
/** No event tells this controller that another node has room again, and the replica may be down meanwhile. */
const ROOM_POLL_MS = 5_000
const OVERRUN_RETRY_MS = { first: 600_000, max: 6 * 3_600_000 }
const RESTORE_RETRY_MS = { first: 5_000, max: 1_800_000 }

export function nextVolumeStep(view: StoreView, group: VolumeGroup, context: KeeperContext): VolumeStep {
  const [{ move, nodeId }] = group
  if (move?.cause === 'restore') return whileSwitching(view, group.filter(isRestoring), move, context)
  if (move) return whileMoving(view, group, move, context)
  const tidied = group.flatMap((volume) => withoutRemovedNodes(view, volume, context))
  if (tidied.length > 0) return write(tidied)
  for (const volume of group) {
    // A user's restore replaces the volume's data, whatever else has become of it.
    const settled = volume.restore && !volume.restore.isForLoss ? [] : lineStep(view, volume, context)
    if (settled.length > 0) return write(settled)
    const misplaced = misplacedTask(view, volume, (task) => canGather(view, task))
    const writes = misplaced && dataMounts(misplaced).some(({ name, writes }) => writes && name === volume.spec.Name)
    const asked = askToFollow(view, [volume], misplaced ? [misplaced] : [], writes === true, context.nowMs)
    if (asked.length > 0) return write(asked)
  }
  const node = view.get('node', nodeId)
  const renaming = renameLeft(view, group, context.nowMs)
  if (renaming.kind !== 'rest') return renaming
  if (group.some(isRestoring)) return whileDownloading(view, group.filter(isRestoring), context.nowMs) ?? renaming
  const isDrained =
    node?.spec.Availability === 'drain' && (usersOf(view, group[0]).length > 0 || hasReaders(view, group[0]))
  const decide = isDown(node) ? whileLost : isDrained ? whileDrained : whileAtHome
  const gathering = gather(view, group, context)
  if (gathering.kind !== 'rest') return gathering
  const step = decide(view, group, context)
  if (step.kind !== 'rest') return step
  return [renaming, gathering].reduce((a, b) => ((b.untilMs ?? Infinity) < (a.untilMs ?? Infinity) ? b : a), step)
}

/** Moves volumes to the node of others, for a task that needs them all. */
function gather(view: StoreView, group: VolumeGroup, { nowMs, random }: ReconcileContext): VolumeStep {
  const next = nextGathering(view, group)
  if (!next) return REST
  const { volumes, toNodeId } = next
  const untilMs = retryAtMs(volumes[0], 'move', RETRY_MS, nowMs)
  if (untilMs > nowMs) return { kind: 'rest', untilMs }
  return write(withMove(volumes, { id: random.id(), toNodeId, cause: 'gathering', phase: 'copying' }))
}

function whileMoving(view: StoreView, group: VolumeGroup, move: VolumeMove, context: ReconcileContext): VolumeStep {
  const [{ nodeId }] = group
  const reason = reasonToAbandon(view, group, move)
  if (reason) return write(abandonMove(view, group, move, reason, context.nowMs))
  if (isDown(view.get('node', move.toNodeId)) || (move.phase === 'copying' && isUnreported(group))) return REST
  // The move waits while a database migration (tasks/migrations.ts) uses the volumes, which must neither stop halfway nor run twice.
  const hasStep = (id: string): boolean =>
    !isDown(view.get('node', id)) &&
    tasksOnGroup(view, id, group).some((task) => task.standsFor || isRunningMigration(view, task))
  if (move.phase !== 'copying' && [nodeId, move.toNodeId].some(hasStep)) return REST
  // A reader on the target must stop first, because it would keep using the directory that the move replaces.
  const onTarget = move.phase === 'installing' ? tasksOnGroup(view, move.toNodeId, group) : []
  if (onTarget.some((task) => isWanted(view, task))) return ask(askToFollow(view, group, onTarget, true, context.nowMs))
  if (move.phase !== 'copying' && !isDown(view.get('node', nodeId))) {
    const readers = readersAbove(view, group, move.toNodeId).map(({ task }) => task)
    const tasks = [...tasksOnGroup(view, nodeId, group), ...readers].filter(
      (task) => !isLive(task) || !isOfGlobalService(view, task),
    )
    if (tasks.some((task) => isWanted(view, task)))
      return ask(askToFollow(view, group, tasks, move.phase === 'installing', context.nowMs))
    if (tasks.length > 0 && !(isFromCopy(move) && isSilent(view, nodeId))) return REST
  }
  return { kind: 'move', nodeId: move.toNodeId, move }
}

/** During a restore, the group is not copied or moved, and no copy takes over. restores/restore-step.ts decides when its tasks stop. */
function whileDownloading(view: StoreView, volumes: readonly Restoring[], nowMs: number): VolumeStep | undefined {
  const [next] = volumes
    .filter(({ restore }) => !restore.reached && !isDown(view.get('node', restore.toNodeId)))
    .sort((a, b) => restoreRetryAtMs(a, nowMs) - restoreRetryAtMs(b, nowMs))
  if (!next) return undefined
  if (next.restore.from) {
    const others = restoredWith(view, next).filter(({ id }) => id !== next.id)
    if ([next, ...others].some((volume) => awaitedNodes(view, volume).length > 0)) return REST
    return { kind: 'restore', step: 'read', nodeId: next.restore.toNodeId, volumes: [next, ...others] }
  }
  const untilMs = restoreRetryAtMs(next, nowMs)
  if (untilMs > nowMs) return { kind: 'rest', untilMs }
  return { kind: 'restore', step: 'download', nodeId: next.restore.toNodeId, volumes: [next] }
}

function whileSwitching(
  view: StoreView,
  [first, ...rest]: readonly Restoring[],
  { toNodeId: nodeId, phase }: VolumeMove,
  context: ReconcileContext,
): VolumeStep {
  if (!first || isDown(view.get('node', nodeId))) return REST
  const volumes = [first, ...rest] as const
  if (volumes.some((volume) => jobUsing(view, volume))) return REST
  const tasks = volumes.flatMap((volume) => tasksToStop(view, volume))
  if (tasks.some((task) => isWanted(view, task))) return ask(askToFollow(view, volumes, tasks, true, context.nowMs))
  if (tasks.some((task) => !isSilent(view, task.nodeId))) return REST
  if (phase === 'stopping')
    return first.restore.reached === 'stopped' ? REST : { kind: 'restore', step: 'check', nodeId, volumes }
  const untilMs = retryAtMs(first, 'restore', RESTORE_RETRY_MS.first, context.nowMs)
  return untilMs > context.nowMs ? { kind: 'rest', untilMs } : { kind: 'restore', step: 'install', nodeId, volumes }
}

function restoreRetryAtMs(volume: Restoring, nowMs: number): number {
  return retryAtMs(volume, 'restore', backoffMs(RESTORE_RETRY_MS, (volume.restore.failures ?? 1) - 1), nowMs)
}

/** Why the move must be abandoned; empty if it continues. */
function reasonToAbandon(view: StoreView, group: VolumeGroup, move: VolumeMove): string {
  const { toNodeId, cause, phase } = move
  const source = view.get('node', group[0].nodeId)
  const target = view.get('node', toNodeId)
  const isBack = !isDown(source) || isRefused(source)
  if (cause === 'failover' && isBack && group.every(({ presence }) => presence !== 'missing'))
    return 'the node with the volume has returned'
  if (cause === 'failover' && group.some((volume) => isContested(view, volume))) return 'other data may be newer'
  const awaitsTurn = phase === 'stopping' && tasksOnGroup(view, group[0].nodeId, group).some(isWaitingToLeave)
  if (cause === 'drain' && (phase === 'copying' || awaitsTurn) && source?.spec.Availability !== 'drain')
    return 'its node is no longer drained'
  // A user's move has a folder only if the user has named one.
  if (phase !== 'installing') return moveObstacle(view, group, toNodeId, cause === 'user' ? 'by name' : undefined)
  const newcomer = newcomerText(view, group)
  if (newcomer) return newcomer
  // In the phase `installing`, the target may already have renamed its own volume of this name, so the usual checks no longer apply. The
  // target is refused only if a task writes to that name there, having been assigned just as the move began.
  if (tasksOnGroup(view, toNodeId, group, 'writing').length > 0)
    return folderObstacle(view, group, toNodeId) || targetObstacle(view, group, toNodeId)
  // If the target has the only usable copy, wait for it even while it is down.
  const hasOnlyUsableCopy = isFromCopy(move) && target !== undefined && !newestUsableCopy(view, group)
  return isDown(target) && !hasOnlyUsableCopy ? nodeObstacle(target) : ''
}

function isWaitingToLeave(task: Task): boolean {
  return hasClients(task) && task.leaving?.waitsFor === 'turn'
}

function whileLost(view: StoreView, group: VolumeGroup, context: KeeperContext): VolumeStep {
  const { nowMs, random } = context
  const copied = copiedPart(group)
  const [requested] = copied[0].copyRequests
  if (requested !== undefined) return write(failedCopy(view, copied, requested, sourceObstacle(view, copied), nowMs))
  const takeover = takeoverOf(view, group, context)
  if (takeover.kind === 'never') return takeover.reason ? { kind: 'rest', untilMs: nowMs + ROOM_POLL_MS } : REST
  const { atMs, copy } = takeover
  if (atMs > nowMs) return { kind: 'rest', untilMs: atMs }
  return write(
    withMove(group, { id: random.id(), toNodeId: copy.nodeId, cause: 'failover', phase: 'installing', copy }),
  )
}

function whileDrained(view: StoreView, group: VolumeGroup, context: ReconcileContext): VolumeStep {
  const { nowMs, random } = context
  if (copiedPart(group)[0].copyRequests.length > 0) return whileAtHome(view, group, context)
  // Only the user moves a folder, and the command has yet to read why that has failed.
  const shownUntilMs = foldersOf(group).length > 0 ? retryAtMs(group[0], 'move', RETRY_MS, nowMs) : 0
  if (shownUntilMs > nowMs) return { kind: 'rest', untilMs: shownUntilMs }
  const obstacle = sourceObstacle(view, group)
  const next = obstacle ? undefined : drainMove(view, group)
  if (!next) {
    const message = `it stays on its drained node: ${obstacle || noTargetText(view, group)}`
    return showing(group, 'move', message, nowMs) ?? { kind: 'rest', untilMs: nowMs + ROOM_POLL_MS }
  }
  const untilMs = retryAtMs(group[0], 'move', RETRY_MS, nowMs)
  if (untilMs > nowMs && !hasFailedForNode(view, group)) return { kind: 'rest', untilMs }
  const move = { id: random.id(), toNodeId: next.toNodeId, cause: 'drain', phase: 'copying' } as const
  return write([...withMove(next.volumes, move), ...siblingChecks(view, next.volumes)])
}

/**
 * Takes along what readers and jobs need with the group, to a node on which they can run. If that is impossible, the group leaves without
 * them, because they must not keep its writers from running.
 */
function drainMove(view: StoreView, group: VolumeGroup): Gathering | undefined {
  const { volumes: all, tasks } = movingGroup(view, group)
  const isFree = all.length > group.length && !sourceObstacle(view, all) && !unpinnedWriterObstacle(view, all)
  for (const volumes of isFree ? [all, group] : [group]) {
    let first: string | undefined
    for (const toNodeId of targetsOf(view, volumes, 'move')) {
      if (suitsAll(view, tasks, toNodeId)) return { volumes, toNodeId }
      first ??= toNodeId
    }
    if (first) return { volumes, toNodeId: first }
  }
  return undefined
}

function whileAtHome(view: StoreView, whole: VolumeGroup, { nowMs }: ReconcileContext): VolumeStep {
  const group = copiedPart(whole)
  // A folder keeps nothing of what a drain has said about it.
  const cleared = group.length < whole.length ? showing(foldersOf(whole) as VolumeGroup, 'copy', '', nowMs) : undefined
  if (cleared && view.get('node', whole[0].nodeId)?.spec.Availability !== 'drain') return cleared
  const [first] = group
  const { copies: wanted, everyMs, maxPauseMs } = settingsOf(view, group)
  const [requested] = group.flatMap(({ copyRequests }) => copyRequests)
  if (requested === undefined && wanted === 0) return showing(group, 'copy', '', nowMs) ?? REST
  const obstacle = sourceObstacle(view, group)
  if (requested !== undefined) {
    const reason = obstacle || receiverObstacle(view, requested)
    if (reason) return write(failedCopy(view, group, requested, reason, nowMs))
    return isUnreported(group) ? REST : { kind: 'copy', nodeId: requested }
  }
  if (obstacle) return showing(group, 'copy', `it cannot be copied: ${obstacle}`, nowMs) ?? REST
  if (isUnreported(group)) return REST
  const targets: string[] = []
  for (const nodeId of targetsOf(view, group, 'copy')) if (targets.push(nodeId) === wanted) break
  const dueMs = (nodeId: string): number => {
    const copy = wholeCopies(group).find((one) => one.nodeId === nodeId)
    const staleMs = copy ? endOfWait(parseTime(copy.takenAt), everyMs, nowMs) : 0
    return Math.max(staleMs, retryAtMs(first, 'copy', copyRetryMs(first.problem, everyMs, maxPauseMs), nowMs))
  }
  const [next] = targets.toSorted((a, b) => dueMs(a) - dueMs(b))
  const lack =
    targets.length < wanted
      ? `${targets.length} of ${wanted} copies are possible: no further node can take it with its tasks${refusalsText(view, group, targets)}`
      : ''
  // The error of a failed copy stays on the volume until a copy succeeds, so do not replace it with the text about too few target nodes.
  const shown =
    first.problem?.action === 'copy' && first.problem.nodeId && next ? undefined : showing(group, 'copy', lack, nowMs)
  if (shown) return shown
  if (next !== undefined && dueMs(next) <= nowMs) return { kind: 'copy', nodeId: next }
  return { kind: 'rest', untilMs: next === undefined ? nowMs + RETRY_MS : dueMs(next) }
}

/**
 * The delay before a failed copy is tried again. A copy that pauses the containers for longer than `maxPauseMs` fails and has interrupted
 * the service for nothing, so such retries back off. If the user changes that limit, the copy is tried again at once.
 */
function copyRetryMs(problem: VolumeProblem | undefined, everyMs: number, maxPauseMs: number): number {
  const { count = 0, maxPauseMs: limitMs } = problem?.overrun ?? {}
  if (count === 0) return Math.min(everyMs, 2 * RETRY_MS)
  return limitMs === maxPauseMs ? backoffMs(OVERRUN_RETRY_MS, count - 1) : 0
}

function renameLeft(view: StoreView, group: VolumeGroup, nowMs: number): VolumeStep {
  for (const volume of group) {
    for (const left of volume.leftBehind) {
      const { nodeId } = left
      const node = view.get('node', nodeId)
      // Do not rename the old volume while a task writes to it. If the node has a newer volume of this name with a claim, the task uses
      // that one, and the node renames only the volume whose stamp (id) is in `left`.
      const isWritten =
        !view.volumeAt(nodeId, volume.spec.Name)?.slots.length &&
        tasksMounting(view, nodeId, [volume.spec.Name], 'writing').length > 0
      if (node?.status.state !== 'ready' || isWritten) continue
      const untilMs = retryAtMs(volume, 'rename', RETRY_MS, nowMs)
      return untilMs > nowMs ? { kind: 'rest', untilMs } : { kind: 'rename', nodeId, volume, left }
    }
  }
  return REST
}

function withoutRemovedNodes(view: StoreView, volume: Volume, { random }: ReconcileContext): Transaction {
  const exists = ({ nodeId }: { readonly nodeId: string }): boolean => view.get('node', nodeId) !== undefined
  const copies = volume.copies.filter(exists)
  const leftBehind = volume.leftBehind.filter(exists)
  const hasNoData =
    (!exists(volume) && volume.awaits !== 'node') ||
    // A missing volume with a claim keeps its record while a node has not reported since a restore, because that node may have a copy.
    (volume.presence === 'missing' && (volume.slots.length === 0 || unheardNodes(view).length === 0)) ||
    (isFolder(volume.spec.Name) &&
      volume.slots.length === 0 &&
      !volume.leftBy?.length &&
      !volume.passedOverFor &&
      !isBackedUpFolder(view, volume))
  const isClaimed =
    usersOf(view, volume).length > 0 || isImported(volume) || isRestoring(volume) || awaitsService(view, volume)
  if (hasNoData && copies.length + leftBehind.length === 0 && !isClaimed)
    return [removed(volume), ...uncovered(view, volume, random)]
  const isSame = copies.length === volume.copies.length && leftBehind.length === volume.leftBehind.length
  return isSame ? [] : [updated(volume, { copies, leftBehind })]
}

/**
 * Whether the volume has data that only removed services claim. Its record then stays even if its node was removed, because such a service
 * may be deployed again, and only its labels at that time say whether it needs the data. The same holds for any claim on a folder.
 */
function awaitsService(view: StoreView, volume: Volume): boolean {
  const { slots, presence, storage, spec } = volume
  if (slots.length === 0) return false
  if (isFolder(spec.Name)) return hadContents(volume)
  return presence === 'present' && storage !== 'shared' && !slots.some(({ service }) => view.byName('service', service))
}

export function failedCopy(
  view: StoreView,
  group: VolumeGroup,
  nodeId: string,
  reason: string,
  nowMs: number,
  cause: Pick<VolumeProblem, 'isOfSource' | 'overrun'> = {},
): Transaction {
  const message = `the copy to node ${nodeName(view, nodeId)} has failed: ${reason}`
  const problem: VolumeProblem = { action: 'copy', nodeId, ...cause, message, at: formatTime(nowMs) }
  return group.map((volume) =>
    updated(volume, { problem, copyRequests: volume.copyRequests.filter((id) => id !== nodeId) }),
  )
}

/**
 * The step that stores `message` as the volumes' problem, to tell users why `action` cannot be attempted. An empty `message` clears such a
 * problem. undefined if the records need no change.
 */
function showing(
  group: VolumeGroup,
  action: VolumeProblem['action'],
  message: string,
  nowMs: number,
): VolumeStep | undefined {
  // The reasons of the nodes change with their load, but the problem is as old as before.
  const standing = group.find((volume) => volume.problem?.action === action && !volume.problem.nodeId)?.problem
  const problem = message ? { action, nodeId: '', message, at: standing?.at ?? formatTime(nowMs) } : undefined
  const differs = ({ problem: shown }: Volume): boolean => {
    if (!shown?.nodeId) return (shown?.message ?? '') !== message
    // Do not overwrite a recent failure of another action: the next attempt is timed from it, and a command may be waiting for its text.
    return message !== '' && (shown.action === action || endOfWait(parseTime(shown.at), RETRY_MS, nowMs) <= nowMs)
  }
  const changes = group.filter(differs).map((volume) => updated(volume, { problem }))
  return changes.length > 0 ? write(changes) : undefined
}

/** Whether the last move has failed because its target is out, or because a node was silent. The replica may be stopped already. */
function hasFailedForNode(view: StoreView, group: VolumeGroup): boolean {
  const { nodeId, at } = group[0].problem!
  // The copy itself may have filled the disk, and would fill the next one.
  if (view.get('node', nodeId)?.description.DiskPressure?.length) return false
  const hasReturned = (id: string): boolean => (view.get('node', id)?.readySince ?? '') > at
  return [nodeId, group[0].nodeId].some(hasReturned) || targetObstacle(view, group, nodeId) !== ''
}

/** When `action` may be tried again after a failure. The delay applies to every target, because the source node may have been the cause. */
function retryAtMs({ problem }: Volume, action: VolumeProblem['action'], delayMs: number, nowMs: number): number {
  return problem?.action === action && problem.nodeId !== '' ? endOfWait(parseTime(problem.at), delayMs, nowMs) : 0
}

function isUnreported(group: VolumeGroup): boolean {
  return group.some(({ presence, spec }) => presence === 'expected' && !isFolder(spec.Name))
}

/** The volume waits until the orchestrator has stopped the tasks. */
function ask(transaction: Transaction): VolumeStep {
  return transaction.length > 0 ? write(transaction) : REST
}

function write(transaction: Transaction): VolumeStep {
  return { kind: 'write', transaction }
}
