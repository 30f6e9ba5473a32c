// Decides whether a slot without a running task is late. Updates, drains and deployments leave slots empty for a while.

import { hookTimeMs } from '../../api/hooks/task-hooks.ts'
import type { Service, Task, Volume } from '../../api/objects.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import { isVolumeWait } from '../../api/volumes/json.ts'
import { parseTime } from '../../lib/clock.ts'
import { slotName } from '../control/why-history.ts'
import { awaitsNode } from '../control/why-placement.ts'
import { restText, taskObstacles } from '../control/why-task.ts'
import { stopGraceMs } from '../orchestrator/service-settings.ts'
import { hasEnded, isLive, mayRun } from '../orchestrator/slots.ts'
import type { StoreView } from '../store/types.ts'
import { failureText } from './failure-text.ts'

export interface LateSlot {
  readonly since: string
  readonly cause: () => string
}

/** for a task that no node takes */
export const STALLED_PATIENCE_MS = 30_000
/** for a task on its way: its image is pulled, its health check has not passed yet, its dependencies start */
export const STARTING_PATIENCE_MS = 5 * 60_000

/** @param task the newest of its slot */
export function lateSlot(view: StoreView, service: Service, task: Task, nowMs: number): LateSlot | undefined {
  if (!isLive(task)) return { since: task.meta.updatedAt, cause: () => restingText(view, task) }
  const before = view.get('task', task.origin?.predecessorId ?? '')
  const first = firstAttempt(view, task)
  // The restart delay after a success is the pause that the user has asked for.
  const since = (before?.status.state === 'complete' && task.startAfter) || first.meta.createdAt
  // A task that has waited long for its node or its volume still needs time to start.
  const placedAt = task.failures ? since : (task.placement?.at ?? since)
  const waitedMs = nowMs - Math.max(parseTime(since), parseTime(placedAt))
  if (waitedMs < STALLED_PATIENCE_MS || waitedMs < patienceMs(view, service, task, before)) return undefined
  return {
    since,
    cause: () => (isUnallocated(service, task) && service.problem?.message) || waitingText(view, task, before),
  }
}

/** Attempts that fail at their start do not renew the patience. */
function firstAttempt(view: StoreView, task: Task): Task {
  const before = task.failures ? view.get('task', task.origin?.predecessorId ?? '') : undefined
  return before?.failures ? firstAttempt(view, before) : task
}

function patienceMs(view: StoreView, service: Service, task: Task, before: Task | undefined): number {
  const { StartPeriod = 0 } = task.spec.ContainerSpec?.Healthcheck ?? {}
  const startingMs = STARTING_PATIENCE_MS + StartPeriod / 1e6 + hookTimeMs(task.serviceLabels) + stopGraceMs(task.spec)
  if (isUnallocated(service, task)) return STALLED_PATIENCE_MS
  if (!awaitsNode(task) || task.status.error === '') return startingMs
  if (isVolumeWait(task.status.error) && view.volumesOfService(task.serviceName).some(isOnItsWay))
    return Number.POSITIVE_INFINITY
  // The predecessor may hold the port or the memory that the task needs.
  const isHeldUp = before !== undefined && mayRun(before) && view.get('node', before.nodeId)?.status.state === 'ready'
  return isHeldUp || task.status.error.startsWith('waiting for service ') ? startingMs : STALLED_PATIENCE_MS
}

function isUnallocated({ problem }: Service, { status }: Task): boolean {
  return status.state === 'new' && problem !== undefined
}

/** A move takes as long as its data needs, and a failed one is a problem of the volume. */
function isOnItsWay({ move, problem }: Volume): boolean {
  return move !== undefined && problem === undefined
}

function restingText(view: StoreView, task: Task): string {
  return `${slotName(view, task)} is not restarted, because ${restText(task)}: ${failureText(task)}`
}

function waitingText(view: StoreView, task: Task, before: Task | undefined): string {
  const failed = hasEnded(task) ? task : task.failures && before
  if (failed && !awaitsNode(task)) return `${slotName(view, task)} has failed: ${failureText(failed)}`
  const [obstacle = task.status.state] = taskObstacles(view, task)
  return withCause(task.status.error, task.status.cause, 'without-output') || `${slotName(view, task)}: ${obstacle}`
}
