// Counts the requests of this node's proxies from their access logs, for metrics and `swarmctl status`. The proxy's own metrics cannot be
// used, because they do not distinguish routes.

import type { Site } from '../../api/http/site.ts'
import type { NodeDescription } from '../../api/spec.ts'
import { Histogram } from '../../lib/collections/histogram.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { type LoggedRequest, parseLogLine, statusOf } from './access-log.ts'
import { FailingRoutes, ROUTE_POLL_MS, type Silence, silenceAfter } from './failing-routes.ts'
import { RollingLog } from './rolling-log.ts'

export interface RequestCounterOptions {
  /** ids of the proxy's tasks that have a running container here */
  readonly running: () => readonly string[]
  /** Returns the folder with the access log of a proxy's task; undefined if the task has no access log. */
  readonly folderOf: (taskId: string) => Promise<string | undefined>
  /** Returns the current sites, as the same array until they change. */
  readonly sites: () => readonly Site[]
  readonly clock: Clock
  readonly log: Log
}

export interface RouteCounts {
  /** `route` and `service` are both empty for the requests that have matched no route. */
  readonly route: string
  readonly service: string
  /** the number of requests, by the first digit of their status */
  readonly requests: Map<number, number>
  readonly durations: Histogram
  /** the status of the last 5xx answer; 0 without one */
  lastError: number
  silence: Silence
}

const POLL_MS = 1_000
/** The status that opens a WebSocket. The duration of such a request is not recorded, because it says nothing about latency. */
const SWITCHED = 101

export class RequestCounter {
  readonly #options: RequestCounterOptions
  readonly #logs = new Map<string, RollingLog | undefined>()
  readonly #counts = new Map<string, RouteCounts>()
  readonly #failing = new FailingRoutes()
  #sites: readonly Site[] = []
  #known: ReadonlySet<string> = new Set()
  #problem = ''

  constructor(options: RequestCounterOptions) {
    this.#options = options
  }

  /** One item for each current route and service that has had a request since `run` began. */
  get counts(): readonly RouteCounts[] {
    return [...this.#counts.values()]
  }

  description(): Pick<NodeDescription, 'FailingRoutes'> {
    const { report } = this.#failing
    return report.length > 0 ? { FailingRoutes: report } : {}
  }

  /** @param isScraped false: no metrics are read from `counts`, so the logs are polled less often */
  async run(signal: AbortSignal, isScraped = true): Promise<void> {
    const { clock, log } = this.#options
    const startMs = clock.wallMs()
    let evaluatedMs = clock.nowMs()
    while (!signal.aborted) {
      const problem = await this.#round(startMs, signal).then(() => '', errorMessage)
      if (problem && problem !== this.#problem)
        log.warn({ reason: problem }, 'could not count the requests of the proxy')
      this.#problem = problem
      if (!isScraped || clock.nowMs() - evaluatedMs >= ROUTE_POLL_MS) {
        evaluatedMs = clock.nowMs()
        this.#failing.observe(this.counts, evaluatedMs, clock.wallMs())
      }
      await sleep(clock, isScraped ? POLL_MS : ROUTE_POLL_MS, signal)
    }
    for (const one of this.#logs.values()) await one?.close()
  }

  async #round(startMs: number, signal: AbortSignal): Promise<void> {
    const { running, folderOf, clock } = this.#options
    const ids = running()
    if (!this.#followRoutes()) return
    for (const id of ids.filter((one) => !this.#logs.has(one))) {
      const folder = await folderOf(id)
      const log = folder === undefined ? undefined : new RollingLog(folder, clock)
      await log?.skipUntil(startMs)
      this.#logs.set(id, log)
    }
    for (const [id, log] of this.#logs) {
      if (!ids.includes(id)) this.#logs.delete(id)
      for await (const lines of log?.read(signal) ?? []) {
        this.#followRoutes()
        for (const logged of lines.map(parseLogLine)) if (logged && logged.ts * 1e3 >= startMs) this.#count(logged)
      }
      if (!ids.includes(id)) await log?.close()
    }
  }

  #count(logged: LoggedRequest): void {
    const { route, service } = logged
    const isKnown =
      typeof route === 'string' && typeof service === 'string' && this.#known.has(counterKey(route, service))
    const counts = isKnown ? this.#countsOf(route, service) : this.#countsOf('', '')
    const status = statusOf(logged)
    const digit = Math.min(Math.max(Math.floor(status / 100), 1), 5)
    counts.requests.set(digit, (counts.requests.get(digit) ?? 0) + 1)
    if (digit === 5) counts.lastError = status
    const durationMs = logged.duration * 1e3
    counts.silence = silenceAfter(counts.silence, { status, durationMs, isForwarded: Boolean(logged.upstream) })
    if (status !== SWITCHED) counts.durations.observe(durationMs)
  }

  #countsOf(route: string, service: string): RouteCounts {
    const key = counterKey(route, service)
    const counts = this.#counts.get(key) ?? {
      route,
      service,
      requests: new Map(),
      durations: new Histogram(),
      lastError: 0,
      silence: { answers: 0, givenUp: 0 },
    }
    this.#counts.set(key, counts)
    return counts
  }

  /** Forgets the counts of removed routes. Returns false while there are no routes, as before the leader has sent them. */
  #followRoutes(): boolean {
    const sites = this.#options.sites()
    if (sites !== this.#sites) {
      const keys = sites
        .flatMap(({ routes }) => routes)
        .flatMap(({ url, backend, canary }) =>
          [backend, canary?.backend ?? backend].map((one) => counterKey(url, one.service)),
        )
      this.#sites = sites
      this.#known = new Set([counterKey('', ''), ...keys])
      for (const key of this.#counts.keys()) if (!this.#known.has(key)) this.#counts.delete(key)
    }
    return sites.length > 0 || this.#logs.size > 0
  }
}

function counterKey(route: string, service: string): string {
  return `${route} ${service}`
}
