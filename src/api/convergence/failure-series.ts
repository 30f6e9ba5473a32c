// Counts the consecutive failures of a slot's tasks. Only a successful task or a stop of the service resets the count; updates, drains and
// lost nodes do not.

import { parseTime } from '../../lib/time/clock.ts'
import { specsEqual } from '../specs/spec-equality.ts'
import { exitMeaning, exitsOnPurpose } from './exit-meaning.ts'
import { followsLostNode, isMisplaced, wasNeverHealthy } from './message-facts.ts'
import { hasExited, type SlotTask, startMs } from './slot-task.ts'

export interface FailureSeries<T extends SlotTask> {
  readonly times: number
  /** how many of the failed tasks had the same spec as the slot's current task */
  readonly timesWithSpec: number
  /** the last failed task; undefined if the history of tasks no longer has it */
  readonly last: T | undefined
  /** when the first of the failures happened that the task history still shows (RFC 3339) */
  readonly since: string
  readonly longestLifeMs: number
  /** How the tasks failed. `rejected`: no container has run. `exit-0`: each container has exited with 0. `error`: anything else. */
  readonly how: 'rejected' | 'exit-0' | 'error'
}

/** This many failures in a row are a crash loop. */
export const FAILURES_IN_A_LOOP = 3
/** A task that fails after running longer than this begins a new series. */
export const SHORT_LIFE_MS = 10 * 60_000
/** After a series of quick failures, a slot counts as recovered once its task has run for this long. */
export const RECOVERY_MS = 60_000
/** A task that ends sooner has failed at its start. This is the default monitor period. */
const STARTED_MS = 5_000

/**
 * Returns the slot's current series of consecutive failures; undefined if the slot has not failed since its last good task.
 * @param tasks the tasks of one slot, the oldest first; the last one is the current task
 */
export function failureSeries<T extends SlotTask>(tasks: readonly T[], nowMs: number): FailureSeries<T> | undefined {
  let series = forgottenSeries(tasks[0]!)
  for (const [at, task] of tasks.entries()) {
    const next = tasks[at + 1]
    // The task history can have a gap: it keeps the tasks of a silent node, and deletes newer ones instead.
    if (at > 0 && task.origin?.predecessorId && !tasks.some(({ id }) => id === task.origin?.predecessorId))
      series ??= forgottenSeries(task)
    if (task.isStoppedWithService) {
      series = undefined
      continue
    }
    if (!next && !hasExited(task)) break
    // The successor's creation time is used as the task's end time.
    const lifeMs = Math.max(0, (next ? parseTime(next.meta.createdAt) : nowMs) - startMs(task))
    // A task that was rejected and at once retried on another node does not start a series, so that trying each node once counts as one
    // failure. Once a series exists, every rejection counts, so that the count never falls.
    if (task.isRetriedElsewhere && !series) continue
    if (isFailure(task, next, lifeMs)) series = extended(series, task, next, lifeMs)
    else if (series && hasEndedSeries(series, task, lifeMs)) series = undefined
  }
  const isOfOtherSpec = series?.last && !specsEqual(series.last.spec, tasks.at(-1)!.spec)
  return series && isOfOtherSpec ? { ...series, timesWithSpec: 0 } : series
}

/** How long a task must run to end the series of failures. */
export function recoveryMs({ last, longestLifeMs, how }: FailureSeries<SlotTask>, task: SlotTask): number {
  if (how === 'rejected') return 0
  const outlivedMs = 2 * longestLifeMs
  if (!last || specsEqual(last.spec, task.spec)) return Math.max(RECOVERY_MS, outlivedMs)
  const isOnlyForced = specsEqual({ ...last.spec, ForceUpdate: 0 }, { ...task.spec, ForceUpdate: 0 })
  // A changed spec probably fixes the failure, so the new task need not run for any time. If it fails too, the series continues.
  return isOnlyForced ? outlivedMs : 0
}

/** Whether the task has ended because of its node, and not because of its program or spec. */
export function isEndedByNode({ status }: SlotTask): boolean {
  return status.cause?.EndedByNode === true || isMisplaced(status)
}

/** Whether the status of an ended or stopping task shows that the task was not serving at the end. */
export function wasDown({ nodeId, status }: SlotTask): boolean {
  return (
    nodeId === '' ||
    status.state === 'rejected' ||
    (status.state === 'shutdown' && status.cause?.HealthCheck !== undefined)
  )
}

/** Starts a series from the restart supervisor's failure count, which covers tasks that were deleted from the task history. */
function forgottenSeries<T extends SlotTask>({ failures = 0, meta }: T): FailureSeries<T> | undefined {
  if (failures === 0) return undefined
  return {
    times: failures,
    timesWithSpec: failures,
    last: undefined,
    since: meta.createdAt,
    longestLifeMs: 0,
    how: 'error',
  }
}

function isFailure(task: SlotTask, next: SlotTask | undefined, lifeMs: number): boolean {
  if (!hasExited(task) || isEndedByNode(task) || followsLostNode(next?.origin)) return false
  if (task.status.state !== 'complete') return true
  // A program that exits with 0 after a minute or more, or that has a long restart delay, is meant to run periodically.
  return (
    lifeMs < RECOVERY_MS && !exitsOnPurpose(exitMeaning(task.spec, task.desiredState === 'complete', RECOVERY_MS - 1))
  )
}

function extended<T extends SlotTask>(
  series: FailureSeries<T> | undefined,
  task: T,
  next: T | undefined,
  lifeMs: number,
): FailureSeries<T> {
  const { state } = task.status
  const how = state === 'rejected' ? 'rejected' : state === 'complete' ? 'exit-0' : 'error'
  // A long-lived task normally starts a new series. But if its failure count was never reset, it spent that time starting up, and the old
  // series continues.
  const before = series && hasOutlived(series, task, lifeMs) && !task.failures ? undefined : series
  const hasSameSpec = before && (!before.last || specsEqual(before.last.spec, task.spec))
  return {
    times: (before?.times ?? 0) + 1,
    timesWithSpec: (hasSameSpec ? before.timesWithSpec : 0) + 1,
    last: task,
    since: before?.since ?? (next ?? task).meta.createdAt,
    longestLifeMs: Math.max(before?.longestLifeMs ?? 0, lifeMs > SHORT_LIFE_MS ? 0 : lifeMs),
    how: !before?.last || before.how === how ? how : 'error',
  }
}

/** Whether `task`, which has failed, had run for long enough to show that the cause of the series was gone. */
function hasOutlived(
  { last, how, times, longestLifeMs }: FailureSeries<SlotTask>,
  task: SlotTask,
  lifeMs: number,
): boolean {
  const isRemedy = last !== undefined && (how === 'rejected' || !specsEqual(last.spec, task.spec))
  const wasLoop = times >= FAILURES_IN_A_LOOP
  if (!isRemedy && lifeMs > SHORT_LIFE_MS) return true
  if (!isRemedy && !wasLoop) return false
  // A changed spec has ended the crash loop at once. Only the same failure shows that it has not helped.
  const hasRun = task.status.state !== 'rejected' && !wasNeverHealthy(task.status)
  const isOtherEnd = isRemedy && wasLoop && hasRun && task.status.error !== last.status.error
  return lifeMs > Math.max(isOtherEnd ? STARTED_MS : RECOVERY_MS, 2 * longestLifeMs)
}

/** Whether `task`, which has ended without a failure, ends the series: it has completed, or it has served for long enough. */
function hasEndedSeries(series: FailureSeries<SlotTask>, task: SlotTask, lifeMs: number): boolean {
  if (task.status.state === 'complete' && !isEndedByNode(task)) return true
  return !task.failures && !wasDown(task) && lifeMs > recoveryMs(series, task)
}
