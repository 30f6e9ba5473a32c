// A plot in one line of text.

const BARS = '▁▂▃▄▅▆▇█'
/** Marks a missing value. A blank would look like the end of the column. */
const GAP = '·'

/**
 * Each character shows the highest of its values, so that no peak is lost. The scale runs from 0 to the highest value.
 * @param leastTop minimum for the top of the scale, so that the noise of an idle task stays small
 */
export function sparkline(values: readonly (number | null)[], width: number, leastTop: number): string {
  const top = Math.max(leastTop, highest(values) ?? 0)
  const count = Math.min(width, values.length)
  const edge = (at: number): number => Math.floor((at * values.length) / count)
  return Array.from({ length: count }, (_, at) => {
    const value = highest(values.slice(edge(at), edge(at + 1)))
    return value === undefined ? GAP : BARS[Math.round((value / top) * (BARS.length - 1))]
  }).join('')
}

export function highest(values: readonly (number | null)[]): number | undefined {
  const known = values.filter((value) => value !== null)
  return known.length > 0 ? Math.max(...known) : undefined
}
