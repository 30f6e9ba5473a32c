// Caddy's handlers for headers: the changes that route labels request, CORS, and the request headers that tasks trust to come from the
// proxy, such as X-Forwarded-Proto. No client may set those trusted headers.

import type { ProxySettings } from '../../api/http/proxy-settings.ts'
import { STICKY_COOKIE } from '../../api/http/route-labels.ts'
import { quoted } from '../../api/routes/go-regex.ts'
import type { Header, Step } from '../../api/routes/route.ts'
import { CLIENT, SCHEME } from './caddy-front.ts'
import type { CaddyRoute } from './caddy-routes.ts'

export interface HeaderChanges {
  readonly set?: Readonly<Record<string, readonly string[]>>
  readonly delete?: readonly string[]
}

/**
 * Matches the headers that the proxy sets at the moment of forwarding. A route label's change to one of them must be applied at that moment
 * too, or it would be overwritten.
 */
const LATE = /^(Host|Via|X-Forwarded-(For|Host|Proto))$/

/** Escapes the braces in a text, so that Caddy does not read them as placeholders. */
export function literal(text: string): string {
  return text.replace(/[{}]/g, '\\$&')
}

export function removeFromRequest(names: readonly string[]): readonly object[] {
  return names.length > 0 ? [withoutClientHeaders(names)] : []
}

export function setInRequest(name: string, value: string): object {
  return { handler: 'headers', request: { set: { [name]: [value] } } }
}

export function headerRoutes({ request, response }: Extract<Step, { kind: 'headers' }>): readonly CaddyRoute[] {
  const early = request.filter(({ name }) => name !== 'Host')
  const { set } = changesOf(early)
  const handle = [
    ...removeFromRequest(early.map(({ name }) => name)),
    ...(early.some(({ value }) => value) ? [{ handler: 'headers', request: { set } }] : []),
    ...(response.length > 0 ? inAnswer(changesOf(response)) : []),
  ]
  return handle.length > 0 ? [{ handle }] : []
}

/** The changes that a route's steps make to the headers that match LATE. They are applied when the request is forwarded. */
export function lateChanges(steps: readonly Step[]): HeaderChanges {
  const all = steps.flatMap((step) => (step.kind === 'headers' ? step.request : []))
  const last = new Map(all.map((header) => [header.name, header]))
  return changesOf([...last.values()].filter(({ name }) => LATE.test(name)))
}

export function corsRoutes(step: Extract<Step, { kind: 'cors' }>): readonly CaddyRoute[] {
  const list = (name: string, items: readonly string[]) =>
    items.length > 0 ? { [`Access-Control-${name}`]: [items.join(',')] } : {}
  const credentials = list('Allow-Credentials', step.credentials ? ['true'] : [])
  const isOpen = step.origins.includes('*')
  const patterns = [...step.origins.map((origin) => `^${quoted(origin)}$`), ...step.originRegexes]
  const pattern = patterns.map((one) => `(?:${one})`).join('|')
  const allowed: CaddyRoute = {
    ...(!isOpen && { match: [{ header_regexp: { Origin: { pattern } } }] }),
    handle: inAnswer({ set: list('Allow-Origin', [isOpen ? '*' : '{http.request.header.Origin}']) }),
  }
  const headers = {
    ...credentials,
    ...list('Allow-Headers', step.headers),
    ...list('Allow-Methods', step.methods),
    ...list('Max-Age', [String(step.maxAgeSeconds)]),
  }
  return [
    ...(patterns.length > 0 ? [allowed] : []),
    {
      match: [{ method: ['OPTIONS'], header: { Origin: ['*'], 'Access-Control-Request-Method': ['*'] } }],
      handle: [{ handler: 'static_response', status_code: 200, headers }],
    },
    {
      handle: [
        ...inAnswer({ set: { ...credentials, ...list('Expose-Headers', step.exposed) } }),
        ...(step.varies ? [{ handler: 'headers', response: { add: { Vary: ['Origin'] } } }] : []),
      ],
    },
  ]
}

/** Replaces the attributes of a cookie that the proxy sets. */
export function cookieRoutes({ name, attributes }: Extract<Step, { kind: 'cookie' }>): readonly CaddyRoute[] {
  const replace = {
    'Set-Cookie': [
      { search_regexp: `^((?:${quoted(name)}|${STICKY_COOKIE}_\\w+)=[^;]*).*`, replace: `$1; ${attributes}` },
    ],
  }
  return [{ handle: [{ handler: 'headers', response: { deferred: true, replace } }] }]
}

/** Handlers that change response headers twice: at once, for Caddy's own error responses, and deferred, to override the task's headers. */
function inAnswer(changes: HeaderChanges): readonly object[] {
  return [false, true].map((deferred) => ({ handler: 'headers', response: { ...changes, deferred } }))
}

function changesOf(headers: readonly Header[]): HeaderChanges {
  return {
    set: Object.fromEntries(headers.flatMap(({ name, value }) => (value ? [[name, [literal(value)]]] : []))),
    delete: headers.flatMap(({ name, value }) => (value ? [] : name)),
  }
}

/** CGI, WSGI and PHP turn these characters of a header's name into `_`, so an application cannot tell such names apart. */
const SEPARATORS: readonly string[] = ['-', '_', '.']

const FORWARDED: readonly string[] = ['For', 'Host', 'Method', 'Port', 'Prefix', 'Proto', 'Server', 'Uri', 'Tls*']

/**
 * Returns the route that sets the trusted request headers. It runs after `frontRoutes` and before the sites' routes. X-Forwarded-For and
 * X-Forwarded-Host are set later, when Caddy forwards the request.
 */
export function forwardedHeaders({ clientHeader }: ProxySettings): CaddyRoute {
  const set = {
    [clientHeader]: [CLIENT],
    'X-Real-Ip': [CLIENT],
    'X-Forwarded-Port': ['{swarmctl.port}'],
    'X-Forwarded-Proto': [SCHEME],
  }
  const port = {
    handler: 'map',
    source: `${SCHEME} {http.request.hostport}`,
    destinations: ['{swarmctl.port}'],
    mappings: [
      { input_regexp: String.raw`:(\d+)$`, outputs: ['$1'] },
      { input_regexp: '^https', outputs: ['443'] },
    ],
    defaults: ['80'],
  }
  const removed = [
    'Forwarded',
    ...spellings('X-Real-Ip'),
    ...(/^X-Forwarded-/i.test(clientHeader) ? [] : spellings(clientHeader)),
    ...FORWARDED.map((name) => `X-Forwarded-${name}`),
    // These few broad patterns cover the other spellings, because each pattern with `*` costs Caddy a pass over all headers.
    ...['X-Forwarded_*', 'X-Forwarded.*', 'X_Forwarded*', 'X.Forwarded*'],
  ]
  const own = [...Object.keys(set), 'X-Forwarded-Prefix'].join('|')
  return { handle: [port, removal(removed, own), { handler: 'headers', request: { set } }] }
}

/** A handler that removes these headers in every spelling, so that a later handler can set them. */
function withoutClientHeaders(names: readonly string[]): object {
  return removal(names.flatMap(spellings), names.map((name) => name.replace(/[^\w-]/g, '\\$&')).join('|'))
}

/**
 * A handler that deletes the request headers `names`. It also removes the names that match `own` from the Connection header: when Caddy
 * forwards a request, it drops the headers listed there, even if the proxy has set them itself.
 */
function removal(names: readonly string[], own: string): object {
  const replace = { Connection: [{ search_regexp: `(?i)${own}`, replace: '!' }] }
  return { handler: 'headers', request: { delete: names, replace } }
}

/** All spellings of a name with any of SEPARATORS, hyphens first. Case needs no variants, since Caddy ignores it. */
function spellings(name: string): readonly string[] {
  const [first = '', ...words] = name.split(/[-_.]/)
  return words.reduce(
    (starts: readonly string[], word) => starts.flatMap((start) => SEPARATORS.map((sign) => `${start}${sign}${word}`)),
    [first],
  )
}
