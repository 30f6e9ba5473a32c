// Configures Caddy's access log, which proxy/access-log.ts reads.

import type { Backend } from '../../api/http/site.ts'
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
