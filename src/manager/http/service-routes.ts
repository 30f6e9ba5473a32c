// The routes that the labels of services ask for.

import { isDeepStrictEqual } from 'node:util'
import { httpSettings } from '../../api/http/proxy-settings.ts'
import { labelRoutes } from '../../api/http/route-labels.ts'
import type { PublicPorts, Service } from '../../api/objects.ts'
import { isFallback, type Route, type ServiceRoutes } from '../../api/routes/route.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { HTTP_LABEL } from '../../api/settings/routes.ts'
import type { Labels, ServiceSpec } from '../../api/spec.ts'
import { traefikRoutes } from '../../traefik/traefik-labels.ts'
import { type Middleware, sharedMiddlewares } from '../../traefik/traefik-middlewares.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { isCompleted } from '../tasks/update-run.ts'

export type RouteReader = (spec: ServiceSpec | undefined) => ServiceRoutes

export const DEFAULT_PORT = 80
const HTTPS_PORT = 443

const NONE: ServiceRoutes = { routes: [], problems: [] }
const UNREACHABLE: ServiceRoutes = {
  routes: [],
  problems: ['the proxy cannot reach a service on the network host or none'],
}

/** Caches the routes of each spec, which never changes. A spec that uses the middlewares of another service is not cached. */
const parsed = new WeakMap<ServiceSpec, ServiceRoutes>()

/**
 * Returns a function that reads a spec's routes; use it only until the store changes. If a service has swarmctl's own route label, its
 * Traefik labels are ignored.
 */
export function routeReader(view: StoreView): RouteReader {
  const { readsTraefik } = httpSettings(view.cluster()?.spec)
  const shared = middlewareFinder(view)
  return (spec) => {
    const isOwn = spec?.Labels?.[HTTP_LABEL] !== undefined
    if (!spec || (!isOwn && !readsTraefik)) return NONE
    const known = parsed.get(spec)
    if (known) return known
    let borrows = false
    const found = isOwn
      ? labelRoutes(spec.Labels)
      : traefikRoutes(spec.Labels, (name) => {
          borrows = true
          return shared(name)
        })
    if (usesHostOrNoNetwork(spec) && found.routes.length > 0) return UNREACHABLE
    if (!borrows) parsed.set(spec, found)
    return found
  }
}

/** Returns a function that finds a Traefik middleware in the labels of any service; use it only until the store changes. */
export function middlewareFinder(view: StoreView): (name: string) => Middleware | undefined {
  let shared: ReadonlyMap<string, Middleware> | undefined
  return (name) => {
    shared ??= sharedMiddlewares(view.list('service').map((service) => service.spec.Labels))
    return shared.get(name)
  }
}

export function usesHostOrNoNetwork({ TaskTemplate }: ServiceSpec): boolean {
  return (TaskTemplate?.Networks ?? []).some(({ Target }) => Target === 'host' || Target === 'none')
}

/**
 * The key by which conflicts between routes are detected: only one service may have a route with this key. A canary (a route with a weight)
 * has another key than the main route. Undefined for the redirect for all hosts, which any number of services may have.
 */
export function routeClaim(route: Route): string | undefined {
  const { host, path, match, when, options } = route
  if (isFallback(route)) return undefined
  return `${host}${path.toLowerCase()} ${match === 'exact'} ${options.weight !== undefined} ${JSON.stringify(when)}`
}

/** Whether the event may change routes or the certificates that they need. */
export function changesRoutes({ objectKind, old, new: next }: StoreEvent, view: StoreView): boolean {
  if (objectKind === 'secret' || objectKind === 'config') return view.httpBackends().length > 0
  if (objectKind !== 'service') return objectKind === 'cluster' || objectKind === 'certificate'
  if (old?.kind === 'service' && next?.kind === 'service') {
    if (old.httpRole && !isDeepStrictEqual(old.liveSpecs, next.liveSpecs)) return true
    if (old.specVersion === next.specVersion) return mayTrustFormerTasks(old) !== mayTrustFormerTasks(next)
  } else if (old?.kind === 'service' && old.httpRole && old.liveSpecs) return true
  // Forward auth names its server by a service's name or alias, so changing a service without routes can change routes too.
  const asNamed = (one: StoreEvent['new']): string | false =>
    one?.kind === 'service' &&
    JSON.stringify([one.spec.Name, one.spec.TaskTemplate?.Networks, one.httpRole, externalHost(one.spec)])
  const hasRole = [old, next].some((one) => one?.kind === 'service' && one.httpRole)
  const backends = view.httpBackends()
  if (backends.length > 0 && (hasRole || mayNameOthers(backends)) && asNamed(old) !== asNamed(next)) return true
  const isRouting = (label: string): boolean => label === HTTP_LABEL || /^traefik\./i.test(label)
  return [old, next].some((one) => one?.kind === 'service' && Object.keys(one.spec.Labels ?? {}).some(isRouting))
}

/** Whether tasks of the previous spec may still serve, with a certificate from one of its configs. */
export function mayTrustFormerTasks({ httpRole, previousSpec, updateStatus }: Service): boolean {
  const hasConfigs = Boolean(httpRole && previousSpec?.TaskTemplate?.ContainerSpec?.Configs?.length)
  return hasConfigs && !isCompleted(updateStatus?.State)
}

/** Caches the result of `mayNameOthers` under the store's list of back ends, which stays the same array until one of them changes. */
const NAME_OTHERS = new WeakMap<readonly Service[], boolean>()

/**
 * Whether a route may refer to another server, for forward auth or error pages. If none does, adding or removing a service without routes
 * does not require recomputing the routes.
 */
function mayNameOthers(backends: readonly Service[]): boolean {
  const mayName = ({ spec }: Service): boolean =>
    spec.Labels?.[HTTP_LABEL] === undefined ||
    (parsed.get(spec) ?? labelRoutes(spec.Labels)).routes.some(({ steps }) => steps.some((step) => 'peer' in step))
  const result = NAME_OTHERS.get(backends) ?? backends.some(mayName)
  NAME_OTHERS.set(backends, result)
  return result
}

/**
 * The container port to which the route leads: the one that it names, else the service's only port, else 80 or 443.
 * @param ports the container ports that the service publishes, or else those that its image exposes
 */
export function portOfRoute({ port, options }: Route, ports: readonly number[]): number {
  return port ?? (ports.length === 1 ? ports[0]! : options.protocol === 'https' ? HTTPS_PORT : DEFAULT_PORT)
}

/** The container ports to which the routes in these labels lead, if the service publishes these ports. */
export function routePorts(view: StoreView, Labels: Labels, published: readonly number[]): PublicPorts {
  const { routes } = routeReader(view)({ Labels })
  const ports = routes.map((route) => portOfRoute(route, published))
  return published.length === 0 && routes.some(({ port }) => port === undefined)
    ? { ports, orExposed: true }
    : { ports }
}
