// Reads the value of `--at`: an age, a time, or the id of a snapshot.

import type { RestoreRequest } from '../../../api/backups/restore-json.ts'
import { durationMs } from '../../../lib/go-text/units.ts'
import { formatTime, parseTime } from '../../../lib/time/clock.ts'
import { offsetMs } from '../../../lib/time/time-zone.ts'
import { CliError } from '../../line/cli-error.ts'

type Moment = Pick<RestoreRequest, 'At' | 'AgoMs' | 'Snapshot'>

const MAX_LENGTH = 100
const DAY_MS = 86_400_000
const UNITS: readonly (readonly [RegExp, number])[] = [
  [/^(s|secs?|seconds?)$/, 1_000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hrs?|hours?)$/, 3_600_000],
  [/^(d|days?)$/, DAY_MS],
  [/^(w|weeks?)$/, 7 * DAY_MS],
  [/^months?$/, 30 * DAY_MS],
  [/^years?$/, 365 * DAY_MS],
]
const TIME =
  /^(\d{4}-\d\d-\d\d|today|yesterday)?[ t]?(?:(\d\d?):(\d\d)(?::(\d\d)(\.\d{1,9})?)?)? ?(z|utc|[+-]\d\d:\d\d)?$/

/**
 * A day means its end, and a time includes its last second, so that a time from `backup ls` selects that snapshot.
 * @param zone for a time that names none
 * @throws {CliError}
 */
export function parseMoment(given: string, nowMs: number, zone: string): Moment {
  const text = given.trim().toLowerCase().replace(/\s+/g, ' ')
  if (text === 'now' || text === 'latest') return {}
  if (/^[0-9a-f]{8,64}$/.test(text)) return { Snapshot: text }
  const moment = text.length > MAX_LENGTH ? undefined : (parseAge(text, nowMs) ?? parseDate(text, nowMs, zone))
  if (moment) return moment
  throw new CliError(
    `--at takes an age such as "2 hours ago", a time such as "2026-03-01 14:30" or "yesterday", or the id of a snapshot, and not ${JSON.stringify(given.slice(0, MAX_LENGTH))}`,
  )
}

function parseAge(text: string, nowMs: number): Moment | undefined {
  const age = text.replace(/ ago$/, '')
  const parts = [...age.replace(/^(an?|one) /, '1 ').matchAll(/(\d+(?:\.\d+)?) ?([a-z]+)(?:,? (?:and )?|$|(?=\d))|./g)]
  const ms = parts.reduce(
    (sum, [, count, unit = '']) => sum + Number(count) * (UNITS.find(([form]) => form.test(unit))?.[1] ?? Number.NaN),
    0,
  )
  const AgoMs = Math.round(Number.isNaN(ms) ? (durationMs(age) ?? Number.NaN) : ms)
  return age !== '' && AgoMs <= nowMs ? { AgoMs } : undefined
}

function parseDate(text: string, nowMs: number, localZone: string): Moment | undefined {
  const [, day, hours, minutes, seconds = '00', fraction = '.999', zone] = TIME.exec(text) ?? []
  if (day === undefined && hours === undefined) return undefined
  const named = zone === undefined ? undefined : -parseTime(`1970-01-01T00:00:00${/\d/.test(zone) ? zone : 'Z'}`)
  if (Number.isNaN(named)) return undefined
  const aheadMs = (atMs: number): number => named ?? offsetMs(localZone, atMs)
  const date = /^\d/.test(day ?? '')
    ? day!
    : formatTime(nowMs + aheadMs(nowMs) - (day === 'yesterday' ? DAY_MS : 0)).slice(0, 10)
  const time = hours === undefined ? '23:59:59' : `${hours.padStart(2, '0')}:${minutes}:${seconds}`
  const shownMs = parseTime(`${date}T${time}${fraction}Z`)
  // JavaScript reads 30 February as a day in March.
  if (!(shownMs >= 0) || !formatTime(shownMs).startsWith(`${date}T${time}`)) return undefined
  // When the clocks go back, a time occurs twice. The earlier one is safe.
  const moments = [shownMs - DAY_MS, shownMs + DAY_MS].map((nearMs) => shownMs - aheadMs(nearMs))
  const exact = moments.filter((atMs) => atMs + aheadMs(atMs) === shownMs)
  return { At: formatTime(Math.min(...(exact.length > 0 ? exact : moments))) }
}
