// How Caddy passes a request to a task: which task it chooses, when it tries another one, and which responses it compresses.

import { STICKY_COOKIE } from '../../api/http/route-labels.ts'
import type { Backend } from '../../api/http/site.ts'
import { urlHost } from '../../api/http/url-host.ts'
import { BACKEND_SUFFIX, externalBackend, HELD_PREFIX } from '../../api/networks/backend-address.ts'
import { HOLD_MAX_MS } from '../../api/networks/data-plane.ts'
import { quoted } from '../../api/routes/go-regex.ts'
import type { Peer, Trust } from '../../api/routes/route.ts'
import { ONLY_CLIENT } from './caddy-front.ts'
import type { HeaderChanges } from './caddy-headers.ts'
import { type CaddyRoute, whenMatches } from './caddy-routes.ts'

const TYPES: readonly string[] = [
  ...['html', 'css', 'plain', 'javascript', 'csv', 'markdown', 'calendar', 'vtt', 'x-'].map((type) => `text/${type}*`),
  ...['json', 'javascript', 'x-javascript', 'xml', 'wasm'].map((type) => `application/${type}*`),
  ...['*+json*', '*+xml*', 'text/xml*', 'font/ttf*', 'font/otf*', 'image/x-icon*', 'image/vnd.microsoft.icon*'],
]

/** Restores the task's ETag. The encoder adds a suffix, and the task would not recognise that tag in If-Match or If-Range. */
const KEEP_ETAG = {
  handler: 'headers',
  response: { require: { headers: { Etag: [] } }, set: { Etag: ['{http.reverse_proxy.header.Etag}'] } },
} as const

const ENCODE = {
  handler: 'encode',
  encodings: { zstd: {}, gzip: {} },
  prefer: ['zstd', 'gzip'],
  match: { headers: { 'Content-Type': [] } },
} as const

/**
 * The `handle_response` entries that make a reverse proxy compress. Caddy's encoder delays the headers of every response that passes it,
 * even one that it does not compress. So these entries check the task's response headers first, and use the encoder only if they match.
 * Status 206 is left out: its range refers to uncompressed bytes.
 */
const COMPRESSION: readonly object[] = [
  {
    match: {
      status_code: [200, 201, 202, 203, 207, 4, 5],
      headers: { 'Content-Type': TYPES, 'Content-Encoding': null },
    },
    routes: [
      { match: [{ not: [{ method: ['HEAD'] }] }], handle: [KEEP_ETAG, ENCODE] },
      { handle: [{ handler: 'copy_response' }] },
    ],
  },
]

/** How long a request waits for a task that accepts it. */
const RETRY_MS = 5_000
const PEER_TIMEOUT_MS = 30_000
/**
 * Settings of the connection pool. A request fails if the task closes an idle connection just as the proxy reuses it, so the proxy must
 * close it first. By default, Starman waits 1 s, gunicorn 2 s, and Node.js, Apache and uvicorn 5 s.
 */
const POOLED = { idle_timeout: '750ms', max_idle_conns_per_host: 64 } as const
/**
 * Disables connection pooling. This is needed for an upstream if the same request may go on to a second upstream, as it does from an auth
 * server to a task. Caddy 2.11 keeps the address to dial in a variable of the request. If a pooled connection becomes free while a dial is
 * pending, the request moves on, and the dial reaches the second upstream. That connection would join the first upstream's pool, where an
 * application's 200 could be mistaken for a successful login.
 */
export const UNPOOLED = { enabled: false } as const
const NO_UPSTREAMS = 'no upstreams available$'
const NOT_CONNECTED = `^dial |${NO_UPSTREAMS}`
/** The error for an outside host. Caddy's own 503 would tell the client that the service has no running task. */
const NO_ADDRESS = {
  handler: 'error',
  status_code: 502,
  error: '{http.vars.service}: the host has no address, or only refused ones',
} as const
/** A `retry_match` that matches no request. Without it, Caddy retries every failed GET, even one that a task has already received. */
const ONLY_UNSENT: readonly object[] = [{ not: [{}] }]
/** The `try_duration` of a single attempt. Caddy keeps the body for another handler only if some duration is set. */
const ONCE = '1ns'

/**
 * Restores the client's Via header, because the entry that Caddy adds to it stops nginx from compressing. The name in `delete` expands to
 * `Via` only if the client has sent no such header.
 */
const CLIENTS_VIA = { set: { Via: ['{http.request.header.Via}'] }, delete: ['Via{http.request.header.Via}'] } as const

/** Sets a neutral Content-Type if the task sends none and forbids sniffing. Go would guess one, and could serve an upload as HTML. */
const NO_GUESSED_TYPE = {
  require: { status_code: [200, 206], headers: { 'Content-Type': null, 'X-Content-Type-Options': [] } },
  set: { 'Content-Type': ['application/octet-stream'] },
} as const

export interface Forwarding {
  readonly changes: HeaderChanges
  /** false if the request may go on to another upstream after the task, such as a server of error pages; see `UNPOOLED` */
  readonly isLastServer: boolean
}

/**
 * Handlers that forward a request to a task, with retries. The first attempt may use a pooled connection. If the task closes that
 * connection, Go's transport silently repeats a safe request at the same address. So a refused connection in the first attempt may mean
 * that this very request has crashed the task. To keep it from crashing all tasks, later attempts use only new connections, and stop at the
 * first task that accepts one.
 */
export function forward(to: Backend, { changes, isLastServer }: Forwarding): readonly object[] {
  const backend = { ...to, changes }
  const first = reverseProxy(backend, isLastServer ? POOLED : UNPOOLED, ONCE)
  const tryFor = (mostMs: number): object =>
    reverseProxy(backend, UNPOOLED, `${Math.min(backend.timeoutMs ?? mostMs, mostMs)}ms`)
  const fail = { handler: 'error', status_code: '{http.error.status_code}', error: '{http.error.message}' }
  const later = backend.external
    ? onError(tryFor(RETRY_MS), 'unresolved', NO_UPSTREAMS, NO_ADDRESS, fail)
    : onError(holdQuestion(backend), 'held', '^dial ', tryFor(HOLD_MAX_MS), tryFor(RETRY_MS))
  return [onError(first, 'unsent', NOT_CONNECTED, later, fail)]
}

/** Runs `attempt`. If it fails, `matched` follows for an error that matches `regex`, and `otherwise` for any other. */
function onError(attempt: object, name: string, regex: string, matched: object, otherwise: object): object {
  const routes = [...whenMatches(name, '{http.error.message}', regex, 'yes', [matched]), { handle: [otherwise] }]
  return { handler: 'subroute', routes: [{ handle: [attempt] }], errors: { routes } }
}

/**
 * Asks the node's name server whether the service's connections are held, since a reload for each hold would disturb all routes. The
 * handler always fails: with a refused dial if the name resolves, because nothing can listen on port 0, and else for lack of upstreams.
 */
function holdQuestion({ serviceId }: Backend): object {
  return {
    handler: 'reverse_proxy',
    dynamic_upstreams: upstreamsNamed(`${HELD_PREFIX}${serviceId}`, 0),
    load_balancing: { try_duration: ONCE, retry_match: ONLY_UNSENT },
  }
}

/** The common fields of a handler that sends a request to a server other than the route's tasks. */
export function forwardToPeer({ serviceId = '', external, origin, port, protocol, tls }: Peer): object {
  const backend = { serviceId, service: '', external, port, protocol, tls, timeoutMs: PEER_TIMEOUT_MS }
  const proxy = reverseProxy({ ...backend, compress: false, changes: {} }, UNPOOLED, `${RETRY_MS}ms`)
  if (serviceId) return proxy
  return { ...proxy, dynamic_upstreams: undefined, upstreams: [{ dial: `${new URL(origin).hostname}:${port}` }] }
}

/**
 * Caddy gets the addresses of the serving tasks from the node's name server, so tasks come and go without a reload. With one virtual
 * address for all tasks, Caddy's pooled connections would keep sending requests to a draining task.
 */
function reverseProxy(
  backend: Backend & { readonly changes: HeaderChanges },
  keepAlive: object,
  tryDuration: string,
): object {
  const { timeoutMs, protocol, proxyProtocol, compress = true, tls, hidesHost, changes } = backend
  // Over TLS, Caddy would otherwise set Host to the task's address.
  const host = hidesHost ? ownHost(backend) : tls && '{http.request.hostport}'
  return {
    handler: 'reverse_proxy',
    dynamic_upstreams: upstreamsOf(backend),
    load_balancing: {
      selection_policy: selectionPolicy(backend, tryDuration === ONCE),
      try_duration: tryDuration,
      try_interval: '100ms',
      retry_match: ONLY_UNSENT,
    },
    transport: {
      protocol: 'http',
      dial_timeout: '2s',
      compression: false,
      keep_alive: keepAlive,
      expect_continue_timeout: '1s',
      response_header_timeout: timeoutMs && `${timeoutMs}ms`,
      versions: protocol === 'h2c' ? ['h2c', '2'] : undefined,
      proxy_protocol: proxyProtocol,
      tls: tls && tlsOf(tls),
    },
    headers: {
      request: {
        set: { ...CLIENTS_VIA.set, ...ONLY_CLIENT, ...(host && { Host: [host] }), ...changes.set },
        delete: [...(changes.set?.Via ? [] : CLIENTS_VIA.delete), ...(changes.delete ?? [])],
      },
      response: NO_GUESSED_TYPE,
    },
    handle_response: compress ? COMPRESSION : undefined,
    flush_interval: '100ms',
    stream_close_delay: '876000h',
  }
}

/** The Host header that names the server itself. */
function ownHost({ external, port, tls }: Backend): string {
  if (!external) return '{http.reverse_proxy.upstream.hostport}'
  return port === (tls ? 443 : 80) ? urlHost(external) : `${urlHost(external)}:${port}`
}

/**
 * Caddy never resolves an outside host itself, and dials no address from the label: the node's name server leaves out the addresses that
 * would lead into the node or another stack. Such a host may have addresses of both families.
 */
function upstreamsOf({ serviceId, external, port }: Backend): object {
  if (!external) return upstreamsNamed(serviceId, port)
  return { ...upstreamsNamed(externalBackend(serviceId, port), port), versions: undefined }
}

/** Tasks have only IPv4 addresses (see `backendAddress`), whatever their own networks have. */
function upstreamsNamed(name: string, port: number): object {
  const versions = { ipv4: true, ipv6: false }
  return { source: 'a', name: `${name}${BACKEND_SUFFIX}.`, port: String(port), refresh: '100ms', versions }
}

function tlsOf({ name, roots, verifies }: Trust): object {
  return {
    server_name: name || '{http.request.host}',
    ca: roots && { provider: 'inline', trusted_ca_certs: roots },
    insecure_skip_verify: !verifies,
  }
}

/**
 * How Caddy chooses a task. For a sticky service, a cookie keeps each client on one task. The cookie's value is a hash of the task's
 * address, the same on every node. An outside host is first tried at its first address, because Go sorts those last that it has no route to.
 */
function selectionPolicy(backend: Backend, isFirstAttempt: boolean): object {
  if (backend.sticky) return { policy: 'cookie', name: cookieOf(backend), secret: backend.serviceId }
  return { policy: backend.external && isFirstAttempt ? 'first' : 'random' }
}

/** A matcher for the clients that this sticky service has served. */
export function hasCookieOf(backend: Backend): object {
  return { header_regexp: { Cookie: { pattern: String.raw`\b\Q${cookieOf(backend)}\E=` } } }
}

/**
 * Renames a sticky cookie without a service's id to the service's own, if the request lacks that one. No proxy sets such a cookie any more,
 * but the chains of 0.9.0 have this route, and other chains would cost a reload (proxy-loader.ts).
 */
export function adoptSharedCookie(backend: Backend): readonly CaddyRoute[] {
  if (backend.sticky !== STICKY_COOKIE) return []
  const rename = { search_regexp: String.raw`\b${STICKY_COOKIE}=`, replace: `${cookieOf(backend)}=` }
  return [
    {
      match: [{ not: [hasCookieOf(backend)] }],
      handle: [{ handler: 'headers', request: { replace: { Cookie: [rename] } } }],
    },
  ]
}

/** Removes the attributes that Caddy adds to the sticky cookie since 2.11.3. `HttpOnly` would hide the cookie from an application's scripts. */
export function plainStickyCookie({ sticky }: Backend): readonly CaddyRoute[] {
  if (!sticky) return []
  const cookie = String.raw`(?:${quoted(sticky)}|${STICKY_COOKIE}_\w+)=[0-9a-f]{64}; Path=/`
  const search_regexp = `^(${cookie}); HttpOnly(?:; SameSite=Lax|(; Secure; SameSite=None))$`
  const replace = { 'Set-Cookie': [{ search_regexp, replace: '$1$2' }] }
  return [{ handle: [{ handler: 'headers', response: { deferred: true, replace } }] }]
}

/** The name of a service's sticky cookie. Services can share a host, so each gets its own name, unless the user has chosen one. */
function cookieOf({ sticky = '', serviceId }: Backend): string {
  return sticky === STICKY_COOKIE ? `${sticky}_${serviceId.slice(0, 12)}` : sticky
}
