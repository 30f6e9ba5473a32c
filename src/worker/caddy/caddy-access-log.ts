// Configures and parses Caddy's access log. Caddy writes and rotates the files itself, so it never waits for swarmd or the engine.

import { type AccessEntry, CLIENT_LEFT } from '../../api/http/access-log.ts'
import type { Backend } from '../../api/http/site.ts'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { CaddyRoute } from './caddy-routes.ts'

/** The folder of the access log in the proxy's container. An anonymous volume is mounted there. */
export const LOG_FOLDER = '/run/swarmctl-log'
export const ACCESS_LOGGER = 'http.log.access'

/**
 * Fields that are removed from the log. Any header may carry a password or a session token, so all headers are removed here, and `APPENDED`
 * adds back two harmless ones.
 */
const DROPPED: readonly string[] = [
  'request>headers',
  'request>tls',
  'request>remote_ip',
  'request>remote_port',
  'resp_headers',
]
const APPENDED = {
  route: '{http.vars.route}',
  service: '{http.vars.service}',
  upstream: '{http.reverse_proxy.upstream.hostport}',
  agent: '{http.request.header.User-Agent}',
  referer: '{http.request.header.Referer}',
} as const

export const ACCESS_LOG: object = {
  include: [ACCESS_LOGGER],
  writer: { output: 'file', filename: `${LOG_FOLDER}/access.log`, roll_size_mb: 10, roll_keep: 3, roll_gzip: false },
  encoder: {
    format: 'filter',
    wrap: { format: 'json', level_key: '', name_key: '', message_key: '' },
    fields: Object.fromEntries(DROPPED.map((field) => [field, { filter: 'delete' }])),
  },
}

/** Adds the fields of `APPENDED` to a request's log line. This route must come before all others. */
export const LOG_FIELDS: CaddyRoute = {
  handle: Object.entries(APPENDED).map(([key, value]) => ({ handler: 'log_append', key, value })),
}

/**
 * A handler that tells the log which route and service have taken the request. An outside host follows the service's name after a space,
 * because a field of its own would cost every request of every route one more handler.
 */
export function logAs({ service, external }: Backend, route?: string): object {
  return {
    handler: 'vars',
    ...(route !== undefined && { route }),
    service: external ? `${service} ${external}` : service,
  }
}

export interface LoggedRequest extends Partial<Record<keyof typeof APPENDED | 'user_id', unknown>> {
  /** the wall time at which the request was logged, in seconds since 1970 */
  readonly ts: number
  /** how long the request took, in seconds */
  readonly duration: number
  readonly status: number
  readonly size: unknown
  /** the host outside the cluster that the service stood for */
  readonly external?: string | undefined
  readonly request: Partial<Record<'client_ip' | 'method' | 'host' | 'uri' | 'proto', unknown>>
}

const MAX_TEXT = 2_048
const MAX_SECONDS = 1e11

/** Parses a line of the access log. Returns undefined for an incomplete line, which a full disk can cause. */
export function parseLogLine(line: string): LoggedRequest | undefined {
  const logged = tryJson(line) as LoggedRequest | undefined
  const isWhole = logged?.request && [logged.ts, logged.duration, logged.status].every(isAmount)
  if (!isWhole) return undefined
  if (typeof logged.service !== 'string' || !logged.service.includes(' ')) return logged
  const [service, external] = logged.service.split(' ')
  return { ...logged, service, external }
}

export function statusOf({ status }: LoggedRequest): number {
  return status || CLIENT_LEFT
}

export function accessEntry(logged: LoggedRequest): AccessEntry {
  const { request } = logged
  return {
    Time: formatTime(logged.ts * 1e3),
    Client: textOf(request.client_ip),
    Method: textOf(request.method),
    Host: textOf(request.host),
    URI: textOf(request.uri),
    Protocol: textOf(request.proto),
    Status: statusOf(logged),
    Bytes: isAmount(logged.size) ? logged.size : 0,
    DurationMs: Math.round(logged.duration * 1e6) / 1e3,
    Route: textOf(logged.route),
    Service: textOf(logged.service),
    ...(logged.external && { External: textOf(logged.external) }),
    User: textOf(logged.user_id),
    UserAgent: textOf(logged.agent),
    Referer: textOf(logged.referer),
  }
}

function isAmount(value: unknown): value is number {
  return typeof value === 'number' && value >= 0 && value < MAX_SECONDS
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value.slice(0, MAX_TEXT) : ''
}
