// The steps of a route in which Caddy sends a request to a server other than the route's tasks: forward auth, and error pages.

import { quoted } from '../../api/routes/go-regex.ts'
import type { Peer, Step } from '../../api/routes/route.ts'
import { forwardToPeer } from './caddy-forward.ts'
import { ONLY_CLIENT, SCHEME } from './caddy-front.ts'
import { removeFromRequest, setInRequest } from './caddy-headers.ts'
import type { CaddyRoute } from './caddy-routes.ts'

type ForwardAuth = Extract<Step, { kind: 'forward-auth' }>

/**
 * Headers that are not passed on to an auth server or error page server. X-Original-* is among them, because the auth server Authelia would
 * trust a client's X-Original-Url more than the proxy's X-Forwarded headers.
 */
const NOT_FOR_PEERS: readonly string[] = ['Connection', 'Upgrade', 'Expect', 'X-Original-*', 'X_*']
const NOTHING = { handler: 'vars' } as const
const ORIGIN = `${SCHEME}%3A%2F%2F{http.request.hostport}`

/** Routes that ask an auth server about each request. A 2xx response lets the request continue; any other is sent to the client. */
export function forwardAuthRoutes(step: ForwardAuth): readonly CaddyRoute[] {
  const { peer, uri, sent, signIn, resolvesLocation } = step
  const set = {
    ...Object.fromEntries((sent ?? []).map((name) => [name, [`{http.request.header.${name}}`]])),
    ...ONLY_CLIENT,
    // Set even behind a trusted proxy: the auth server must check the host by which this route was selected.
    'X-Forwarded-Host': ['{http.request.hostport}'],
    'X-Forwarded-Proto': [SCHEME],
    Host: [peer.origin.replace(/^.*\//, '')],
    'X-Forwarded-Method': ['{http.request.method}'],
    'X-Forwarded-Uri': ['{http.request.uri}'],
  }
  const Location = [signIn?.replaceAll('{url}', `${ORIGIN}{http.request.uri_escaped}`)]
  const toSignIn = { handler: 'static_response', status_code: 302, headers: { Location } }
  const absolute = { replace: { Location: [{ search_regexp: '^/([^/]|$)', replace: `${peer.origin}/$1` }] } }
  const proxy = {
    ...ask(peer, uri, { set, delete: sent ? ['*'] : NOT_FOR_PEERS }, resolvesLocation ? absolute : undefined),
    handle_response: [
      { match: { status_code: [2] }, routes: admission(step) },
      ...(signIn ? [{ match: { status_code: [401] }, routes: [{ handle: [toSignIn] }] }] : []),
    ],
  }
  return [{ handle: [proxy] }]
}

function admission({ copied, cookies }: ForwardAuth): readonly CaddyRoute[] {
  const copy = (name: string): CaddyRoute => {
    const value = `{http.reverse_proxy.header.${name}}`
    return { match: [{ not: [{ vars: { [value]: [''] } }] }], handle: [setInRequest(name, value)] }
  }
  // Blanks every Set-Cookie header that is not for one of `cookies`. Caddy cannot remove just one of them, but clients ignore empty ones.
  const named = [{ search_regexp: `^(?:((?:${cookies?.map(quoted).join('|')})=.*)|.*)$`, replace: '$1' }]
  const passCookies = [
    { handler: 'copy_response_headers', include: ['Set-Cookie'] },
    { handler: 'headers', response: { replace: { 'Set-Cookie': named } } },
  ]
  // NOTHING keeps the list non-empty. Without any handler, Caddy would send the auth server's response to the client.
  const first = [NOTHING, ...removeFromRequest(copied), ...(cookies ? passCookies : [])]
  return [{ handle: first }, ...copied.map(copy)]
}

export function errorPageRoutes({
  peer,
  uri,
  statuses,
  rewrites,
}: Extract<Step, { kind: 'error-pages' }>): readonly CaddyRoute[] {
  const original = '{http.intercept.status_code}'
  const replacement = (matched: readonly number[], status: string): object => {
    const page = uri
      .replaceAll('{status}', status)
      .replaceAll('{originalStatus}', original)
      .replaceAll('{url}', `${ORIGIN}{http.request.uri}`)
    const handle = [
      { handler: 'headers', response: { delete: ['*'] } },
      { ...ask(peer, page, { set: ONLY_CLIENT, delete: NOT_FOR_PEERS }), handle_response: [{ status_code: status }] },
    ]
    return { match: { status_code: matched }, routes: [{ handle }] }
  }
  const handle_response = [
    ...rewrites.map((rewrite) => replacement(rewrite.statuses, String(rewrite.to))),
    replacement(statuses, original),
  ]
  // Turns Caddy's own errors, such as 502, into responses, because `intercept` sees only responses.
  const failure: CaddyRoute = {
    handle: [{ handler: 'static_response', status_code: '{http.error.status_code}' }],
  }
  // Caddy sets up a subroute's error routes only if it has normal routes too.
  const answered = { handler: 'subroute', routes: [{ handle: [NOTHING] }], errors: { routes: [failure] } }
  return [{ handle: [{ handler: 'intercept', handle_response }, answered] }]
}

function ask(peer: Peer, uri: string, request: object, response?: object): object {
  return {
    ...forwardToPeer(peer),
    rewrite: { method: 'GET', uri: uri.includes('?') ? uri : `${uri}?` },
    headers: { request, response },
  }
}
