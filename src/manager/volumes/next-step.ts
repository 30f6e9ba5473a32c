// Decides the next step for a group of volumes from the store alone, so that a new leader continues where the last one has stopped.

import type { Volume } from '../../api/objects.ts'
import type { LeftVolume, VolumeCopy, VolumeMove, VolumeProblem } from '../../api/volumes/record.ts'
import { formatTime, parseTime } from '../../lib/clock.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import { endOfWait } from '../loop/waits.ts'
import { isDown, isLive } from '../orchestrator/slots.ts'
import type { StoreView, Transaction } from '../store/types.ts'
import { removed, updated } from './binding.ts'
import { abandonMove, isFromCopy, replaceTask, withMove } from './moves.ts'
import { isOfGlobalService, moveObstacle, nodeObstacle, sourceObstacle, targetObstacle, targetsOf } from './targets.ts'
import { nodeName } from './volume-texts.ts'
import { namesOf, settingsOf, tasksMounting, usersOf, type VolumeGroup } from './volume-users.ts'

export type VolumeStep =
  /** Nothing is to do until `untilMs`, or until something changes. */
  | { readonly kind: 'rest'; readonly untilMs?: number }
  | { readonly kind: 'write'; readonly transaction: Transaction }
  | VolumeJob

/** A step that needs nodes. `nodeId` is the node on which it writes. */
export type VolumeJob = { readonly nodeId: string } & (
  | { readonly kind: 'copy' }
  /** does the work of the move's phase */
  | { readonly kind: 'move'; readonly move: VolumeMove }
  | { readonly kind: 'rename'; readonly volume: Volume; readonly left: LeftVolume }
)

const REST: VolumeStep = { kind: 'rest' }
const RETRY_MS = 30_000

export function nextVolumeStep(view: StoreView, group: VolumeGroup, context: ReconcileContext): VolumeStep {
  const [{ move, nodeId }] = group
  if (move) return whileMoving(view, group, move, context)
  const tidied = group.flatMap((volume) => withoutRemovedNodes(view, volume))
  if (tidied.length > 0) return write(tidied)
  const node = view.get('node', nodeId)
  const renaming = renameLeft(view, group, context.nowMs)
  if (renaming.kind !== 'rest') return renaming
  const isDrained = node?.spec.Availability === 'drain' && usersOf(view, group[0]).length > 0
  const decide = isDown(node) ? whileLost : isDrained ? whileDrained : whileAtHome
  const step = decide(view, group, context)
  return step.kind === 'rest' && (renaming.untilMs ?? Infinity) < (step.untilMs ?? Infinity) ? renaming : step
}

function whileMoving(view: StoreView, group: VolumeGroup, move: VolumeMove, context: ReconcileContext): VolumeStep {
  const [{ nodeId }] = group
  const reason = reasonToAbandon(view, group, move)
  if (reason) return write(abandonMove(view, group, move, reason, context.nowMs))
  if (isDown(view.get('node', move.toNodeId)) || (move.phase === 'copying' && isUnreported(group))) return REST
  if (move.phase !== 'copying' && !isDown(view.get('node', nodeId))) {
    const tasks = tasksMounting(view, nodeId, namesOf(group)).filter(
      (task) => !isLive(task) || !isOfGlobalService(view, task),
    )
    const live = tasks.find((task) => isLive(task) && view.get('service', task.serviceId))
    if (live) return write(replaceTask(view, group, live, context))
    if (tasks.length > 0) return REST
  }
  return { kind: 'move', nodeId: move.toNodeId, move }
}

/** Empty if the move goes on. */
function reasonToAbandon(view: StoreView, group: VolumeGroup, move: VolumeMove): string {
  const { toNodeId, cause, phase } = move
  const source = view.get('node', group[0].nodeId)
  const target = view.get('node', toNodeId)
  if (cause === 'failover' && !isDown(source) && group.every(({ presence }) => presence !== 'missing'))
    return 'the node with the volume has returned'
  if (cause === 'drain' && phase === 'copying' && source?.spec.Availability !== 'drain')
    return 'its node is no longer drained'
  if (phase !== 'installing') return moveObstacle(view, group, toNodeId)
  if (namesOf(group).some((name) => view.volumeAt(toNodeId, name)?.slots.length))
    return targetObstacle(view, group, toNodeId)
  // The only copy is worth waiting for.
  const isLastHope = isFromCopy(move) && target !== undefined && !newestUsableCopy(view, group)
  return isDown(target) && !isLastHope ? nodeObstacle(target) : ''
}

function whileLost(view: StoreView, group: VolumeGroup, { nowMs, random }: ReconcileContext): VolumeStep {
  const node = view.get('node', group[0].nodeId)
  if (group[0].copyRequests.length > 0)
    return write(failedCopy(view, group, group[0].copyRequests[0]!, sourceObstacle(view, group), nowMs))
  const { copies, waitMs } = settingsOf(view, group)
  if (copies === 0 || waitMs === Infinity) return REST
  const dueMs = node ? endOfWait(parseTime(node.downSince || node.meta.updatedAt), waitMs, nowMs) : nowMs
  if (dueMs > nowMs) return { kind: 'rest', untilMs: dueMs }
  const copy = newestUsableCopy(view, group)
  // Resources that become free cause no event here.
  if (!copy || view.get('node', copy.nodeId)?.status.state !== 'ready')
    return { kind: 'rest', untilMs: nowMs + RETRY_MS }
  return write(
    withMove(group, { id: random.id(), toNodeId: copy.nodeId, cause: 'failover', phase: 'installing', copy }),
  )
}

function whileDrained(view: StoreView, group: VolumeGroup, context: ReconcileContext): VolumeStep {
  const { nowMs, random } = context
  if (group[0].copyRequests.length > 0) return whileAtHome(view, group, context)
  const obstacle = sourceObstacle(view, group)
  const toNodeId = obstacle ? undefined : targetsOf(view, group).next().value
  if (toNodeId === undefined) {
    const message = `it stays on its drained node: ${obstacle || 'no other node can take it with its tasks'}`
    return showing(group, 'move', message, nowMs) ?? { kind: 'rest', untilMs: nowMs + RETRY_MS }
  }
  const untilMs = retryAtMs(group[0], 'move', RETRY_MS, nowMs)
  if (untilMs > nowMs) return { kind: 'rest', untilMs }
  return write(withMove(group, { id: random.id(), toNodeId, cause: 'drain', phase: 'copying' }))
}

function whileAtHome(view: StoreView, group: VolumeGroup, { nowMs }: ReconcileContext): VolumeStep {
  const [first] = group
  const { copies: wanted, everyMs } = settingsOf(view, group)
  const [requested] = group.flatMap(({ copyRequests }) => copyRequests)
  if (requested === undefined && wanted === 0) return showing(group, 'copy', '', nowMs) ?? REST
  const obstacle = sourceObstacle(view, group)
  if (requested !== undefined) {
    const reason = obstacle || nodeObstacle(view.get('node', requested))
    if (reason) return write(failedCopy(view, group, requested, reason, nowMs))
    return isUnreported(group) ? REST : { kind: 'copy', nodeId: requested }
  }
  if (obstacle) return showing(group, 'copy', `it cannot be copied: ${obstacle}`, nowMs) ?? REST
  if (isUnreported(group)) return REST
  const targets: string[] = []
  for (const nodeId of targetsOf(view, group)) if (targets.push(nodeId) === wanted) break
  const dueMs = (nodeId: string): number => {
    const copy = wholeCopies(group).find((one) => one.nodeId === nodeId)
    const staleMs = copy ? endOfWait(parseTime(copy.takenAt), everyMs, nowMs) : 0
    return Math.max(staleMs, retryAtMs(first, 'copy', Math.min(everyMs, 2 * RETRY_MS), nowMs))
  }
  const [next] = targets.toSorted((a, b) => dueMs(a) - dueMs(b))
  const lack =
    targets.length < wanted
      ? `${targets.length} of ${wanted} copies are possible: no further node can take it with its tasks`
      : ''
  // A failure stays visible until a copy succeeds.
  const shown =
    first.problem?.action === 'copy' && first.problem.nodeId && next ? undefined : showing(group, 'copy', lack, nowMs)
  if (shown) return shown
  if (next !== undefined && dueMs(next) <= nowMs) return { kind: 'copy', nodeId: next }
  return { kind: 'rest', untilMs: next === undefined ? nowMs + RETRY_MS : dueMs(next) }
}

function renameLeft(view: StoreView, group: VolumeGroup, nowMs: number): VolumeStep {
  for (const volume of group) {
    for (const left of volume.leftBehind) {
      const { nodeId } = left
      const node = view.get('node', nodeId)
      if (node?.status.state !== 'ready' || tasksMounting(view, nodeId, [volume.spec.Name], 'writing').length > 0)
        continue
      const untilMs = retryAtMs(volume, 'rename', RETRY_MS, nowMs)
      return untilMs > nowMs ? { kind: 'rest', untilMs } : { kind: 'rename', nodeId, volume, left }
    }
  }
  return REST
}

function withoutRemovedNodes(view: StoreView, volume: Volume): Transaction {
  const exists = ({ nodeId }: { readonly nodeId: string }): boolean => view.get('node', nodeId) !== undefined
  const copies = volume.copies.filter(exists)
  const leftBehind = volume.leftBehind.filter(exists)
  const hasNoData =
    !exists(volume) || volume.presence === 'missing' || (volume.spec.Name.startsWith('/') && volume.slots.length === 0)
  if (hasNoData && copies.length + leftBehind.length === 0 && usersOf(view, volume).length === 0)
    return [removed(volume)]
  const isSame = copies.length === volume.copies.length && leftBehind.length === volume.leftBehind.length
  return isSame ? [] : [updated(volume, { copies, leftBehind })]
}

/** The copies that contain all volumes of the group from one moment, the newest first. */
export function wholeCopies(group: VolumeGroup): readonly VolumeCopy[] {
  return group[0].copies
    .filter(({ generation }) => group.every(({ copies }) => copies.some((copy) => copy.generation === generation)))
    .sort((a, b) => b.generation - a.generation)
}

function newestUsableCopy(view: StoreView, group: VolumeGroup): VolumeCopy | undefined {
  return wholeCopies(group).find(({ nodeId }) => !targetObstacle(view, group, nodeId))
}

export function failedCopy(
  view: StoreView,
  group: VolumeGroup,
  nodeId: string,
  reason: string,
  nowMs: number,
  isOfSource = false,
): Transaction {
  const message = `the copy to node ${nodeName(view, nodeId)} has failed: ${reason}`
  const problem: VolumeProblem = { action: 'copy', nodeId, isOfSource, message, at: formatTime(nowMs) }
  return group.map((volume) =>
    updated(volume, { problem, copyRequests: volume.copyRequests.filter((id) => id !== nodeId) }),
  )
}

/** Sets the problem that no attempt is possible, or clears such a problem if `message` is empty. undefined if nothing changes. */
function showing(
  group: VolumeGroup,
  action: VolumeProblem['action'],
  message: string,
  nowMs: number,
): VolumeStep | undefined {
  const problem = message ? { action, nodeId: '', message, at: formatTime(nowMs) } : undefined
  const differs = ({ problem: shown }: Volume): boolean => {
    if (!shown?.nodeId) return (shown?.message ?? '') !== message
    // A recent failure stays, because its time delays the next attempt and a command may be waiting for its text.
    return message !== '' && (shown.action === action || endOfWait(parseTime(shown.at), RETRY_MS, nowMs) <= nowMs)
  }
  const changes = group.filter(differs).map((volume) => updated(volume, { problem }))
  return changes.length > 0 ? write(changes) : undefined
}

/** The cause of a failure may lie with the source, so the delay holds for every target. */
function retryAtMs({ problem }: Volume, action: VolumeProblem['action'], delayMs: number, nowMs: number): number {
  return problem?.action === action && problem.nodeId !== '' ? endOfWait(parseTime(problem.at), delayMs, nowMs) : 0
}

function isUnreported(group: VolumeGroup): boolean {
  return group.some(({ presence }) => presence === 'expected')
}

function write(transaction: Transaction): VolumeStep {
  return { kind: 'write', transaction }
}
