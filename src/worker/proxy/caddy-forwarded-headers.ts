// Sets the request headers that tasks trust to come from the proxy, such as X-Forwarded-Proto. No client may set them.

import type { ProxySettings } from '../../api/http/proxy-settings.ts'
import { CLIENT, SCHEME } from './caddy-front.ts'
import type { CaddyRoute } from './caddy-routes.ts'

/**
 * Separators in header names. CGI, WSGI and PHP turn all of them into `_`, so an application cannot distinguish names that differ only in
 * them.
 */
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
export function withoutClientHeaders(names: readonly string[]): object {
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
