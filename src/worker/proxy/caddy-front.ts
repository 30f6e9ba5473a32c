// Finds the client's address and scheme behind a "front" (a CDN or load balancer). Later handlers read them from CLIENT and SCHEME.

import type { ProxySettings } from '../../api/http/proxy-settings.ts'
import { type CaddyRoute, type Dialect, whenMatches } from './caddy-routes.ts'

export const CLIENT = '{http.vars.client_ip}'
export const SCHEME = '{http.vars.scheme}'

/** Replaces the front's address, which `reverse_proxy` would send. With one entry, a task may read the list from either end. */
export const ONLY_CLIENT = { 'X-Forwarded-For': [CLIENT] } as const

/** Matches the last value, which is the front's own if the front appends to the header. */
const SAYS_HTTPS = String.raw`(?i)(?:^|,)\s*(?:https|wss)\s*$`

/** The client address that is used if a trusted proxy's header has no valid address. */
const UNKNOWN = '0.0.0.0'
const MAX_ENTRIES = 8
/** An address may have brackets, a port and a zone, and an IPv4 address may be mapped to IPv6. */
const ENTRY_FORMS: readonly string[] = [
  String.raw`\[?(?:::ffff:)?(\d+(?:\.\d+){3})\]?(?::\d+)?`,
  String.raw`\[([\da-f:.]+)(?:%[\w.-]+)?\](?::\d+)?`,
  String.raw`([\da-f:.]+)(?:%[\w.-]+)?`,
]

/** Fields for a Caddy server. `later`: the listener wrappers that come after the PROXY protocol, such as TLS. */
export function frontFields(
  { trustedProxies, clientHeader, proxyProtocolFrom }: ProxySettings,
  later: readonly object[],
): object {
  // `skip`: a PROXY line from any other sender is not parsed, which makes its request invalid.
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

/** These routes must run before all others. */
export function frontRoutes(settings: ProxySettings, dialect: Dialect): readonly CaddyRoute[] {
  const { trustedProxies: ranges } = settings
  const client = dialect === '2.6' && { client_ip: '{http.request.remote.host}' }
  const direct = { handle: [{ handler: 'vars', scheme: '{http.request.scheme}', ...client }] }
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
 * Reads the header from the right, up to the first entry that is not a trusted address. The client may have forged the rest. Caddy's own
 * search skips entries that it cannot parse, and so would reach the forged part.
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
 * For port 80: a request that reached the front over HTTPS tries these routes first. If none matches, it continues with the http routes,
 * because a service needs no certificate here if the front has one.
 */
export function ifFrontHasHttps(
  { trustedProxies }: ProxySettings,
  routes: () => readonly CaddyRoute[],
): readonly CaddyRoute[] {
  if (trustedProxies.length === 0) return []
  return [{ match: [{ vars: { scheme: ['https'] } }], handle: [{ handler: 'subroute', routes: routes() }] }]
}
