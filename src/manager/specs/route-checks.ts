// Checks the routes of a new or updated service against the store.

import { httpSettings } from '../../api/http/proxy-settings.ts'
import { isSameUse, kindOf } from '../../api/http/route-uses.ts'
import { specsInUse } from '../../api/object-facts.ts'
import type { Service } from '../../api/objects.ts'
import { routeUrl } from '../../api/routes/route.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { networkOwnerName } from '../../api/services/service-labels.ts'
import { HTTP_LABEL } from '../../api/settings/routes.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import { guardGaps } from '../../traefik/guard-gaps.ts'
import { misplacedLabels, portMistakes, unreadLabels } from '../../traefik/label-mistakes.ts'
import { hasSameSettings, nextProxySpec, proxyObstacle } from '../http/proxy-service.ts'
import { routeFaults } from '../http/route-faults.ts'
import { limitsObstacle } from '../http/route-limits.ts'
import { chooseVersion, usesIn, versionsOf } from '../http/route-objects.ts'
import { RoutePeers } from '../http/route-peers.ts'
import { middlewareFinder, type RouteReader, routeClaim, routeReader } from '../http/service-routes.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { ownNetworkSetting } from './joiner-checks.ts'

const MAX_GAPS = 8

/**
 * Checks the service's routes, and returns the service with its `httpRole` set. A service that loses its routes stays a `backend` as long
 * as old tasks have them, a rollback would restore them, or a route of another service sends requests to it.
 * @param before the spec that is replaced, which after an unfinished update is not `previousSpec`
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function withRoutesChecked(view: StoreView, service: Service, before?: ServiceSpec): Service {
  const { httpRole, ...rest } = service
  const { spec, previousSpec } = service
  if (httpRole === 'proxy') {
    if (
      !hasSameSettings(spec, nextProxySpec(wholeView(view), before ?? spec)) ||
      spec.UpdateConfig?.FailureAction === 'rollback'
    )
      refuse(
        `only the cluster labels ${HTTP_LABEL}.image and ${HTTP_LABEL}.placement change or roll back the proxy's image and constraints`,
      )
    return service
  }
  checkRouteLabels(view, spec, before)
  const read = routeReader(view)
  const { routes } = read(spec)
  // A route that is broken already must not block an update, a scale or a rollback of its service.
  const known = usesIn(view, before)
  for (const use of usesIn(view, spec).filter((one) => !known.some((old) => isSameUse(old, one)))) {
    const { used, fault } = chooseVersion(view, spec, use)
    if (!used && fault) refuse(fault)
  }
  const clash = routeClash(spec, before, () => view.list('service').filter(({ id }) => id !== service.id), read)
  if (clash) refuse(clash)
  const earlier = [previousSpec, before, ...specsInUse(service)]
  const isNeeded = () =>
    earlier.some((one) => read(one).routes.length > 0) || new RoutePeers(view).asked(read).has(service.id)
  return routes.length > 0 || (httpRole && isNeeded()) ? { ...rest, httpRole: 'backend' } : rest
}

/**
 * The checks that a plan can make. It knows that a new secret or config will exist, but not its contents.
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkRouteLabels(view: StoreView, spec: ServiceSpec, before: ServiceSpec | undefined): void {
  const read = routeReader(view)
  const { routes, problems } = read(spec)
  const owner = networkOwnerName(spec.Labels)
  if (owner !== undefined && routes.length > 0) throw ownNetworkSetting(owner, 'routes')
  if (spec.Labels?.[HTTP_LABEL] !== undefined) {
    // Refuse only a new problem. One that the service had before, such as an unknown option, disables the routes but must not block
    // updates.
    if (problems[0] && problems[0] !== read(before).problems[0]) refuse(problems[0])
    if (!view.ingressNetwork()) refuse('routes need the ingress network, but no ingress network is present')
  }
  for (const use of usesIn(view, spec))
    if (versionsOf(view, spec, kindOf(use), use.name).length === 0) refuse(`${kindOf(use)} not found: ${use.name}`)
}

export function routeWarnings(view: StoreView, spec: ServiceSpec): readonly string[] {
  const { routes, problems } = routeReader(view)(spec)
  const obstacle = routes.length > 0 && proxyObstacle(view)
  const unlimited = routes.some(({ options }) => options.limits) && limitsObstacle(view)
  const published = (spec.EndpointSpec?.Ports ?? []).flatMap(({ TargetPort }) => TargetPort ?? [])
  return [
    ...misplacedLabels(spec, httpSettings(view.cluster()?.spec).readsTraefik),
    ...problems,
    ...routeFaults(view, spec, routes).map(({ effect, cause }) => `${effect}: ${cause}`),
    ...(routes.length > 0 ? unreadLabels(spec.Labels, middlewareFinder(view)) : []),
    ...gapWarnings(view, spec),
    ...routes.flatMap((route) => portMistakes(route, published, externalHost(spec))).slice(0, 1),
    ...(obstacle ? [obstacle] : []),
    ...(unlimited ? [unlimited] : []),
  ]
}

/** Warns of gaps in the access checks of the service's routes, and of new gaps that its change opens in other services' routes. */
function gapWarnings(view: StoreView, spec: ServiceSpec): readonly string[] {
  const read = routeReader(view)
  const name = spec.Name ?? ''
  if ([spec, view.byName('service', name)?.spec].every((one) => read(one).routes.length === 0)) return []
  const gapsOf = (specs: readonly ServiceSpec[]) =>
    guardGaps(specs.flatMap((one) => read(one).routes.map((route) => ({ service: one.Name ?? '', route }))))
  const stored = view.httpBackends().map((service) => service.spec)
  const gaps = gapsOf([...stored.filter(({ Name }) => Name !== name), spec])
  const known = new Set(gaps.length > 0 ? gapsOf(stored).map(({ text }) => text) : [])
  const told = gaps.filter(({ routes, text }) => !known.has(text) || routes.some(({ service }) => service === name))
  return [...new Set(told.map(({ text }) => text))].slice(0, MAX_GAPS)
}

/** A service with routes. `id` is undefined if the service is only planned and not stored yet. */
export interface RouteOwner {
  readonly id?: string | undefined
  readonly spec: ServiceSpec
}

/**
 * Finds a route of `spec` that another service already has. Only new routes are checked, so that an existing clash blocks no other change.
 * @returns the error text; undefined if there is no clash
 */
export function routeClash(
  spec: ServiceSpec,
  previousSpec: ServiceSpec | undefined,
  others: () => Iterable<RouteOwner>,
  read: RouteReader,
): string | undefined {
  const claims = new Set(read(spec).routes.map(routeClaim))
  for (const route of read(previousSpec).routes) claims.delete(routeClaim(route))
  claims.delete(undefined)
  if (claims.size === 0) return undefined
  for (const other of others()) {
    const taken = read(other.spec).routes.find((route) => claims.has(routeClaim(route)))
    if (taken)
      return `route '${routeUrl(taken)}' is already in use by service '${other.spec.Name}'${other.id ? ` (${other.id})` : ''}`
  }
  return undefined
}

function refuse(message: string): never {
  throw invalidArgument(message)
}
