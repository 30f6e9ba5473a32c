// Caddy's handlers for header changes that route labels request, and for CORS.

import { STICKY_COOKIE } from '../../api/http/route-labels.ts'
import { quoted } from '../../api/routes/go-regex.ts'
import type { Header, Step } from '../../api/routes/route.ts'
import { withoutClientHeaders } from './caddy-forwarded-headers.ts'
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
