// Finds the client's address and scheme behind a "front" (a CDN or load balancer). Later handlers read them from CLIENT and SCHEME.

import type { ProxySettings } from '../../api/http/proxy-settings.ts'
import { type CaddyRoute, whenMatches } from './caddy-routes.ts'

export const CLIENT = '{http.vars.client_ip}'
export const SCHEME = '{http.vars.scheme}'

/**
 * Sets X-Forwarded-For to the client's address alone, where Caddy would send the address of the CDN or load balancer. With a single entry,
 * it does not matter from which end a task reads the list.
 */
export const ONLY_CLIENT = { 'X-Forwarded-For': [CLIENT] } as const

/** Matches an X-Forwarded-Proto whose last value is https or wss. The last value is the one that a CDN or load balancer has appended. */
const SAYS_HTTPS = String.raw`(?i)(?:^|,)\s*(?:https|wss)\s*$`

/** The client address that is used if a trusted proxy's header has no valid address. */
const UNKNOWN = '0.0.0.0'
const MAX_ENTRIES = 8
/** The forms of one entry in the header with client addresses: with or without brackets, port and zone, or IPv4 mapped into IPv6. */
const ENTRY_FORMS: readonly string[] = [
  String.raw`\[?(?:::ffff:)?(\d+(?:\.\d+){3})\]?(?::\d+)?`,
  String.raw`\[([\da-f:.]+)(?:%[\w.-]+)?\](?::\d+)?`,
  String.raw`([\da-f:.]+)(?:%[\w.-]+)?`,
]

/**
 * The fields of a Caddy server that configure the PROXY protocol and the trusted proxies.
 * @param later the listener wrappers that come after the PROXY protocol, such as TLS
 */
export function frontFields(
  { trustedProxies, clientHeader, proxyProtocolFrom }: ProxySettings,
  later: readonly object[],
): object {
  // With `skip`, a PROXY line from a sender that is not in `allow` is not parsed, which makes that sender's request invalid.
  const proxyProtocol = { wrapper: 'proxy_protocol', allow: proxyProtocolFrom, fallback_policy: 'skip', timeout: '5s' }
  return {
    ...(proxyProtocolFrom.length > 0 && { listener_wrappers: [proxyProtocol, ...later] }),
    ...(trustedProxies.length > 0 && {
      trusted_proxies: { source: 'static', ranges: trustedProxies },
      // Caddy's own detection of the client is used only for requests that fail before `frontRoutes`.
      client_ip_headers: [clientHeader],
      trusted_proxies_strict: 1,
    }),
  }
}

/** Routes that set CLIENT and SCHEME for a request. They must come before all routes that read these. */
export function frontRoutes(settings: ProxySettings): readonly CaddyRoute[] {
  const { trustedProxies: ranges } = settings
  const direct = { handle: [{ handler: 'vars', scheme: '{http.request.scheme}' }] }
  if (ranges.length === 0) return [direct]
  const secure = [{ handler: 'vars', scheme: 'https' }]
  const routes = [
    ...whenMatches('front', '{http.request.header.X-Forwarded-Proto}', SAYS_HTTPS, 'yes', secure),
    ...clientRoutes(settings, 0),
    { match: [{ not: [{ client_ip: { ranges: ['0.0.0.0/0', '::/0'] } }] }], handle: [clientIs(UNKNOWN)] },
  ]
  return [direct, { match: [{ remote_ip: { ranges } }], handle: [{ handler: 'subroute', routes }] }]
}

/**
 * Finds the client's address: reads the client header from the right, and takes the first entry that is not a trusted proxy. Entries
 * further left may be forged by the client. Caddy's own search is not used, because it skips entries that it cannot parse, and so could
 * reach the forged ones.
 */
function clientRoutes(settings: ProxySettings, skipped: number): readonly CaddyRoute[] {
  const result = `{swarmctl.client${skipped}}`
  const rest = `(?:,[^,]*){${skipped}}$`
  const forms = skipped < MAX_ENTRIES ? ENTRY_FORMS : []
  const entry = {
    handler: 'map',
    source: `{http.request.header.${settings.clientHeader}}`,
    destinations: [result],
    mappings: [
      ...forms.map((form) => ({ input_regexp: String.raw`(?i)(?:^|,)\s*${form}\s*${rest}`, outputs: ['$1'] })),
      { input_regexp: skipped === 0 ? '.' : rest, outputs: [UNKNOWN] },
    ],
    defaults: ['{http.request.remote.host}'],
  }
  const take = { handle: [entry, clientIs(result)] }
  if (skipped === MAX_ENTRIES) return [take]
  const isProxy = { client_ip: { ranges: settings.trustedProxies }, not: [{ vars: { client_ip: [UNKNOWN] } }] }
  return [take, { match: [isProxy], handle: [{ handler: 'subroute', routes: clientRoutes(settings, skipped + 1) }] }]
}

function clientIs(address: string): object {
  return { handler: 'vars', client_ip: address }
}

/**
 * For the server on port 80: a request that has reached the CDN or load balancer over HTTPS tries these routes first. If none matches, the
 * request continues with the http routes, because a service needs no certificate on this proxy if the CDN or load balancer has one.
 */
export function ifFrontHasHttps(
  { trustedProxies }: ProxySettings,
  routes: readonly CaddyRoute[],
): readonly CaddyRoute[] {
  if (trustedProxies.length === 0) return []
  return [{ match: [{ vars: { scheme: ['https'] } }], handle: [{ handler: 'subroute', routes }] }]
}
