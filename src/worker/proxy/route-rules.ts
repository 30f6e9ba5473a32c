// Which requests a route takes, in terms that any proxy can test.

import { isDeepStrictEqual } from 'node:util'
import type { Site, SiteRoute } from '../../api/http/site.ts'
import { quoted } from '../../api/routes/go-regex.ts'
import { blocksClients, type Condition, isGuard } from '../../api/routes/route.ts'

export interface ServedRoutes {
  /** A route of the other scheme stands for a redirect to HTTPS. */
  readonly routes: readonly SiteRoute[]
  /** If true, requests with `..` in their path are refused. A task may resolve them, and serve a path that has another route. */
  readonly refusesDots: boolean
}

/** The routes of a site for one scheme. For http, an https route becomes a redirect to HTTPS, unless its path also has an http route. */
export function servedRoutes({ routes: all }: Site, scheme: SiteRoute['scheme']): ServedRoutes {
  const matchKey = ({ match, path, when }: SiteRoute): string => `${match} ${path} ${JSON.stringify(when)}`
  const plain = new Set(all.filter((route) => route.scheme === 'http').map(matchKey))
  const hasPlain = (route: SiteRoute): boolean =>
    plain.has(matchKey(route)) || plain.has(matchKey({ ...route, when: undefined }))
  const routes = all.filter((route) => route.scheme === scheme || !hasPlain(route))
  const refusesDots = routes.some(
    ({ path, when, steps }) =>
      path !== '' || when !== undefined || steps.some(({ kind }) => kind === 'add-prefix' || kind === 'strip-prefix'),
  )
  return { routes, refusesDots }
}

/** Whether the proxy answers the host's HTTP-01 challenges itself. No certificate for a wildcard is issued that way. */
export function answersChallenges({ host, passesChallenges }: Site): boolean {
  return !passesChallenges && host !== '' && !host.startsWith('*')
}

/** Regular expressions are in Go's syntax. `path` is decoded and tidied; `uri` and `query` are as the client wrote them. */
export type RequestTest =
  | { readonly kind: 'host' | 'path' | 'uri' | 'query'; readonly regex: string }
  | Extract<Condition, { kind: 'method' | 'header' | 'client' }>
  /** Passes if, in each of these lists, at least one test fails. */
  | { readonly kind: 'none'; readonly of: readonly (readonly RequestTest[])[] }

export interface RouteTests {
  /** For each way to read a request, the tests that it must all pass. */
  readonly readings: readonly (readonly RequestTest[])[]
  /** what becomes of a request that passes under one reading, but not under the other */
  readonly ifOnlyOne: 'take' | 'skip' | 'refuse'
}

type Reading = 'traefik' | 'application'

/**
 * The tests for a request whose path matches the route's if case is ignored; undefined if there are none. A request can be read in two
 * ways. In Traefik, paths are case-sensitive, %2F is not a slash, and `;` also separates query parameters; an application may do the
 * opposite. If the two readings select different routes, the request must not get the route with the weaker access checks.
 */
export function routeTests({ path, match, when = [], steps, isStrict }: SiteRoute): RouteTests | undefined {
  const ofPath: readonly Condition[] =
    isStrict && path ? [{ kind: 'plain-path', path, isExact: match === 'exact' }] : []
  if (ofPath.length + when.length === 0) return undefined
  const readings = [testsOf([...ofPath, ...when], 'traefik'), testsOf(when, 'application')]
  if (isDeepStrictEqual(readings[0], readings[1])) return { readings: readings.slice(1), ifOnlyOne: 'take' }
  if (!isStrict && steps.some((step) => isGuard(step) || blocksClients(step))) return { readings, ifOnlyOne: 'take' }
  // A later route may have other access checks, so neither route is safe.
  return { readings, ifOnlyOne: steps.some(blocksClients) ? 'refuse' : 'skip' }
}

function testsOf(conditions: readonly Condition[], reading: Reading): readonly RequestTest[] {
  return conditions.map((one) => testOf(one, reading))
}

function testOf(condition: Condition, reading: Reading): RequestTest {
  switch (condition.kind) {
    case 'plain-path': {
      const { path, isExact } = condition
      if (reading === 'application') return { kind: 'path', regex: `(?i)^${quoted(path)}${isExact ? '$' : ''}` }
      const segments = path.split('/').map(inAnyEscaping)
      return { kind: 'uri', regex: `^${segments.join('/(?:[.]?/)*')}${isExact ? '(?:[?]|$)' : ''}` }
    }
    case 'query': {
      const { name, value } = condition
      const border = reading === 'traefik' ? '[&;]' : '&'
      const pair = `${inAnyEscaping(name)}${value ? `=${inAnyEscaping(value)}` : '=?'}`
      return { kind: 'query', regex: `(?:^|${border})${pair}(?:${border}|$)` }
    }
    case 'none':
      return { kind: 'none', of: condition.of.map((all) => testsOf(all, reading)) }
    case 'host':
    case 'path':
    case 'method':
    case 'header':
    case 'client':
      return condition
  }
}

function inAnyEscaping(ascii: string): string {
  return ascii.replace(/./g, (sign) => `(?:${quoted(sign)}|%(?i:${sign.charCodeAt(0).toString(16)}))`)
}
