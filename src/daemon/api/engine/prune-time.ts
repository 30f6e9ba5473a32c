// Parses `until` of prune requests as dockerd does: a Unix time, a date, or a Go duration before now.

import { refusal } from '../../../api/validation/refusal.ts'
import { durationMs, hasDays } from '../../../lib/go-text/units.ts'
import { parseTime } from '../../../lib/time/clock.ts'

const DATE = /^\d{4}-\d{2}-\d{2}(T\d{2}:\d{2}(:\d{2}(\.\d+)?)?)?(Z|[+-]\d{2}:\d{2})?$/

/**
 * @returns milliseconds since 1970
 * @throws {CodedError} INVALID_PARAMETER
 */
export function parsePruneTime(text: string, nowMs: number): number {
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text) * 1000
  // Days are refused, because the engine gets the same filter and does not support them.
  const agoMs = hasDays(text) ? undefined : durationMs(text)
  if (agoMs !== undefined) return nowMs - agoMs
  const timeMs = DATE.test(text) ? parseTime(text) : Number.NaN
  if (Number.isNaN(timeMs)) throw refusal(`failed to parse value as time or duration: ${JSON.stringify(text)}`)
  return timeMs
}
