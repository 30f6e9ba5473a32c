// The words for a task that had to be killed after its grace period. That is no failure, so it is no part of the task's `Cause`: released
// clients take every task with a cause for a failed one.

import { formatDuration } from '../../lib/go-text/fmt.ts'

export interface ForcedStop {
  /** the task's slot, such as `web.1` */
  readonly name: string
  readonly graceMs: number
}

const MOST_NAMES = 4
const USUAL_CAUSES =
  'Usually a shell is PID 1 and does not pass the stop signal on (use `exec`, or `init: true`), or an open stream keeps the program from ending'

/** Adds the kill, if there was one, to a text about a task, which may be empty. */
export function withForcedStop(text: string, killedAfterMs: number | undefined): string {
  return [text, killedAfterMs && `killed after its grace period of ${formatDuration(killedAfterMs * 1e6)}`]
    .filter(Boolean)
    .join('; ')
}

/** One line for all the tasks, with the usual causes; no line without tasks. */
export function forcedStopLines(stops: readonly ForcedStop[]): readonly string[] {
  if (stops.length === 0) return []
  const all = [...new Set(stops.map(({ name, graceMs }) => `${name} (${formatDuration(graceMs * 1e6)})`))]
  const more = all.length > MOST_NAMES ? ` and ${all.length - MOST_NAMES} more` : ''
  const names = all.slice(0, MOST_NAMES).join(', ') + more
  const what = all.length === 1 ? 'a task had to be killed after its' : 'tasks had to be killed after their'
  return [`${what} grace period: ${names}. ${USUAL_CAUSES}`]
}
