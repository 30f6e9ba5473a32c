// Decides from the request counts of this node's proxy which routes keep answering with 5xx, or hang. A few errors or a short outage are
// not reported.

import { CLIENT_LEFT } from '../../api/http/access-log.ts'
import { LIMITS } from '../../api/limits.ts'
import type { FailingRoute } from '../../api/nodes/node-troubles.ts'
import { formatTime } from '../../lib/time/clock.ts'

/** The total request counts of one route. */
export interface RouteTotals {
  readonly route: string
  readonly service: string
  /** the number of requests, by the first digit of their status */
  readonly requests: ReadonlyMap<number, number>
  readonly lastError: number
  readonly silence: Silence
}

/**
 * Counts that reveal a route that hangs. Clients also abandon requests on working routes, so only requests that are abandoned in a row,
 * with no response in between, count.
 */
export interface Silence {
  /** how often the service has answered */
  readonly answers: number
  /** requests that clients have abandoned since the service's last response */
  readonly givenUp: number
}

export const ROUTE_POLL_MS = 10_000
/** A route is evaluated over its last minute. With little traffic, the window extends to its last 50 requests, up to `maxMs`. */
const WINDOW = { ms: 60_000, requests: 50, maxMs: 15 * 60_000 } as const
/**
 * A route is failing if this share of its requests fails, with this many errors in this many periods (calls of `observe`). Five periods
 * span more than 30 s. Fewer errors are enough if no request has succeeded between them.
 */
const FAILING = { share: 0.2, errors: 10, periods: 5 } as const
/**
 * A failing route has recovered when it has had no period with many errors for `ms`, and has served so many requests since that its former
 * error rate would have caused `errors` errors.
 */
const RECOVERY = { errors: 5, ms: 2 * ROUTE_POLL_MS } as const
/**
 * A failing route is no longer reported this long after its last period with many errors. This applies to a route that gets too few
 * requests to show that it has recovered.
 */
const SILENCE_MS = 5 * 60_000
const MIN_CHANGE_PERCENT = 20
/**
 * A request counts as hanging if its client abandons it after a time in this range. Earlier, the user has simply left; later, the request
 * may have been a long poll.
 */
const GIVE_UP_MS = { least: 900, most: 20_000 } as const

/** The requests between two calls of `observe`. */
interface Period {
  readonly atMs: number
  readonly requests: number
  readonly errors: number
}

interface Track {
  readonly total: Omit<Period, 'atMs'>
  /** the recent periods that had requests, oldest first */
  readonly periods: readonly Period[]
  readonly failing?: { readonly report: FailingRoute; readonly badMs: number; readonly goodSince: number }
}

export class FailingRoutes {
  #tracks = new Map<string, Track>()

  get report(): readonly FailingRoute[] {
    return [...this.#tracks.values()].flatMap(({ failing }) => failing?.report ?? []).slice(0, LIMITS.failingRoutes)
  }

  /**
   * Evaluates the counts of all routes. Call this every ROUTE_POLL_MS.
   * @param nowMs the time on the monotonic clock
   */
  observe(all: readonly RouteTotals[], nowMs: number, wallMs: number): void {
    const next = new Map<string, Track>()
    for (const counts of all.filter(({ service }) => service !== '')) {
      const key = `${counts.route} ${counts.service}`
      next.set(key, nextTrack(this.#tracks.get(key), counts, nowMs, wallMs))
      const { answers, givenUp } = counts.silence
      if (givenUp === 0) continue
      // Abandoned requests are tracked as errors under a separate key. The key changes with each response, which restarts their count.
      const series = `${key} ${answers}`
      const asErrors = { ...counts, requests: new Map([[5, givenUp]]), lastError: CLIENT_LEFT }
      next.set(series, nextTrack(this.#tracks.get(series), asErrors, nowMs, wallMs))
    }
    this.#tracks = next
  }
}

/** Updates a route's `Silence` with one request. `isForwarded` is false if the proxy has answered without a task, as for a redirect. */
export function silenceAfter(
  before: Silence,
  request: { readonly status: number; readonly durationMs: number; readonly isForwarded: boolean },
): Silence {
  const { status, durationMs, isForwarded } = request
  if (!isForwarded) return before
  if (status !== CLIENT_LEFT) return { answers: before.answers + 1, givenUp: 0 }
  const hasGivenUp = durationMs >= GIVE_UP_MS.least && durationMs < GIVE_UP_MS.most
  return hasGivenUp ? { ...before, givenUp: before.givenUp + 1 } : before
}

function nextTrack(known: Track | undefined, counts: RouteTotals, nowMs: number, wallMs: number): Track {
  const total = {
    requests: [...counts.requests.values()].reduce((a, b) => a + b, 0),
    errors: counts.requests.get(5) ?? 0,
  }
  // The counts restart at 0 if a route was removed and added again.
  const before =
    known && known.total.requests <= total.requests && known.total.errors <= total.errors ? known : undefined
  const period = {
    atMs: nowMs,
    requests: total.requests - (before?.total.requests ?? 0),
    errors: total.errors - (before?.total.errors ?? 0),
  }
  const periods = recent([...(before?.periods ?? []), ...(period.requests > 0 ? [period] : [])], nowMs)
  const failing = before?.failing
  if (!isBad(period)) {
    if (!failing) return { total, periods }
    const goodSince = failing.goodSince + period.requests
    const calmMs = nowMs - failing.badMs
    if (calmMs >= RECOVERY.ms && (goodSince * failing.report.Percent) / 100 >= RECOVERY.errors)
      return { total, periods: [] }
    return calmMs >= SILENCE_MS ? { total, periods } : { total, periods, failing: { ...failing, goodSince } }
  }
  const bad = periods.filter(isBad)
  const sum = sumOf(periods.filter(({ atMs }) => atMs >= bad[0]!.atMs))
  const areMany = sum.errors >= FAILING.errors || (sum.errors === sum.requests && counts.lastError !== CLIENT_LEFT)
  if (!failing && !(bad.length >= FAILING.periods && areMany && isBad(sum))) return { total, periods }
  const fresh: FailingRoute = {
    Route: counts.route,
    Service: counts.service,
    Status: counts.lastError,
    Percent: Math.max(100 * FAILING.share, Math.round((100 * sum.errors) / sum.requests)),
    Since: failing?.report.Since ?? formatTime(wallMs - (nowMs - bad[0]!.atMs)),
  }
  const isOld = failing && Math.abs(fresh.Percent - failing.report.Percent) < MIN_CHANGE_PERCENT
  return { total, periods, failing: { report: isOld ? failing.report : fresh, badMs: nowMs, goodSince: 0 } }
}

function recent(periods: readonly Period[], nowMs: number): readonly Period[] {
  let later = sumOf(periods).requests
  return periods.filter(({ atMs, requests }) => {
    later -= requests
    return nowMs - atMs < (later < WINDOW.requests ? WINDOW.maxMs : WINDOW.ms)
  })
}

function isBad({ requests, errors }: Omit<Period, 'atMs'>): boolean {
  return errors > 0 && errors >= FAILING.share * requests
}

function sumOf(periods: readonly Period[]): Omit<Period, 'atMs'> {
  return {
    requests: periods.reduce((sum, { requests }) => sum + requests, 0),
    errors: periods.reduce((sum, { errors }) => sum + errors, 0),
  }
}
