// Derives what the proxies need from the route table.

import { createHash } from 'node:crypto'
import type { Backend, Site, SiteRoute } from '../../api/http/site.ts'
import { type Route, routeUrl } from '../../api/routes/route.ts'
import { PROXY } from '../../api/settings/proxy.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { SwarmSpec } from '../../api/spec.ts'
import type { StoreView } from '../store/types.ts'
import { getsTraffic } from '../tasks/serving.ts'
import { namedDirectory } from './order-plan.ts'
import { sendsLimits } from './route-limits.ts'
import type { HostRoutes, RouteEntry } from './route-table.ts'
import { HOST_PREFIX } from './web-certificates.ts'

const MAX_URL = 128

/** What the proxies need for one host; undefined for the short time in which a host with HTTPS has no certificate yet. */
export function siteOf(view: StoreView, host: string, hostRoutes: HostRoutes): Site | undefined {
  const { entries, certificate } = hostRoutes
  const active = entries.filter(({ isActive }) => isActive)
  const routes = active.flatMap((entry) => siteRoute(view, entry, active) ?? [])
  const site = { host, routes, passesChallenges: !isChallenged(view.cluster()?.spec, hostRoutes) }
  if (certificate === 'none') return { ...site, certificate: undefined }
  const pair = typeof certificate === 'object' ? certificate : view.get('certificate', `${HOST_PREFIX}${host}`)
  return pair && { ...site, certificate: { certPem: pair.certPem, keyPem: pair.keyPem } }
}

/** Whether the cluster orders the host's certificate with the HTTP-01 challenge. */
function isChallenged(spec: SwarmSpec | undefined, routes: HostRoutes): boolean {
  return namedDirectory(spec, routes) !== undefined && settingValue(PROXY.acmeDnsHook, spec?.Labels) === undefined
}

/**
 * One route as the proxies get it. A canary (a route with a weight) becomes part of the main service's route and yields undefined here, so
 * that its requests cannot bypass the main route's steps and limits.
 */
function siteRoute(view: StoreView, entry: RouteEntry, all: readonly RouteEntry[]): SiteRoute | undefined {
  const { scheme, path, match, when, options } = entry.route
  const other = all.find(
    (one) =>
      isCanary(one) !== isCanary(entry) &&
      !one.route.when &&
      !entry.route.when &&
      one.route.path.toLowerCase() === path.toLowerCase(),
  )
  if (other && isCanary(entry)) return undefined
  const route: SiteRoute = {
    scheme,
    path,
    match,
    when,
    url: shortUrl(entry.route),
    ...(entry.isStrict && { isStrict: true }),
    steps: entry.steps,
    ...(options.limits && sendsLimits(view) && { limits: options.limits }),
    backend: backendOf(entry),
  }
  const percent = other?.route.options.weight
  if (!percent || !(other.external || view.tasksOfService(other.service.id).some(getsTraffic))) return route
  return { ...route, canary: { percent, backend: backendOf(other) } }
}

/** The route's name in the proxy's access log: its URL, cut to MAX_URL characters. A hash at the end keeps long URLs distinct. */
export function shortUrl(route: Route): string {
  const url = routeUrl(route)
  if (url.length <= MAX_URL) return url
  return `${url.slice(0, MAX_URL - 9)}~${createHash('sha256').update(url).digest('hex').slice(0, 8)}`
}

function isCanary({ route }: RouteEntry): boolean {
  return route.options.weight !== undefined
}

function backendOf({ service, external, port, tls, route }: RouteEntry): Backend {
  const { sticky, timeoutMs, protocol, proxyProtocol, hidesHost, compress } = route.options
  return {
    serviceId: service.id,
    service: service.spec.Name ?? '',
    ...(external && { external }),
    port,
    sticky,
    compress,
    timeoutMs,
    protocol,
    proxyProtocol,
    hidesHost,
    tls,
  }
}
