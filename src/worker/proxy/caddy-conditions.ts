// Turns a route's conditions into Caddy's matchers. A request can be read in two ways. In Traefik, paths are case-sensitive, %2F is not a
// slash, and `;` also separates query parameters; an application may do the opposite. If the two readings select different routes, the
// request must not get the route with the weaker access checks.

import { isDeepStrictEqual } from 'node:util'
import type { SiteRoute } from '../../api/http/site.ts'
import { quoted } from '../../api/routes/go-regex.ts'
import { type Condition, isGuard, keepsOut } from '../../api/routes/route.ts'
import { answer, type CaddyRoute } from './caddy-routes.ts'

type Reading = 'traefik' | 'application'

/** Runs the handlers if the request meets the route's conditions. The caller has already matched the path, ignoring case. */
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
  if (!isStrict && steps.some((step) => isGuard(step) || keepsOut(step))) return [{ match: readings, handle }]
  const agreed: CaddyRoute = { match: [every(readings)], handle }
  // If only one reading matches, refuse the request: a later route may have other access checks, so neither route is safe.
  return steps.some(keepsOut) ? [agreed, { match: readings, handle: [answer(400, 'Bad Request\n')] }] : [agreed]
}

function allOf(conditions: readonly Condition[], reading: Reading): object {
  return every(conditions.map((one) => matcherOf(one, reading)))
}

/** Combines matchers with AND. One Caddy matcher can hold each kind of test only once, so "all match" is written as "none fails". */
function every(matchers: readonly object[]): object {
  return matchers.length === 0 ? {} : { not: matchers.map((one) => ({ not: [one] })) }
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
