// Turns one route into Caddy's routes (https://caddyserver.com/docs/json/apps/http/servers/routes/). Caddy replaces
// {placeholders} in most strings, also with files and environment variables. Values from labels contain no braces (see
// route-values.ts), and `page` neutralizes those of a maintenance page.

import { BACKEND_SUFFIX } from '../../api/http/backend-address.ts'
import { type Step, UNAVAILABLE } from '../../api/http/route.ts'
import type { Backend, SiteRoute } from '../../api/http/site.ts'

export interface CaddyRoute {
  readonly match?: readonly object[]
  readonly handle: readonly object[]
  /** Only the first matching route of a group runs. */
  readonly group?: string
}

/** Caddy 2.6 cannot keep WebSockets across a reload, and cannot send the PROXY protocol. */
export type Dialect = 'current' | '2.6'

/** How long a request waits for a task that accepts it. */
const RETRY_MS = 5_000

export function routeHandlers({ steps, backend, canary }: SiteRoute, dialect: Dialect): readonly CaddyRoute[] {
  return [
    ...steps.flatMap(stepRoutes),
    ...(canary
      ? whenMatches(
          'canary',
          '{http.request.uuid}',
          shareRegex(canary.percent),
          'yes',
          forward(canary.backend, dialect),
        )
      : []),
    { handle: forward(backend, dialect) },
  ]
}

export function answer(status: number, body: string, type = 'text/plain'): object {
  return {
    handler: 'static_response',
    status_code: status,
    headers: { 'Content-Type': [`${type}; charset=utf-8`] },
    body,
  }
}

/** 307 and 308 keep the method and the body of the request. */
export function redirect(location: string, permanent: boolean): object {
  return { handler: 'static_response', status_code: permanent ? 308 : 307, headers: { Location: [location] } }
}

/** Runs `handle` if `source` matches `regex`. The placeholder {swarmctl.NAME} then has `output`, with the groups filled in. */
export function whenMatches(
  name: string,
  source: string,
  regex: string,
  output: string,
  handle: readonly object[],
): readonly CaddyRoute[] {
  const result = `{swarmctl.${name}}`
  const mappings = [{ input_regexp: regex, outputs: [output] }]
  return [
    { handle: [{ handler: 'map', source, destinations: [result], mappings, defaults: ['-'] }] },
    { match: [{ not: [{ vars: { [result]: ['-'] } }] }], handle },
  ]
}

function stepRoutes(step: Step, index: number): readonly CaddyRoute[] {
  switch (step.kind) {
    case 'allow':
      return [{ match: [{ not: [{ remote_ip: { ranges: step.ranges } }] }], handle: [answer(403, 'Forbidden\n')] }]
    case 'basic-auth': {
      const accounts = step.users.map(({ name, bcrypt }) => ({ username: name, password: btoa(bcrypt) }))
      return [{ handle: [{ handler: 'authentication', providers: { http_basic: { accounts, hash_cache: {} } } }] }]
    }
    case 'max-body':
      // Caddy's own limit strikes only after the back end has read that much.
      return [
        {
          match: [{ header_regexp: { 'Content-Length': { pattern: aboveRegex(step.sizeBytes) } } }],
          handle: [answer(413, 'Content Too Large\n')],
        },
        { handle: [{ handler: 'request_body', max_size: step.sizeBytes }] },
      ]
    case 'strip-prefix':
      return step.prefixes.map((prefix) => ({
        group: `strip${index}`,
        match: [{ path: [`${prefix}*`] }],
        handle: [
          rewrite(`(?i)^${prefix.replace(/[.+]/g, '\\$&')}/?`, '/'),
          { handler: 'headers', request: { set: { 'X-Forwarded-Prefix': [prefix] } } },
        ],
      }))
    case 'add-prefix':
      return [{ handle: [rewrite('^/', `${step.prefix}/`)] }]
    case 'redirect':
      return [
        {
          handle: [
            redirect(`${step.scheme}://${step.host || '{http.request.host}'}{http.request.uri}`, step.permanent),
          ],
        },
      ]
    case 'redirect-regex': {
      // Like Traefik, this keeps the parts of the URL before and after the match.
      const to = step.to.replace(/\$(\d)/g, (_, group: string) => `\${${Number(group) + 1}}`)
      const url = '{http.request.scheme}://{http.request.hostport}{http.request.uri}'
      const handle = [redirect(`{swarmctl.to${index}}`, step.permanent)]
      return whenMatches(`to${index}`, url, `^(.*?)(?:${step.regex})(?P<rest>.*)$`, `\${1}${to}\${rest}`, handle)
    }
    case 'unavailable':
      return [{ handle: page(step.html) }]
  }
}

function rewrite(find: string, replace: string): object {
  return { handler: 'rewrite', path_regexp: [{ find, replace }] }
}

/** Caddy replaces placeholders once, so a brace that comes out of a placeholder stays text. */
function page(html: string): readonly object[] {
  const body = html.replace(/[{\\]/g, (sign) => (sign === '{' ? '{http.vars.brace}' : '{http.vars.backslash}'))
  return [{ handler: 'vars', brace: '{', backslash: '\\' }, answer(503, body, 'text/html')]
}

/** Matches the decimal numbers above `limit`. */
export function aboveRegex(limit: number): string {
  const text = String(limit)
  const asLong = text
    .split('')
    .map((digit, at) => `${text.slice(0, at)}[^0-${digit}]${'.'.repeat(text.length - at - 1)}`)
  return `^0*(?:[1-9]${'.'.repeat(text.length)}+|${asLong.join('|')})$`
}

/** Matches this share of all random UUIDs: those whose first three digits are below a limit. */
export function shareRegex(percent: number): string {
  if (percent === 100) return '^.'
  const limit = Math.round((percent * 0x1000) / 100)
    .toString(16)
    .padStart(3, '0')
  const below = limit.split('').flatMap((digit, at) => (digit === '0' ? [] : [`${limit.slice(0, at)}[^${digit}-f]`]))
  return `^(?:${below.join('|')})`
}

/**
 * Caddy asks the node's name server for the serving tasks, so tasks come and go without a reload. Behind one address
 * for all tasks, its open connections would keep bringing requests to a task that drains.
 */
function forward(
  { serviceId, port, sticky, timeoutMs, protocol, proxyProtocol }: Backend,
  dialect: Dialect,
): readonly object[] {
  if (proxyProtocol && dialect === '2.6') return stepRoutes(UNAVAILABLE, 0)[0]!.handle
  const transport = {
    protocol: 'http',
    dial_timeout: '2s',
    compression: false,
    // A request fails if the back end closes its idle connection just then. Node.js and Apache do so after 5 s.
    keep_alive: { idle_timeout: '4s', max_idle_conns_per_host: 64 },
    response_header_timeout: timeoutMs && `${timeoutMs}ms`,
    versions: protocol === 'h2c' ? ['h2c', '2'] : undefined,
    proxy_protocol: proxyProtocol,
  }
  const proxy = {
    handler: 'reverse_proxy',
    dynamic_upstreams: { source: 'a', name: `${serviceId}${BACKEND_SUFFIX}.`, port: String(port), refresh: '100ms' },
    load_balancing: {
      selection_policy: sticky ? { policy: 'cookie', name: sticky, secret: serviceId } : { policy: 'random' },
      try_duration: `${Math.min(timeoutMs ?? RETRY_MS, RETRY_MS)}ms`,
      try_interval: '100ms',
    },
    transport,
    stream_close_delay: dialect === 'current' ? '24h' : undefined,
  }
  return [proxy]
}
