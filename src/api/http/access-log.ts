// The proxies' access log, as workers send it and as `GET /swarmd/routes/logs` returns it: one line of JSON per request.

import { invalid, itemsOf } from '../routes/route-values.ts'

export interface AccessEntry {
  /** when the response ended, in RFC 3339 */
  readonly Time: string
  readonly Client: string
  readonly Method: string
  /** the request's host, as the client sent it */
  readonly Host: string
  readonly URI: string
  readonly Protocol: string
  /** 499 if the client disconnected before the response */
  readonly Status: number
  /** size of the response body */
  readonly Bytes: number
  readonly DurationMs: number
  /** the URL of the route; empty if no route matched, or the request was redirected to HTTPS */
  readonly Route: string
  readonly Service: string
  /** the host outside the cluster that the service stood for */
  readonly External?: string
  /** the user name from basic authentication */
  readonly User: string
  readonly UserAgent: string
  readonly Referer: string
}

/** A line with `Problem` reports a proxy whose requests are missing from the log. */
export type AccessLogLine = (AccessEntry & { readonly Node: string }) | { readonly Problem: string }

export type StatusRange = readonly [least: number, most: number]

export interface AccessQuery {
  /** only requests for this host, spelled as routes spell it; empty: all hosts */
  readonly host: string
  /** only requests to this service; empty: all services */
  readonly service: string
  /** only responses with a status in one of these ranges; empty: all statuses */
  readonly statuses: readonly StatusRange[]
  /** only requests from this wall time on */
  readonly sinceMs: number
  /** number of past requests to return; undefined: all */
  readonly tail: number | undefined
  readonly follow: boolean
}

/** The status of a request whose client disconnected before the response. */
export const CLIENT_LEFT = 499

/** The largest `tail`. The worker and the leader each hold this many entries in memory. */
export const MAX_TAIL = 10_000

/**
 * Parses a comma-separated list of HTTP statuses and ranges, such as `404,5xx,400-403`.
 * @throws {ValueError}
 */
export function statusRangesOf(text: string): readonly StatusRange[] {
  return itemsOf(text).map((item) => {
    const [, first, last = first] = /^([1-5](?:\d\d|\dx|xx))(?:-([1-5]\d\d))?$/.exec(item.toLowerCase()) ?? []
    const range: StatusRange = [Number(first?.replaceAll('x', '0')), Number(last?.replaceAll('x', '9'))]
    if (range[0] <= range[1]) return range
    throw invalid('status', item, 'must be like 404, 5xx or 400-403')
  })
}

export function matchesQuery({ Host, Route, Service, Status }: AccessEntry, query: AccessQuery): boolean {
  const { host, service, statuses } = query
  return (
    (service === '' || Service === service) &&
    (statuses.length === 0 || statuses.some(([least, most]) => least <= Status && Status <= most)) &&
    (host === '' || Route.split('/')[2] === host || Host.toLowerCase().replace(/\.?(?::\d*)?$/, '') === host)
  )
}
