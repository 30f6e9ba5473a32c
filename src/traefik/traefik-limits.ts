// Translates Traefik's middlewares `ratelimit` and `inflightreq` into the limits of a route. They do not control access, so a route works
// without one that cannot be translated. A limit that counted other requests together than in Traefik could lock all visitors out.

import { headerNameOf } from '../api/routes/header-values.ts'
import { periodOf, requestsOf } from '../api/routes/limit-values.ts'
import { type Limit, type LimitSource, MAX_LIMITS } from '../api/routes/route.ts'
import { orElse } from '../api/routes/route-values.ts'
import { ValueError } from '../lib/go-text/strconv.ts'
import type { TraefikOptions } from './traefik-options.ts'

export interface LimitUse {
  readonly options: TraefikOptions
  /** Traefik counts separately for each router or service that names the middleware. */
  readonly scope: string
}

/** The proxy writes the client's address into these headers. */
const CLIENT_HEADERS: readonly string[] = ['X-Forwarded-For', 'X-Real-Ip']
const DEFAULT_PERIOD_MS = 1000

export function isLimit({ type }: TraefikOptions): boolean {
  return type === 'ratelimit' || type === 'inflightreq'
}

/**
 * @param uses the limiting middlewares of one route, in order
 * @param identities the headers that a login of this route sets
 * @param report called with a text for each limit that has no effect
 */
export function traefikLimits(
  uses: readonly LimitUse[],
  identities: readonly string[],
  report: (problem: string) => void,
): readonly Limit[] | undefined {
  // By their JSON: equal limits share a count, so the proxy would count each request twice.
  const limits = new Map<string, Limit>()
  const add = (use: LimitUse): void => {
    const limit = limitOf(use)
    if (!limit || limits.has(JSON.stringify(limit))) return
    if (typeof limit.source === 'object' && identities.includes(limit.source.header))
      throw new ValueError(`a login sets ${limit.source.header}, but limits act before logins`)
    if ([...limits.values()].filter(({ kind }) => kind === limit.kind).length >= MAX_LIMITS)
      throw new ValueError(`a router can have at most ${MAX_LIMITS} of the type ${use.options.type}`)
    limits.set(JSON.stringify(limit), limit)
  }
  for (const use of uses)
    orElse(
      () => add(use),
      (cause) => report(`middleware ${use.options.name} has no effect: ${cause}`),
    )
  return limits.size > 0 ? [...limits.values()] : undefined
}

/** Undefined for a rate without an average, which limits nothing in Traefik either. */
function limitOf({ options, scope }: LimitUse): Limit | undefined {
  if (options.type === 'inflightreq') {
    const requests = options.required('amount', requestsOf)
    return { kind: 'concurrent', requests, scope, source: sourceOf(options, 'host') }
  }
  const requests = options.optional('average', unlessZero(requestsOf))
  const periodMs = options.optional('period', unlessZero(traefikPeriodOf)) ?? DEFAULT_PERIOD_MS
  const burst = options.optional('burst', unlessZero(requestsOf)) ?? 1
  const source = sourceOf(options, 'client')
  return requests === undefined ? undefined : { kind: 'rate', requests, periodMs, burst, scope, source }
}

/** Call it last: any option that is still unread may change whose requests count together. */
function sourceOf(options: TraefikOptions, byDefault: LimitSource): LimitSource {
  const header = options.optional('sourcecriterion.requestheadername', headerNameOf)
  const depth = options.optional('sourcecriterion.ipstrategy.depth', String)
  if (depth !== undefined && depth !== '0')
    throw new ValueError('ipstrategy.depth is not supported: remove it, and set the trusted proxies of the cluster')
  const sources: LimitSource[] = []
  if (depth) sources.push('client')
  if (header) sources.push(CLIENT_HEADERS.includes(header) ? 'client' : { header })
  if (options.isOn('sourcecriterion.requesthost')) sources.push('host')
  const [unread] = options.unread
  if (unread) throw new ValueError(`${unread} is not supported`)
  if (sources.length > 1) throw new ValueError('it has more than one sourcecriterion')
  return sources[0] ?? byDefault
}

/** A number without a unit means seconds. */
function traefikPeriodOf(text: string): number {
  return periodOf(/^\d+$/.test(text) ? `${text}s` : text)
}

/** Traefik takes 0 for an option that is not set. */
function unlessZero(parse: (text: string) => number): (text: string) => number | undefined {
  return (text) => (/^0+(ms|[smh])?$/.test(text) ? undefined : parse(text))
}
