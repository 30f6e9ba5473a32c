// Parses the numbers of a route's limits. The parsers throw a ValueError that names the cause.

import { durationMs } from '../../lib/go-text/units.ts'
import type { Limit } from './route.ts'
import { invalid, numberOf } from './route-values.ts'

export type Rate = Pick<Extract<Limit, { kind: 'rate' }>, 'requests' | 'periodMs'>

const MAX_REQUESTS = 1_000_000
const MAX_PERIOD_MS = 24 * 3_600_000
/** A browser asks for all files of a page at once, and then pauses. So a rate per second must hold only on average. */
const BURST_MS = 10_000

export function requestsOf(text: string): number {
  return numberOf('number of requests', text, 1, MAX_REQUESTS)
}

export function periodOf(text: string): number {
  const periodMs = durationMs(text) ?? 0
  if (periodMs >= 1 && periodMs <= MAX_PERIOD_MS) return Math.round(periodMs)
  throw invalid('period', text, 'must be from 1ms to 24h')
}

/** Parses a rate such as `100/m` or `5/10s`. */
export function rateOf(text: string): Rate {
  const [, requests, period] = /^(\d+) *\/ *([smh]|\d[\d.hms]*[hms])$/.exec(text.toLowerCase()) ?? []
  if (!requests || !period) throw invalid('rate', text, 'must be like 10/s, 100/m, 1000/h or 5/10m')
  return { requests: requestsOf(requests), periodMs: periodOf(period.replace(/^(?=\D)/, '1')) }
}

/** The requests of one period, or of BURST_MS if those are more. */
export function defaultBurst({ requests, periodMs }: Rate): number {
  return Math.min(MAX_REQUESTS, Math.ceil((requests * Math.max(periodMs, BURST_MS)) / periodMs))
}
