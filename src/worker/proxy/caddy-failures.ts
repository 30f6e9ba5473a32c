// Error pages and log settings for requests that the proxy cannot serve.

import { ACCESS_LOGGER } from './caddy-access-log.ts'
import { answer, type CaddyRoute } from './caddy-routes.ts'

const STATUS = '{http.error.status_code}'

/** The routes for the `errors` field of a Caddy server. Without them, Caddy answers a failed request with an empty page. */
export const FAILURE_PAGES: readonly CaddyRoute[] = [
  ...(
    [
      [502, 'The service gave no valid answer.'],
      [503, 'The service has no running task.'],
      [504, 'The service did not answer in time.'],
    ] as const
  ).map(([status, text]) => ({
    match: [{ vars: { [STATUS]: [String(status)] } }],
    handle: [answer(status, `${text}\n`)],
  })),
  { handle: [{ ...answer(0, '{http.error.status_text}\n'), status_code: STATUS }] },
]

/**
 * Caddy's log settings, which give one line for each failed request. `failures` has the level DEBUG, because Caddy writes that line at
 * DEBUG if an error page has handled the failure. Two noisy loggers are excluded: the reverse proxy logs each lookup of a service without
 * tasks, and the TLS handshake logs each unknown host name.
 */
export const LOGS = {
  default: {
    level: 'WARN',
    exclude: ['http.handlers.reverse_proxy', 'http.log.error', 'tls.handshake', ACCESS_LOGGER],
  },
  failures: { level: 'DEBUG', include: ['http.log.error'] },
} as const
