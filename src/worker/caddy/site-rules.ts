// The rules for the requests to one host and scheme. Used both for the table and for a configuration without it.

import { isDeepStrictEqual } from 'node:util'
import { basicSite } from '../../api/http/basic-site.ts'
import type { Site, SiteRoute } from '../../api/http/site.ts'
import { quoted } from '../../api/routes/go-regex.ts'
import { blocksClients, type Condition, isGuard } from '../../api/routes/route.ts'
import { routeHandlers } from './caddy-handlers.ts'
import { answer, type CaddyRoute, type Dialect, every, redirect } from './caddy-routes.ts'

export interface Rule extends Pick<SiteRoute, 'path' | 'match'> {
  /** If these handlers send no response, the next rule gets the request. */
  readonly handlers: readonly CaddyRoute[]
}

export interface SiteRules {
  readonly rules: readonly Rule[]
  /** If true, requests with `..` in their path are refused (NO_DOT_SEGMENTS) before the rules run. */
  readonly refusesDots: boolean
}

/** By kind of match, a suffix for Caddy's path matcher. A rule matches both its path as it is and its path with this suffix. */
export const PATH_ENDS = { exact: '', prefix: '*', folder: '/*' } as const

/** The rules of a site for one scheme. For http, an https route becomes a redirect to HTTPS, unless its path also has an http route. */
export function siteRules(site: Site, scheme: SiteRoute['scheme'], dialect: Dialect): SiteRules {
  const { routes } = dialect === '2.6' ? basicSite(site) : site
  const matchKey = ({ match, path, when }: SiteRoute): string => `${match} ${path} ${JSON.stringify(when)}`
  const plain = new Set(routes.filter((route) => route.scheme === 'http').map(matchKey))
  const hasPlain = (route: SiteRoute): boolean =>
    plain.has(matchKey(route)) || plain.has(matchKey({ ...route, when: undefined }))
  const served = routes.filter((route) => route.scheme === scheme || !hasPlain(route))
  const refusesDots = served.some(
    ({ path, when, steps }) =>
      path !== '' || when !== undefined || steps.some(({ kind }) => kind === 'add-prefix' || kind === 'strip-prefix'),
  )
  const rules = served.map((route): Rule => {
    const handlers =
      route.scheme === scheme
        ? routeHandlers(route, dialect)
        : [{ handle: [redirect('https://{http.request.host}{http.request.uri}', true)] }]
    return { path: route.path, match: route.match, handlers: underConditions(route, handlers) }
  })
  return { rules, refusesDots }
}

/** Whether the proxy answers the host's HTTP-01 challenges itself. No certificate for a wildcard is issued that way. */
export function answersChallenges({ host, passesChallenges }: Site): boolean {
  return !passesChallenges && host !== '' && !host.startsWith('*')
}

type Reading = 'traefik' | 'application'

/**
 * Turns a route's conditions into Caddy's matchers. A request can be read in two ways. In Traefik, paths are case-sensitive, %2F is not a
 * slash, and `;` also separates query parameters; an application may do the opposite. If the two readings select different routes, the
 * request must not get the route with the weaker access checks. Runs the handlers if the request meets the route's conditions. The caller
 * has already matched the path, ignoring case.
 */
export function underConditions(
  { path, match, when = [], steps, isStrict }: SiteRoute,
  handlers: readonly CaddyRoute[],
): readonly CaddyRoute[] {
  const ofPath: readonly Condition[] =
    isStrict && path ? [{ kind: 'plain-path', path, isExact: match === 'exact' }] : []
  if (ofPath.length + when.length === 0) return handlers
  const handle = [{ handler: 'subroute', routes: handlers }]
  const readings = [allOf([...ofPath, ...when], 'traefik'), allOf(when, 'application')]
  if (isDeepStrictEqual(readings[0], readings[1])) return [{ match: readings.slice(1), handle }]
  if (!isStrict && steps.some((step) => isGuard(step) || blocksClients(step))) return [{ match: readings, handle }]
  const agreed: CaddyRoute = { match: [every(readings)], handle }
  // If only one reading matches, refuse the request: a later route may have other access checks, so neither route is safe.
  return steps.some(blocksClients) ? [agreed, { match: readings, handle: [answer(400, 'Bad Request\n')] }] : [agreed]
}

function allOf(conditions: readonly Condition[], reading: Reading): object {
  return every(conditions.map((one) => matcherOf(one, reading)))
}

function matcherOf(condition: Condition, reading: Reading): object {
  switch (condition.kind) {
    case 'host':
      return { vars_regexp: { '{http.request.host}': { pattern: condition.regex } } }
    case 'path':
      return { path_regexp: { pattern: condition.regex } }
    case 'plain-path': {
      const { path, isExact } = condition
      if (reading === 'application') return { path_regexp: { pattern: `(?i)^${quoted(path)}${isExact ? '$' : ''}` } }
      const segments = path.split('/').map(inAnyEscaping)
      return matches('{http.request.uri}', `^${segments.join('/(?:[.]?/)*')}${isExact ? '(?:[?]|$)' : ''}`)
    }
    case 'method':
      return { method: condition.names }
    case 'header':
      return { header_regexp: { [condition.name]: { pattern: condition.regex } } }
    case 'query': {
      // Caddy's own query matcher fails if any other parameter is malformed.
      const { name, value } = condition
      const border = reading === 'traefik' ? '[&;]' : '&'
      const pair = `${inAnyEscaping(name)}${value ? `=${inAnyEscaping(value)}` : '=?'}`
      return matches('{http.request.uri.query}', `(?:^|${border})${pair}(?:${border}|$)`)
    }
    case 'client':
      return { client_ip: { ranges: condition.ranges } }
    case 'none':
      return { not: condition.of.map((all) => allOf(all, reading)) }
  }
}

/** Matches a placeholder's value against a regex. Uses `expression`, because `vars_regexp` may read braces in a request as placeholders. */
function matches(placeholder: string, regex: string): object {
  return { expression: `${placeholder}.matches(${JSON.stringify(regex)})` }
}

function inAnyEscaping(ascii: string): string {
  return ascii.replace(/./g, (sign) => `(?:${quoted(sign)}|%(?i:${sign.charCodeAt(0).toString(16)}))`)
}
