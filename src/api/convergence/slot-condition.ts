// Derives the condition of a slot from its tasks. Updates, releases, waiting commands, `why`, `status`, notifications, metrics and the web
// UI all use this diagnosis. A slot is the place of one replica; in a global service, each node is a slot.

import { parseTime } from '../../lib/time/clock.ts'
import { lacksCommand } from '../observe/task-cause.ts'
import type { TaskWait } from '../observe/task-wait.ts'
import { FAILURES_IN_A_LOOP, type FailureSeries, failureSeries, RECOVERY_MS, recoveryMs } from './failure-series.ts'
import { schedulerWait, wasNeverHealthy } from './message-facts.ts'
import { hasExited, isWanted, oldestFirst, placedStartMs, type SlotTask, serves, startMs } from './slot-task.ts'

export type SlotWait = TaskWait | { readonly For: 'readiness' }

export type SlotCondition<T extends SlotTask> = SlotFacts<T> &
  (
    | {
        readonly kind: 'serving'
        /** Wall time at which the task has run long enough to count as stable after its predecessors' failures; 0 if it need not wait. */
        readonly provenAtMs: number
      }
    | { readonly kind: 'starting' }
    | { readonly kind: 'waiting'; readonly wait: SlotWait }
    /** A crash loop. The condition persists while a task runs briefly, so that it does not flap. */
    | {
        readonly kind: 'failing'
        readonly series: FailureSeries<T>
        /** Wall time at which the crash loop ends if `task` keeps running; undefined if that task is not serving. */
        readonly recoversAtMs: number | undefined
      }
    /** The last task has failed, and the restart policy allows no other. */
    | { readonly kind: 'given-up'; readonly ended: T }
    /** The last task has exited with 0, and none follows it. */
    | { readonly kind: 'complete' }
  )

export interface SlotFacts<T extends SlotTask> {
  /** the newest task that was not told to stop, or else the newest of all */
  readonly task: T
  /** The task that clients reach. During an update or a drain, it may be older than `task`. */
  readonly serving: T | undefined
  /** the newest task that has ended without being stopped, since the service was last started */
  readonly ended: T | undefined
}

export interface SlotObservation<T extends SlotTask> {
  /** wall time of the managers */
  readonly nowMs: number
  readonly isNodeDown: (nodeId: string) => boolean
  /** further tasks of the slot, which count only for its series of failures */
  readonly history?: readonly T[] | undefined
}

const MISDATED_MS = 600_000
const MISSING_COMMAND_HINT = 'Its health check calls a program that the image lacks: install it, or change the check.'
const START_PERIOD_HINT =
  'Its health check did not pass in time. If the program only starts slowly, raise start_period (--health-start-period), or --first-start of `up`.'

/** Derives the condition of one slot from its tasks, which may be in any order. `tasks` must not be empty. */
export function slotCondition<T extends SlotTask>(
  tasks: readonly T[],
  observation: SlotObservation<T>,
): SlotCondition<T> {
  const sorted = tasks.toSorted(oldestFirst)
  const task = sorted.findLast(isWanted) ?? sorted.at(-1)!
  const serving = sorted.findLast((one) => serves(one) && !observation.isNodeDown(one.nodeId))
  const stoppedAt = sorted.findLastIndex((one) => one.isStoppedWithService && one !== task)
  const ended = sorted.findLast((one, at) => hasExited(one) && (at > stoppedAt || one === task))
  const facts = { task, serving, ended }
  // The managers shut down a failed or completed task and create its successor in one transaction. So if there is no successor, none will
  // come.
  if (!isWanted(task) && ended === task)
    return ended.status.state === 'complete' ? { ...facts, kind: 'complete' } : { ...facts, kind: 'given-up', ended }
  if (task.desiredState === 'complete' && task.status.state === 'complete') return { ...facts, kind: 'complete' }

  // A task with a creation time in the future (from a wrong clock) would otherwise not count as stable until that time.
  if (serving === task && parseTime(task.meta.createdAt) > observation.nowMs + MISDATED_MS)
    return { ...facts, kind: 'serving', provenAtMs: 0 }

  const all = observation.history ? [...observation.history, ...sorted].sort(oldestFirst) : sorted
  // If `task` is serving, newer tasks of the slot that have failed do not count as failures of the slot.
  const others = serving === task ? all.slice(0, all.indexOf(task)) : all.filter((one) => one !== task)
  const series = failureSeries([...others, task], observation.nowMs)
  if (series && series.times >= FAILURES_IN_A_LOOP) {
    const recoversAtMs = serving === task ? recoveryTimeMs(series, task, observation.nowMs) : undefined
    if (recoversAtMs === undefined || recoversAtMs > observation.nowMs)
      return { ...facts, kind: 'failing', series, recoversAtMs }
  }
  if (serving) return { ...facts, kind: 'serving', provenAtMs: serving === task ? proofTimeMs(series, task) : 0 }
  const wait = taskWait(task, observation.nowMs)
  return wait ? { ...facts, kind: 'waiting', wait } : { ...facts, kind: 'starting' }
}

/** What the task is waiting for, apart from its normal start-up; undefined if nothing. */
export function taskWait(task: SlotTask, nowMs: number): SlotWait | undefined {
  const { status } = task
  if (!isWanted(task)) return undefined
  if (status.state === 'new' && status.error !== '') return { For: 'address' }
  if (status.state === 'pending' && status.error !== '') return schedulerWait(status)
  if (status.state === 'running' && status.isNotReady) return { For: 'readiness' }
  return task.desiredState === 'ready' && task.startAfter !== '' && startMs(task) > nowMs
    ? { For: 'restart-delay' }
    : undefined
}

/** Advice in whole sentences that follows from how the task has failed; undefined if there is none. */
export function failureHint(ended: SlotTask | undefined): string | undefined {
  if (lacksCommand(ended?.status.cause?.HealthCheck)) return MISSING_COMMAND_HINT
  return ended && wasNeverHealthy(ended.status) ? START_PERIOD_HINT : undefined
}

function recoveryTimeMs(series: FailureSeries<SlotTask>, task: SlotTask, nowMs: number): number {
  const atMs = startMs(task) + recoveryMs(series, task)
  // The restart supervisor resets its failure count only after a minute in the state `running`. Until then, the crash loop is not over.
  const isCounted = series.how !== 'rejected' && (task.failures ?? 0) >= FAILURES_IN_A_LOOP
  return isCounted ? Math.max(atMs, nowMs + 1) : atMs
}

/**
 * The wall time from which the task counts as stable after earlier failures; 0 if it does so at once. It need not wait if the failed tasks
 * were rejected or long-lived, or if they had another spec and were too few for a crash loop.
 */
function proofTimeMs(series: FailureSeries<SlotTask> | undefined, task: SlotTask): number {
  if (!series || series.how === 'rejected' || series.longestLifeMs >= RECOVERY_MS) return 0
  // The failed tasks were deleted (--task-history-limit), so their lifetimes are unknown.
  if (!series.last) return placedStartMs(task) + RECOVERY_MS
  if (series.timesWithSpec === 0 && series.times < FAILURES_IN_A_LOOP) return 0
  return placedStartMs(task) + Math.min(2 * series.longestLifeMs, RECOVERY_MS)
}
