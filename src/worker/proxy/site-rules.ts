// The rules for the requests to one host and scheme. Used both for the table and for a configuration without it.

import { olderSite } from '../../api/http/older-site.ts'
import type { Site, SiteRoute } from '../../api/http/site.ts'
import { underConditions } from './caddy-conditions.ts'
import { routeHandlers } from './caddy-handlers.ts'
import { type CaddyRoute, type Dialect, redirect } from './caddy-routes.ts'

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
  const { routes } = dialect === '2.6' ? olderSite(site) : site
  const keyOf = ({ match, path, when }: SiteRoute): string => `${match} ${path} ${JSON.stringify(when)}`
  const plain = new Set(routes.filter((route) => route.scheme === 'http').map(keyOf))
  const hasPlain = (route: SiteRoute): boolean =>
    plain.has(keyOf(route)) || plain.has(keyOf({ ...route, when: undefined }))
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
