import { humanDuration } from '../../../lib/go-text/units.ts'
import { parseTime } from '../../../lib/time/clock.ts'

/** "2026-03-01T14:30:00Z (2 hours ago)" */
export function momentText(time: string, nowMs: number): string {
  return `${time.slice(0, 19)}Z (${humanDuration(nowMs - parseTime(time)).toLowerCase()} ago)`
}
