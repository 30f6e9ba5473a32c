// Moments in the user's time zone.

import { parseTime } from '../../lib/clock.ts'

const TIME = { hour: '2-digit', minute: '2-digit', second: '2-digit', hourCycle: 'h23' } as const
const OF_TODAY = new Intl.DateTimeFormat('en', TIME)
const OF_ANOTHER_DAY = new Intl.DateTimeFormat('en', { month: 'short', day: '2-digit', ...TIME })

/** With its day, unless that is today. Empty for NaN. */
export function momentText(atMs: number, nowMs: number): string {
  if (Number.isNaN(atMs)) return ''
  const isToday = new Date(atMs).toDateString() === new Date(nowMs).toDateString()
  return (isToday ? OF_TODAY : OF_ANOTHER_DAY).format(atMs)
}

/** Replaces the times in a text of the API. */
export function localTimes(text: string, nowMs: number): string {
  return text.replace(/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g, (time) => momentText(parseTime(time), nowMs))
}
