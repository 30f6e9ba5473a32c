// The due times that the simulator of schedules expects. It shares nothing with the code under test: no parser, no cron library and no zone
// data. It walks through time as cronie does, with the laws of each zone and a predicate for each schedule.

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS
/** All offsets and schedules below are multiples of it. */
const STEP_MS = 15 * MINUTE_MS

/** 00:00 UTC of the first Sunday from this day on */
function sunday(year: number, month: number, day: number): number {
  const dayMs = Date.UTC(year, month - 1, day)
  return dayMs + ((7 - new Date(dayMs).getUTCDay()) % 7) * DAY_MS
}

const isBetween = (atMs: number, fromMs: number, toMs: number): boolean => atMs >= fromMs && atMs < toMs

/** hours ahead of UTC */
export const ZONES: Readonly<Record<string, (atMs: number, year: number) => number>> = {
  UTC: () => 0,
  'Asia/Kathmandu': () => 5.75,
  'Europe/Berlin': (atMs, year) =>
    isBetween(atMs, sunday(year, 3, 25) + HOUR_MS, sunday(year, 10, 25) + HOUR_MS) ? 2 : 1,
  'America/New_York': (atMs, year) =>
    isBetween(atMs, sunday(year, 3, 8) + 7 * HOUR_MS, sunday(year, 11, 1) + 6 * HOUR_MS) ? -4 : -5,
  // changes at midnight
  'America/Santiago': (atMs, year) =>
    isBetween(atMs, sunday(year, 4, 2) + 3 * HOUR_MS, sunday(year, 9, 2) + 4 * HOUR_MS) ? -4 : -3,
  // changes by half an hour
  'Australia/Lord_Howe': (atMs, year) =>
    isBetween(atMs, sunday(year, 4, 1) - 9 * HOUR_MS, sunday(year, 10, 1) - 8.5 * HOUR_MS) ? 10.5 : 11,
}

interface Shown {
  /** 2.5 is 02:30 */
  readonly time: number
  readonly day: number
  readonly weekday: number
}

export interface Plan {
  readonly text: string
  /** `fixed`: runs once when clocks change; `wild`: follows the clock; `utc`: knows no zone */
  readonly kind: 'fixed' | 'wild' | 'utc'
  matches(shown: Shown): boolean
}

export const PLANS: readonly Plan[] = [
  { text: '30 2 * * *', kind: 'fixed', matches: ({ time }) => time === 2.5 },
  { text: '0 15 2 * * SUN', kind: 'fixed', matches: ({ time, weekday }) => time === 2.25 && weekday === 0 },
  { text: '45 1,23 * * 6-7', kind: 'fixed', matches: ({ time, weekday }) => time % 22 === 1.75 && weekday % 6 === 0 },
  { text: '@daily', kind: 'fixed', matches: ({ time }) => time === 0 },
  {
    text: '0 2,3 1 * 0',
    kind: 'fixed',
    matches: ({ time, day, weekday }) => (time === 2 || time === 3) && (day === 1 || weekday === 0),
  },
  { text: '30 */2 * * 0', kind: 'wild', matches: ({ time, weekday }) => time % 2 === 0.5 && weekday === 0 },
  {
    text: '*/30 1-2 * * 0',
    kind: 'wild',
    matches: ({ time, weekday }) => [1, 1.5, 2, 2.5].includes(time) && weekday === 0,
  },
  { text: '@every 12h', kind: 'utc', matches: ({ time }) => time % 12 === 0 },
]

/** ascending */
export function expectedDueTimes(plan: Plan, zone: string, fromMs: number, toMs: number): readonly number[] {
  const matches = (localMs: number): boolean => {
    const date = new Date(localMs)
    return plan.matches({ time: (localMs % DAY_MS) / HOUR_MS, day: date.getUTCDate(), weekday: date.getUTCDay() })
  }
  const dueTimes: number[] = []
  let reachedMs: number | undefined
  for (let atMs = fromMs - (fromMs % STEP_MS); atMs <= toMs; atMs += STEP_MS) {
    const hours = plan.kind === 'utc' ? 0 : ZONES[zone]!(atMs, new Date(atMs).getUTCFullYear())
    const localMs = atMs + hours * HOUR_MS
    let isDue = plan.kind !== 'fixed' && matches(localMs)
    for (reachedMs ??= localMs; reachedMs < localMs; ) {
      reachedMs += STEP_MS
      isDue ||= plan.kind === 'fixed' && matches(reachedMs)
    }
    if (isDue) dueTimes.push(atMs)
  }
  return dueTimes
}
