// Caddy's rules for the requests to one host and scheme.

import type { Site, SiteRoute } from '../../api/http/site.ts'
import { type RequestTest, routeTests, servedRoutes } from '../proxy/route-rules.ts'
import { routeHandlers } from './caddy-handlers.ts'
import { answer, type CaddyRoute, every, redirect } from './caddy-routes.ts'

export interface Rule extends Pick<SiteRoute, 'path' | 'match'> {
  /** If these handlers send no response, the next rule gets the request. */
  readonly handlers: readonly CaddyRoute[]
}

interface SiteRules {
  readonly rules: readonly Rule[]
  /** If true, requests with `..` in their path are refused (NO_DOT_SEGMENTS) before the rules run. */
  readonly refusesDots: boolean
}

/** By kind of match, a suffix for Caddy's path matcher. A rule matches both its path as it is and its path with this suffix. */
export const PATH_ENDS = { exact: '', prefix: '*', folder: '/*' } as const

export function siteRules(site: Site, scheme: SiteRoute['scheme']): SiteRules {
  const { routes: served, refusesDots } = servedRoutes(site, scheme)
  const rules = served.map((route): Rule => {
    const handlers =
      route.scheme === scheme
        ? routeHandlers(route)
        : [{ handle: [redirect('https://{http.request.host}{http.request.uri}', true)] }]
    return { path: route.path, match: route.match, handlers: underConditions(route, handlers) }
  })
  return { rules, refusesDots }
}

/** Runs the handlers if the request meets the route's conditions. The caller has already matched the path, ignoring case. */
function underConditions(route: SiteRoute, handlers: readonly CaddyRoute[]): readonly CaddyRoute[] {
  const tests = routeTests(route)
  if (!tests) return handlers
  const handle = [{ handler: 'subroute', routes: handlers }]
  const readings = tests.readings.map(allOf)
  if (tests.ifOnlyOne === 'take') return [{ match: readings, handle }]
  const agreed: CaddyRoute = { match: [every(readings)], handle }
  return tests.ifOnlyOne === 'refuse' ? [agreed, { match: readings, handle: [answer(400, 'Bad Request\n')] }] : [agreed]
}

function allOf(tests: readonly RequestTest[]): object {
  return every(tests.map(matcherOf))
}

function matcherOf(test: RequestTest): object {
  switch (test.kind) {
    case 'host':
      return { vars_regexp: { '{http.request.host}': { pattern: test.regex } } }
    case 'path':
      return { path_regexp: { pattern: test.regex } }
    case 'uri':
      return matches('{http.request.uri}', test.regex)
    case 'query':
      // Caddy's own query matcher fails if any other parameter is malformed.
      return matches('{http.request.uri.query}', test.regex)
    case 'method':
      return { method: test.names }
    case 'header':
      return { header_regexp: { [test.name]: { pattern: test.regex } } }
    case 'client':
      return { client_ip: { ranges: test.ranges } }
    case 'none':
      return { not: test.of.map(allOf) }
  }
}

/** Matches a placeholder's value against a regex. Uses `expression`, because `vars_regexp` may read braces in a request as placeholders. */
function matches(placeholder: string, regex: string): object {
  return { expression: `${placeholder}.matches(${JSON.stringify(regex)})` }
}
