// Decides whether a slot without a running task is late. Updates, drains and deployments leave slots empty for a while.

import { wasDown } from '../../api/convergence/failure-series.ts'
import { taskWait } from '../../api/convergence/slot-condition.ts'
import { followsExit0 } from '../../api/convergence/slot-task.ts'
import { hookTimeMs } from '../../api/hooks/task-hooks.ts'
import type { Service, Task, Volume } from '../../api/objects.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import { replacesError, waitLine } from '../../api/observe/task-wait.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { isStopOverdue, overdueStopText } from '../diagnosis/overdue-stop.ts'
import { startWait } from '../diagnosis/start-wait.ts'
import { slotName } from '../diagnosis/why-history.ts'
import { roomHolders } from '../diagnosis/why-placement.ts'
import { noRestartText, taskObstacles } from '../diagnosis/why-task.ts'
import { isFromTheFuture } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { nodeSuitsTask } from '../tasks/constraint.ts'
import { neededFolders } from '../tasks/folder-ties.ts'
import { shouldRestart } from '../tasks/restart-policy.ts'
import { stopGraceMs } from '../tasks/service-settings.ts'
import { awaitsNode, hasEnded, isLive, mayRun } from '../tasks/slots.ts'
import { type EvaluatedSlot, failureText } from './slot-conditions.ts'

export interface LateSlot {
  readonly since: string
  readonly cause: () => string
  /** the task whose own wait is the cause */
  readonly waiting?: Task
}

/** A slot counts as late after its task has waited this long for a node, a volume or an address. */
export const STALLED_TIMEOUT_MS = 30_000
/** A slot counts as late after its task has been starting for this long, waiting for its image, health check or dependencies. */
export const STARTING_TIMEOUT_MS = 5 * 60_000

/** @param isStillListed the service was already short of replicas at the last check, so a new attempt does not restart the timeout */
export function lateSlot(
  view: StoreView,
  service: Service,
  slot: EvaluatedSlot,
  nowMs: number,
  isStillListed = false,
): LateSlot | undefined {
  const { task } = slot
  if (!isLive(task)) return { since: task.meta.updatedAt, cause: () => notRestartedText(view, task) }
  const stuck = slot.tasks.find((one) => mayHoldUp(one, task) && isStopOverdue(view, one, nowMs))
  if (stuck) return { since: stuck.meta.updatedAt, cause: () => overdueStopText(view, stuck) }
  const before = predecessorOf(view, task)
  const cause = () =>
    (isUnallocated(service, task) && service.problem?.message) || waitingText(view, task, before, nowMs)
  const first = firstAttempt(view, task)
  const isUnready = task.status.state === 'running'
  // If the previous task completed successfully, the wait begins only after the restart delay, which the user has asked for.
  const since = isUnready
    ? task.meta.updatedAt
    : (followsExit0(task) && task.startAfter) || (first.turnAt ?? first.meta.createdAt)
  if (isStillListed || isStranded(view, task) || hadGivenUp(service, slot, predecessorOf(view, first)))
    return { since, cause, waiting: task }
  // Count from the task's placement, because a task that has waited long for its node or its volume still needs time to start.
  const placedAt = task.failures ? since : ((first.placement ?? task.placement)?.at ?? since)
  const isMisdated = isFromTheFuture(parseTime(first.meta.createdAt), nowMs)
  const waitedMs = isMisdated ? Infinity : nowMs - Math.max(parseTime(since), parseTime(placedAt))
  if (waitedMs < STALLED_TIMEOUT_MS || waitedMs < timeoutMs(view, service, task, nowMs)) return undefined
  return { since, cause, waiting: task }
}

/** No timeout helps a replica whose folder is on a node that it may not use. A node that is only down may be rebooting. */
function isStranded(view: StoreView, task: Task): boolean {
  if (task.nodeId !== '' || task.status.wait?.For !== 'volume') return false
  const service = view.get('service', task.serviceId)
  return (service ? neededFolders(view, service, task.slot) : []).some(({ record }) => {
    const home = view.get('node', record.nodeId)
    return (
      !record.move && !record.restore && (!home || home.spec.Availability === 'drain' || !nodeSuitsTask(home, task))
    )
  })
}

/** A successor that has got as far as its own start no longer waits for the old task. */
function mayHoldUp(old: Task, task: Task): boolean {
  return old.id === task.id || !task.status.container?.PID
}

function predecessorOf(view: StoreView, task: Task): Task | undefined {
  return view.get('task', task.origin?.predecessorId ?? '')
}

/** The first of the slot's consecutive tasks that never served. The timeout counts from this task, so that retries do not restart it. */
function firstAttempt(view: StoreView, task: Task): Task {
  const before = predecessorOf(view, task)
  return before && ((task.failures && before.failures) || wasDown(before)) ? firstAttempt(view, before) : task
}

/** Whether the slot had used up its restarts. It then counts as late until a task serves, even during a new attempt. */
function hadGivenUp(service: Service, { tasks }: EvaluatedSlot, before: Task | undefined): boolean {
  if (before?.status.state !== 'failed' && before?.status.state !== 'rejected') return false
  const isRestarted = tasks.some(({ origin }) => origin?.kind === 'restart' && origin.predecessorId === before.id)
  return !isRestarted && !shouldRestart(service, before, tasks)
}

function timeoutMs(view: StoreView, service: Service, task: Task, nowMs: number): number {
  const { StartPeriod = 0 } = task.spec.ContainerSpec?.Healthcheck ?? {}
  const before = predecessorOf(view, task)
  const graceMs = Math.max(stopGraceMs(task.spec), before?.stopGraceMs ?? 0)
  const startingMs = STARTING_TIMEOUT_MS + StartPeriod / 1e6 + hookTimeMs(task.serviceLabels) + graceMs
  if (isUnallocated(service, task) || task.status.wait?.For === 'disk') return STALLED_TIMEOUT_MS
  const wait = taskWait(task, nowMs)?.For
  if (wait === 'readiness') return parseTime(task.meta.createdAt) + StartPeriod / 1e6 - parseTime(task.meta.updatedAt)
  if (wait !== 'node' && wait !== 'volume' && wait !== 'volume-move') return startingMs
  if (wait === 'volume-move' || (wait === 'volume' && view.volumesOfService(task.serviceName).some(isMoving)))
    return Number.POSITIVE_INFINITY
  // Allow the longer timeout while the predecessor still runs, because it may hold the port or the memory that the task needs.
  const isHeldUp = before !== undefined && mayRun(before) && view.get('node', before.nodeId)?.status.state === 'ready'
  return isHeldUp ? startingMs : STALLED_TIMEOUT_MS
}

function isUnallocated({ problem }: Service, { status }: Task): boolean {
  return status.state === 'new' && problem !== undefined
}

/** Whether the volume is being moved or restored without a problem. Its task is then never late, because a move may take any time. */
function isMoving({ move, restore, problem }: Volume): boolean {
  return Boolean(move ?? restore?.toNodeId) && problem === undefined
}

function notRestartedText(view: StoreView, task: Task): string {
  return `${slotName(view, task)} is not restarted, because ${noRestartText(task)}: ${failureText(task)}`
}

function waitingText(view: StoreView, task: Task, before: Task | undefined, nowMs: number): string {
  if (task.status.isNotReady)
    return withCause(`${slotName(view, task)} runs, but is not ready`, task.status.cause, 'without-output')
  const failed = hasEnded(task) ? task : task.failures && before
  const wait = startWait(view, task, nowMs)
  const isHeld = wait !== undefined && ('TaskID' in wait || wait.For === 'disk')
  if (failed && !awaitsNode(task) && !isHeld) return `${slotName(view, task)} has failed: ${failureText(failed)}`
  const [obstacle = task.status.state, ...details] = taskObstacles(view, task, nowMs)
  const text =
    (!replacesError(wait) && withCause(task.status.error, task.status.cause, 'without-output')) ||
    (wait
      ? [`${slotName(view, task)} is ${waitLine(wait)}`, ...details].join('; ')
      : `${slotName(view, task)}: ${obstacle}`)
  return [text, ...roomHolders(view, task)].join('; ')
}
