// Writes Caddy's JSON configuration for a set of sites. Caddy's own certificate management is off: the proxy contacts
// neither an ACME server nor an OCSP server, and writes no key to a disk.

import { hasUpstreamProxy } from '../../api/http/proxy-settings.ts'
import { PROXY_FOLDER, type Site } from '../../api/http/site.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { Frame } from '../proxy-driver.ts'
import { ACCESS_LOG, ACCESS_LOGGER, LOG_FIELDS } from './caddy-access-log.ts'
import { frontFields, frontRoutes, ifFrontHasHttps } from './caddy-front.ts'
import { forwardedHeaders } from './caddy-headers.ts'
import {
  CONNECTION_POLICIES,
  certificateAutomation,
  certificateServer,
  hasOddNames,
  ifChallenged,
  type Lookup,
  lookupRoutes,
  namedRoutes,
} from './caddy-lookup.ts'
import { PROBE_SERVER, PROBE_UNLOGGED } from './caddy-probe.ts'
import { answer, type CaddyRoute } from './caddy-routes.ts'

const STATUS = '{http.error.status_code}'

/** The routes for the `errors` field of a Caddy server. Without them, Caddy answers a failed request with an empty page. */
const FAILURE_PAGES: readonly CaddyRoute[] = [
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
const LOGS = {
  default: {
    level: 'WARN',
    exclude: ['http.handlers.reverse_proxy', 'http.log.error', 'tls.handshake', ACCESS_LOGGER],
  },
  failures: { level: 'DEBUG', include: ['http.log.error'] },
} as const

export const ADMIN_SOCKET = 'admin.sock'

/** The configuration with which Caddy starts. It has no routes, and only opens the admin socket. */
export const START_CONFIG = {
  admin: { listen: `unix/${PROXY_FOLDER}/${ADMIN_SOCKET}`, origins: ['127.0.0.1'], config: { persist: false } },
  logging: { logs: LOGS },
} as const

const NOT_FOUND: CaddyRoute = { handle: [answer(404, 'No service has this route.\n')] }

/** @param sites Only the certificates of those with odd names become part of the configuration. Caddy finds all else in the table. */
export function caddyConfig(sites: readonly Site[], { thumbprint, settings }: Frame, lookup: Lookup): object {
  const { logsAccess } = settings
  const first = [
    ...(logsAccess ? [LOG_FIELDS, PROBE_UNLOGGED] : []),
    ...frontRoutes(settings),
    forwardedHeaders(settings),
  ]
  const challenge = challengeRoutes(thumbprint, ifChallenged)
  // The ACME server may ask for a new host before this proxy has its site.
  const unrouted = challengeRoutes(thumbprint, (handle) => [{ handle }])
  const pairs = new Map(
    sites
      .filter(hasOddNames)
      .sort((a, b) => compareText(a.host, b.host))
      .flatMap(({ certificate }) => (certificate ? [[certificate.certPem, certificate.keyPem] as const] : [])),
  )
  const server = (routes: readonly CaddyRoute[]): object => ({
    automatic_https: { disable: true },
    read_header_timeout: '1m',
    errors: { routes: FAILURE_PAGES },
    logs: logsAccess ? {} : undefined,
    routes: [...first, ...routes, NOT_FOUND],
    named_routes: namedRoutes(lookup),
  })
  const http = {
    ...server([
      ...challenge,
      ...ifFrontHasHttps(settings, lookupRoutes('https')),
      ...lookupRoutes('http'),
      ...unrouted,
    ]),
    ...frontFields(settings, []),
    listen: [':80'],
    // With h2c, Go before 1.26.6 never closes a silent connection (GO-2026-6089). Without it, clients that speak only h2c would fail.
    protocols: ['h1', 'h2', 'h2c'],
  }
  const https = {
    // Answer ACME challenges here too if a CDN or load balancer is in front of the proxy: it may redirect the ACME server to HTTPS.
    ...server([...(hasUpstreamProxy(settings) ? challenge : []), ...lookupRoutes('https')]),
    ...frontFields(settings, [{ wrapper: 'tls' }]),
    listen: [':443'],
    tls_connection_policies: CONNECTION_POLICIES,
  }
  const load_pem = [...pairs].map(([certificate, key]) => ({ certificate, key }))
  return {
    ...START_CONFIG,
    logging: { logs: { ...LOGS, access: logsAccess ? ACCESS_LOG : undefined } },
    apps: {
      http: { servers: { http, https, probe: PROBE_SERVER, certificates: certificateServer(lookup) } },
      tls: {
        certificates: { load_pem },
        automation: certificateAutomation(lookup),
        disable_ocsp_stapling: true,
      },
    },
  }
}

/**
 * Answers an HTTP-01 challenge (RFC 8555 §8.3) with any token. That is safe, since only the owner of the account's key can use the answer.
 * @param where the routes that choose which challenges get the answer
 */
function challengeRoutes(
  thumbprint: string,
  where: (handle: readonly object[]) => readonly CaddyRoute[],
): readonly CaddyRoute[] {
  if (!thumbprint) return []
  const match = [{ path_regexp: { name: 'acme', pattern: String.raw`^/\.well-known/acme-challenge/([\w-]+)$` } }]
  const routes = where([answer(200, `{http.regexp.acme.1}.${thumbprint}`)])
  return [{ match, handle: [{ handler: 'subroute', routes }] }]
}
