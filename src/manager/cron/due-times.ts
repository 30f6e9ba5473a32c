// Computes when a schedule is due. croner finds the next match without time zones, and this file applies the zone as cronie does: when
// clocks change, a fixed time of day runs exactly once, while a schedule whose minute or hour begins with `*` follows the clock.

import { Cron } from 'croner'
import type { Expression } from '../../api/cron/expression.ts'
import { errorMessage } from '../../lib/errors.ts'
import { nextClockChangeMs, offsetMs } from '../../lib/time/time-zone.ts'

export interface Timing {
  readonly expression: Expression
  readonly zone: string
}

/** How far ahead to search for a due time. The rarest date that a schedule can name, a fifth Monday in February, recurs within 40 years. */
const HORIZON_MS = 41 * 366 * 86_400_000
const LONGEST_CHANGE_MS = 3 * 3_600_000
/** Schedules are validated from this fixed date (2026-01-01), so that the result does not depend on the current day. */
const CHECKED_FROM_MS = 1_767_225_600_000
/** indexes of the fields for day of month and day of week */
const DAY_FIELDS: readonly number[] = [3, 5]
const MAX_CACHED = 10_000

const calendars = new Map<string, Cron>()

/** Why the schedule cannot work; undefined if it can. */
export function timingProblem(timing: Timing): string | undefined {
  const text = JSON.stringify(timing.expression.text)
  try {
    if (nextDueMs(timing, CHECKED_FROM_MS) !== undefined) return undefined
    return `the schedule ${text} is never due: there is no such day or time in ${timing.zone}`
  } catch (error) {
    return `invalid schedule ${text}: ${errorMessage(error).replace(/^CronPattern: /, '')}`
  }
}

/**
 * The first due time after `afterMs`; always a whole second. Intervals (`@every`) count from 1970, so that a deployment does not shift
 * their due times.
 * @throws {Error} if a field is invalid; see `timingProblem`
 */
export function nextDueMs({ expression, zone }: Timing, afterMs: number): number | undefined {
  if (expression.kind === 'interval') return (Math.floor(afterMs / expression.everyMs) + 1) * expression.everyMs
  const calendar = calendarOf(
    expression.fields.map((field, at) => (DAY_FIELDS.includes(at) ? plainStar(field) : field)).join(' '),
  )
  const isFixed = expression.fields.slice(1, 3).every((field) => !/^[*?]/.test(field))
  let fromMs = Math.floor(afterMs)
  let aheadMs = offsetMs(zone, fromMs)
  let searchMs = fromMs
  while (fromMs < afterMs + HORIZON_MS) {
    const localMs = calendar.nextRun(new Date(searchMs + aheadMs))?.getTime()
    if (localMs === undefined) return undefined
    const dueMs = localMs - aheadMs
    const changeMs = nextClockChangeMs(zone, fromMs, dueMs)
    if (changeMs === undefined && !(isFixed && isRepeated(zone, dueMs))) return dueMs
    fromMs = changeMs ?? dueMs
    searchMs = changeMs === undefined ? dueMs : changeMs - 1
    aheadMs = offsetMs(zone, fromMs)
    const isLeftOut = changeMs !== undefined && localMs < changeMs + aheadMs
    if (isFixed && isLeftOut) return changeMs
  }
  return undefined
}

/** The last due time after `afterMs`, up to `untilMs`. Uses bisection, so it is fast even with many due times in between. */
export function lastDueMs(timing: Timing, afterMs: number, untilMs: number): number | undefined {
  const dueAfter = (fromMs: number): number | undefined => {
    const dueMs = nextDueMs(timing, fromMs)
    return dueMs !== undefined && dueMs <= untilMs ? dueMs : undefined
  }
  let lastMs = dueAfter(afterMs)
  for (let noneAfterMs = untilMs; lastMs !== undefined && dueAfter(lastMs) !== undefined; ) {
    const middleMs = Math.floor((lastMs + noneAfterMs) / 2)
    const laterMs = dueAfter(middleMs)
    if (laterMs === undefined) noneAfterMs = middleMs
    else lastMs = laterMs
  }
  return lastMs
}

/** The number of due times after `afterMs`, up to `untilMs`; `most` if there are more. */
export function countDue(timing: Timing, afterMs: number, untilMs: number, most: number): number {
  let count = 0
  for (let dueMs = nextDueMs(timing, afterMs); dueMs !== undefined && dueMs <= untilMs && count < most; count++)
    dueMs = nextDueMs(timing, dueMs)
  return count
}

/** Whether the zone's clocks have shown this time before, because they were set back. */
function isRepeated(zone: string, atMs: number): boolean {
  const earlierMs = offsetMs(zone, atMs - LONGEST_CHANGE_MS)
  const setBackMs = earlierMs - offsetMs(zone, atMs)
  return setBackMs > 0 && offsetMs(zone, atMs - setBackMs) === earlierMs
}

/**
 * Simplifies a star with step 1 to a plain `*`. Otherwise the croner library would treat such a day field as a restriction of the days,
 * which cronie and swarm-cronjob do not.
 */
function plainStar(field: string): string {
  return field.split(',').some((part) => /^[*?](\/0*1)?$/.test(part)) ? '*' : field
}

function calendarOf(pattern: string): Cron {
  // This `Cron` only computes times: it sets no timer, because it gets no callback. `sloppyRanges` allows `5/10`, as swarm-cronjob does.
  const calendar = calendars.get(pattern) ?? new Cron(pattern, { utcOffset: 0, mode: '6-part', sloppyRanges: true })
  if (calendars.size >= MAX_CACHED) calendars.clear()
  calendars.set(pattern, calendar)
  return calendar
}
