/** Says how far the ratio of two totals can be trusted, if their values were measured in pairs. */
import { sum } from './usage.ts'

/** With fewer pairs, the estimate of the error is itself too uncertain. */
const MIN_PAIRS = 8

/**
 * Two standard errors of `sum(a) / sum(b)`, as a fraction of that ratio: about 95 of 100 measurements are that close to the true ratio. What
 * slows both values of a pair alike adds no error.
 */
export function ratioError(a: readonly number[], b: readonly number[]): number | undefined {
  const pairs = a.length
  if (pairs < MIN_PAIRS) return undefined
  const ratio = sum(a) / sum(b)
  const variance = sum(a.map((value, at) => (value - ratio * (b[at] ?? 0)) ** 2)) / (pairs - 1)
  return (2 * Math.sqrt(variance * pairs)) / sum(a)
}
