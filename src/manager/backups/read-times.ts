// Tells that the snapshots of a stack's volumes are not from one moment. Pure.

import { groupBy } from '../../lib/collections/group-by.ts'
import { humanDuration } from '../../lib/go-text/units.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { toSecond } from '../volumes/records/volume-texts.ts'

const MAX_MOMENTS = 6
const MAX_NAMED = 5
/** A run reads the volumes of different tasks one after another, so some seconds are normal. */
const USUAL_GAP_MS = 60_000

export interface ReadTimes {
  readonly text: string
  readonly isWarning: boolean
}

/** undefined if all were read at one moment */
export function readTimes(
  stack: string,
  reads: readonly { readonly label: string; readonly timeMs: number }[],
): ReadTimes | undefined {
  const sorted = reads.toSorted((a, b) => a.timeMs - b.timeMs || compareText(a.label, b.label))
  const gapMs = (sorted.at(-1)?.timeMs ?? 0) - (sorted[0]?.timeMs ?? 0)
  if (gapMs === 0) return undefined
  const gap = humanDuration(gapMs).toLowerCase()
  if (gapMs < USUAL_GAP_MS) return { text: `The volumes of ${stack} were read ${gap} apart.`, isWarning: false }
  const moments = [...groupBy(sorted, ({ timeMs }) => toSecond(formatTime(timeMs)))].map(([time, own]) => {
    const labels = own.map(({ label }) => label)
    return `${someOf(labels, MAX_NAMED)} at ${time}`
  })
  if (moments.length > MAX_MOMENTS) moments.splice(MAX_MOMENTS / 2, moments.length - MAX_MOMENTS, '…')
  return {
    text: `The volumes of ${stack} were read at different times, ${gap} apart, so their data may not fit together: ${moments.join('; ')}.`,
    isWarning: true,
  }
}
