// The routes of a service whose tasks have different specs (tasks/live-specs.ts). A route stays as long as any of these specs has it. If
// several have it, the proxy follows the spec of the oldest task that serves, so that a failed update never reconfigures the proxy. The
// data plane redirects the proxy's connections to the port that each other task uses.

import type { OverlayEndpoint } from '../../api/networks/data-plane.ts'
import { specsInUse } from '../../api/object-facts.ts'
import type { Service, Task } from '../../api/objects.ts'
import { blocksClients, isGuard, type Route, routeUrl } from '../../api/routes/route.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { targetPorts } from '../../api/tasks/listening.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import type { StoreView } from '../store/types.ts'
import { servingHost } from '../tasks/external.ts'
import { liveSpecOf } from '../tasks/live-specs.ts'
import { getsTraffic } from '../tasks/serving.ts'
import { isOlder, newest } from '../tasks/slots.ts'
import { portOfRoute, type RouteReader, routeClaim, routeReader } from './service-routes.ts'

export interface SpecRoute {
  readonly route: Route
  /** The container's TCP ports that the route's spec publishes, or else those that its image exposes. */
  readonly ports: readonly number[]
}

export interface LiveRoute extends SpecRoute {
  /** the route in the service's current spec; undefined if only outdated tasks have it */
  readonly wanted: SpecRoute | undefined
  /** whether a serving task has the route in its own spec, or a host outside the cluster serves it */
  readonly serves: boolean
}

export function liveRoutes(view: StoreView, service: Service, read: RouteReader): readonly LiveRoute[] {
  // The ports of ended tasks say nothing about the outside host, and the route would change when their history is pruned.
  if (servingHost(view, service) !== undefined)
    return read(service.spec).routes.map((route) => ({ route, ports: [], wanted: { route, ports: [] }, serves: true }))
  const tasks = view.tasksOfService(service.id)
  const routesOf = (spec: ServiceSpec): readonly SpecRoute[] => {
    const own = tasks.filter((task) => specOf(service, task) === spec)
    const ports = containerPorts(spec, exposedPorts(own.length > 0 ? own : tasks))
    return read(spec).routes.map((route) => ({ route, ports }))
  }
  const current = routesOf(service.spec)
  const serving = tasks.filter(getsTraffic)
  if (!service.liveSpecs) return current.map((one) => ({ ...one, wanted: one, serves: serving.length > 0 }))

  const served = serving.sort((a, b) => (isOlder(a, b) ? -1 : 1)).map((task) => specOf(service, task))
  const ranked = new Set([...served, ...specsInUse(service)])
  const wantedByKey = groupBy(current, ({ route }) => routeKey(route))
  const chosen = new Map<string, readonly LiveRoute[]>()
  for (const spec of ranked)
    for (const [key, routes] of groupBy(routesOf(spec), ({ route }) => routeKey(route))) {
      if (chosen.has(key)) continue
      const wanted = wantedByKey.get(key) ?? []
      chosen.set(
        key,
        routes.map((one, at) => ({ ...withNewGuards(one, wanted[at] ?? wanted[0]), serves: served.includes(spec) })),
      )
    }
  // The order decides between routes of equal priority, so it must not follow the tasks.
  const keys = new Set(specsInUse(service).flatMap((spec) => read(spec).routes.map(routeKey)))
  return [...keys].flatMap((key) => chosen.get(key) ?? [])
}

/** Maps the port that a route has in another spec to the port that it has in the task's own spec. */
export function ownRoutePorts(view: StoreView, task: Task): OverlayEndpoint['routePorts'] {
  const service = view.get('service', task.serviceId)
  if (!service) return undefined
  const read = routeReader(view)
  const { exposedPorts: exposed = [], listeningPorts = [] } = task.status
  const portsOf = (spec: ServiceSpec | undefined): readonly (readonly [key: string, port: number])[] =>
    read(spec).routes.map((route) => [routeKey(route), portOfRoute(route, containerPorts(spec, exposed))])
  const own = new Map(portsOf(specOf(service, task)))
  const used = new Set(own.values())
  // A proxy still uses the port of the previous spec for a moment after the last task of that spec was told to stop.
  const late = portsOf(service.previousSpec).filter(([, port]) => !listeningPorts.includes(port))
  const pairs = [...late, ...specsInUse(service).flatMap(portsOf)].flatMap(([key, port]) => {
    const to = own.get(key)
    return to === undefined || used.has(port) ? [] : [[port, to] as const]
  })
  return pairs.length > 0 ? Object.fromEntries(pairs) : undefined
}

export function exposedPorts(tasks: readonly Task[]): readonly number[] {
  const task = newest(tasks.filter(getsTraffic)) ?? newest(tasks.filter(({ status }) => status.exposedPorts))
  return task?.status.exposedPorts ?? []
}

function containerPorts(spec: ServiceSpec | undefined, exposed: readonly number[]): readonly number[] {
  const published = targetPorts(spec?.EndpointSpec)
  return published.length > 0 ? published : exposed
}

function specOf(service: Service, task: Task): ServiceSpec {
  return liveSpecOf(service, task)?.spec ?? service.spec
}

function routeKey(route: Route): string {
  return `${route.scheme} ${routeClaim(route) ?? routeUrl(route)}`
}

/** New access checks apply at once, because the update may never finish. */
function withNewGuards({ route, ports }: SpecRoute, wanted: SpecRoute | undefined): Omit<LiveRoute, 'serves'> {
  const known = new Set(route.steps.map((step) => JSON.stringify(step)))
  const steps = wanted?.route.steps ?? []
  const hasNewGuard = steps.some((step) => (isGuard(step) || blocksClients(step)) && !known.has(JSON.stringify(step)))
  return { route: hasNewGuard ? { ...route, steps } : route, ports, wanted }
}
