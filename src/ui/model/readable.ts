// Formats times in the user's time zone, including times inside the API's texts.

import { parseTime } from '../../lib/time/clock.ts'
import type { Snapshot } from './snapshot.ts'

const TIME = { hour: '2-digit', minute: '2-digit', second: '2-digit', hourCycle: 'h23' } as const
const OF_TODAY = new Intl.DateTimeFormat('en', TIME)
const OF_ANOTHER_DAY = new Intl.DateTimeFormat('en', { month: 'short', day: '2-digit', ...TIME })

/** Includes the date, unless it is today. Empty for NaN. */
export function momentText(atMs: number, nowMs: number): string {
  if (Number.isNaN(atMs)) return ''
  const isToday = new Date(atMs).toDateString() === new Date(nowMs).toDateString()
  return (isToday ? OF_TODAY : OF_ANOTHER_DAY).format(atMs)
}

/** The first characters of an id, which are enough to tell the tasks of one service apart. */
export function shortId(id: string): string {
  return id.slice(0, 6)
}

/** A text of the API, with times and tasks' ids as the page writes them. */
export function readable(text: string, nowMs: number): string {
  return text
    .replace(/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g, (time) => momentText(parseTime(time), nowMs))
    .replace(/(?<=\btask )[a-z0-9]{25}\b/g, shortId)
}

export function withNodeNames(text: string, { nodes }: Snapshot): string {
  return text.replace(/\b[a-z0-9]{25}\b/g, (id) => nodes.get(id)?.Name ?? id)
}
