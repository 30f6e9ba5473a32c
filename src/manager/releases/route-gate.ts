// Detects a route that worked before a release and cannot connect now. It sends no request, but uses the ports that workers report.

import { LIMITS } from '../../api/limits.ts'
import { LISTEN_MAX_MS, MOVED_AFTER_MS, portsText, targetPorts } from '../../api/listening.ts'
import type { Service, Task } from '../../api/objects.ts'
import { type Route, routeUrl } from '../../api/routes/route.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { portOfRoute, routeTable } from '../http/route-table.ts'
import { routeReader } from '../http/service-routes.ts'
import { ageMs } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { isServing } from '../tasks/serving.ts'
import { DirtyTasks } from '../tasks/task-dirty.ts'

export type RouteVerdict =
  | { readonly kind: 'passed' }
  /** The tasks may still start to listen. */
  | { readonly kind: 'waits'; readonly reason: string }
  | { readonly kind: 'failed'; readonly reason: string; readonly taskId: string }

const PASSED: RouteVerdict = { kind: 'passed' }

/** @param before the specs that the service had before the release */
export function routeGate(
  view: StoreView,
  service: Service,
  before: readonly ServiceSpec[],
  nowMs: number,
): RouteVerdict {
  if (service.httpRole !== 'backend') return PASSED
  const tasks = view.tasksOfService(service.id)
  const dirty = new DirtyTasks(service)
  const serving = tasks.filter(isServing)
  const current = serving.filter((task) => !dirty.has(task, view.get('node', task.nodeId)))
  const [first] = current
  if (!first) return PASSED
  let verdict = PASSED
  for (const { route, port } of answeredRoutes(view, service, before)) {
    if (!current.every((task) => refuses(task, port))) continue
    // In some services only one task listens, and the update may not have reached it.
    if (current.length < serving.length && !current.some(({ awaitedPorts }) => awaitedPorts?.includes(port))) continue
    const { listeningPorts = [] } = first.status
    const instead =
      listeningPorts.length > 0 ? `only on ${portsText(listeningPorts)}` : 'or only on its loopback address'
    const reason = `the route ${routeUrl(route)} answered before, and now cannot connect: no task listens on port ${port}, ${instead}`
    if (current.some((task) => hasSettled(task, nowMs))) return { kind: 'failed', reason, taskId: first.id }
    verdict = { kind: 'waits', reason }
  }
  return verdict
}

/** The service's routes, with their current ports, that used to lead to a port on which one of its tasks listened. */
function answeredRoutes(
  view: StoreView,
  { id, spec }: Service,
  before: readonly ServiceSpec[],
): readonly { readonly route: Route; readonly port: number }[] {
  const read = routeReader(view)
  const tasks = view.tasksOfService(id)
  const answered = new Set(
    before.flatMap((earlier) => {
      const published = targetPorts(earlier.EndpointSpec)
      const took = (route: Route, { status, awaitedPorts = [] }: Task): boolean => {
        const port = portOfRoute(route, published.length > 0 ? published : (status.exposedPorts ?? []))
        // The old tasks may be removed already, but their successors' `awaitedPorts` say where they listened.
        return status.listeningPorts?.includes(port) === true || awaitedPorts.includes(port)
      }
      return read(earlier)
        .routes.filter((route) => tasks.some((task) => took(route, task)))
        .map(routeUrl)
    }),
  )
  const table = routeTable(view)
  return [...new Set(read(spec).routes.map(({ host }) => host))]
    .flatMap((host) => table.get(host)?.entries ?? [])
    .filter((entry) => entry.service.id === id && entry.isActive && needsTask(entry.route))
    .filter(({ route }) => answered.has(routeUrl(route)))
}

/** The proxy answers a redirect or a maintenance page by itself. */
function needsTask({ steps, scheme, host }: Route): boolean {
  return !steps.some((step) =>
    step.kind === 'redirect'
      ? step.scheme !== scheme || (step.host || host) !== host
      : step.kind === 'redirect-regex' || step.kind === 'unavailable',
  )
}

/**
 * Whether the task is known not to listen on the port. False if its node is too old to report ports, or the task has too many to report.
 */
function refuses({ status: { listeningPorts: ports } }: Task, port: number): boolean {
  return ports !== undefined && ports.length < LIMITS.listeningPorts && !ports.includes(port)
}

/** Whether the task has had enough time to listen. Each new port updates the task, so the time counts from the last new port. */
function hasSettled({ meta, status }: Task, nowMs: number): boolean {
  return ageMs(parseTime(meta.updatedAt), nowMs) >= (status.listeningPorts?.length ? MOVED_AFTER_MS : LISTEN_MAX_MS)
}
