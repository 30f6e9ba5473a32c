// Decides whether the tasks of a slot keep ending. A loop lasts through the moments in which a task runs, so that it does not flap.

import type { Task } from '../../api/objects.ts'
import { specsEqual } from '../../api/spec-equality.ts'
import { parseTime } from '../../lib/clock.ts'
import { RECOVERED_AFTER_MS } from '../orchestrator/restart-backoff.ts'
import { restartSettings } from '../orchestrator/service-settings.ts'
import { hasEnded, isRunning } from '../orchestrator/slots.ts'
import type { StoreView } from '../store/types.ts'

export interface CrashLoop {
  /** the slot's current task */
  readonly task: Task
  /** the last task that has ended; undefined if the cluster keeps no history of tasks */
  readonly ended: Task | undefined
  /** the first end that the history of tasks still shows */
  readonly since: string
  /** its tasks work for a while and exit with 0, which may be what the user wants */
  readonly mayBeIntended: boolean
}

const ENDS_IN_A_LOOP = 3
const AT_ONCE_MS = 5_000
/** A task that fails after a longer life begins a new series. */
const SHORT_LIFE_MS = 10 * 60_000

/** @param task not told to stop */
export function crashLoopOf(view: StoreView, task: Task, nowMs: number): CrashLoop | undefined {
  if (task.origin?.kind !== 'restart') return undefined
  const isCounted = (task.failures ?? 0) >= ENDS_IN_A_LOOP
  const ranMs = isRunning(task) ? nowMs - startMs(task) : 0
  if (!isCounted && ranMs > 2 * SHORT_LIFE_MS) return undefined
  const { ends, longestLifeMs } = seriesBefore(view, task)
  const hasRecovered = ranMs > Math.max(RECOVERED_AFTER_MS, 2 * longestLifeMs)
  if (!isCounted && (ends.length < ENDS_IN_A_LOOP || hasRecovered)) return undefined
  return {
    task,
    ended: hasEnded(task) ? task : ends[0]?.ended,
    since: ends.at(-1)?.at ?? task.meta.createdAt,
    mayBeIntended: longestLifeMs >= AT_ONCE_MS && ends.every(({ ended }) => ended.status.state === 'complete'),
  }
}

/** @param task has ended */
export function isShortLived(task: Task): boolean {
  const placedMs = parseTime(task.placement?.at ?? task.meta.createdAt)
  return parseTime(task.status.timestamp) - Math.max(startMs(task), placedMs) <= SHORT_LIFE_MS
}

interface Series {
  /** the newest first */
  readonly ends: readonly { readonly ended: Task; readonly at: string }[]
  readonly longestLifeMs: number
}

/** The creation of its successor stands for the end of a task, because the clocks of workers may be wrong. */
function seriesBefore(view: StoreView, task: Task): Series {
  const ends: Series['ends'][number][] = []
  let longestLifeMs = 0
  for (let later = task; later.origin?.kind === 'restart'; ) {
    const ended = view.get('task', later.origin.predecessorId ?? '')
    // A node that returns reports the tasks that it has lost as failed.
    if (later.origin.detail?.startsWith('node ')) break
    if (!ended || !specsEqual(ended.spec, task.spec)) break
    const lifeMs = parseTime(later.meta.createdAt) - startMs(ended)
    if (!isCrash(ended, lifeMs)) break
    ends.push({ ended, at: later.meta.createdAt })
    if (lifeMs > SHORT_LIFE_MS) break
    longestLifeMs = Math.max(longestLifeMs, lifeMs)
    later = ended
  }
  return { ends, longestLifeMs }
}

/** A program that exits with 0 after a minute, or with a long restart delay, is meant to run now and then. */
function isCrash({ status, spec }: Task, lifeMs: number): boolean {
  if (status.state !== 'complete') return status.state === 'failed' || status.state === 'rejected'
  const { delayMs } = restartSettings(spec)
  return delayMs < RECOVERED_AFTER_MS && lifeMs < RECOVERED_AFTER_MS
}

function startMs({ startAfter, meta }: Task): number {
  return parseTime(startAfter || meta.createdAt)
}
