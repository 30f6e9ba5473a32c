// Evaluates a step of a release by what its service's clients see (routes and 5xx responses), in addition to the task states.

import { serves } from '../../api/convergence/slot-task.ts'
import { LIMITS } from '../../api/limits.ts'
import type { Release, Service, Task } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import { type Route, routeUrl } from '../../api/routes/route.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import {
  CLOSED_MAX_MS,
  CLOSED_NOTICE_MS,
  listenWarning,
  MAY_BE_MIGRATING,
  portsText,
  targetPorts,
} from '../../api/tasks/listening.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { routeTable } from '../http/route-table.ts'
import { portOfRoute, routeReader } from '../http/service-routes.ts'
import { ageMs } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { mayBeMigrating, statedLimitMs } from '../tasks/may-be-migrating.ts'
import { isRunning } from '../tasks/slots.ts'
import { DirtyTasks } from '../tasks/task-dirty.ts'
import { allowedIncrease, answerTallies, errorGate, tallyKey } from './error-gate.ts'
import { lastGood, revisionsIn } from './history.ts'

export interface GateObservation {
  readonly view: StoreView
  readonly release: Release
  readonly service: Service
  /** whether the service's tasks run as its spec says */
  readonly hasConverged: boolean
  readonly nowMs: number
}

/**
 * Returns the step in its next state, or undefined if the states of the tasks alone decide it. If the result is `applied`, the caller must
 * poll, because no event announces a change. If it is `done`, its `reason` is a warning for the user.
 */
export function gatedStep(step: ReleaseStep, observation: GateObservation): ReleaseStep | undefined {
  const { view, release, service, hasConverged } = observation
  // A step that failed for its 5xx rate stays failed: responses are not counted after the release has ended, so no recovery could be seen.
  if (step.hasTooMany5xx) return step
  const hasFailed = step.state === 'failed'
  if (hasFailed && !hasConverged) return undefined
  const { reason: _reason, taskId: _task, mayBeMigrating: _migrating, awaitedListener: _listener, ...bare } = step

  const good = lastGood(view.releasesOf(release.stack))
  const goodSpec = good && revisionsIn(view, good).get(step.service)?.spec
  const before = [goodSpec, service.previousSpec].filter((spec) => spec !== undefined)
  const routes = routeGate(observation, before)
  if (routes.kind !== 'passed' && hasFailed) return step
  if (routes.kind === 'failed') return { ...bare, state: 'failed', ...routes.failure }

  const allowed = allowedIncrease(view, release, step)
  const tally = answerTallies(view).get(tallyKey(release.id, step.service))
  const errors = allowed !== undefined && tally ? errorGate(tally, allowed) : undefined
  if (errors?.kind === 'failed') return { ...bare, state: 'failed', reason: errors.reason, hasTooMany5xx: true }

  if (!hasConverged) return undefined
  if (routes.kind === 'waits') return { ...bare, state: 'applied', reason: routes.reason }
  if (tally?.isCurrent === false && !hasFailed) return { ...bare, state: 'applied' }
  const silent = view.tasksOfService(service.id).find((task) => isRunning(task) && task.status.missedPorts)
  const warnings = [
    ...(silent ? [listenWarning(silent.status)] : []),
    ...(errors?.kind === 'not-judged' ? [errors.reason] : []),
    ...(allowed !== undefined && !tally ? ['5xx answers not judged: the release had failed before'] : []),
  ]
  return warnings.length > 0 ? { ...bare, state: 'done', reason: warnings.join('; ') } : undefined
}

type RouteVerdict =
  | { readonly kind: 'passed' }
  /** No task listens on the route's port yet, but there is still time. */
  | { readonly kind: 'waits'; readonly reason: string }
  | { readonly kind: 'failed'; readonly failure: Pick<ReleaseStep, 'reason' | 'taskId' | 'mayBeMigrating'> }

const PASSED: RouteVerdict = { kind: 'passed' }

/**
 * Detects a route that worked before a release and cannot connect now. It sends no request, but uses the ports that workers report.
 * @param before the specs that the service had before the release
 */
function routeGate({ view, release, service, nowMs }: GateObservation, before: readonly ServiceSpec[]): RouteVerdict {
  if (service.httpRole !== 'backend') return PASSED
  const tasks = view.tasksOfService(service.id)
  const dirty = new DirtyTasks(service)
  const serving = tasks.filter(serves)
  const current = serving.filter((task) => !dirty.has(task, view.get('node', task.nodeId)))
  const [first] = current
  if (!first) return PASSED
  let verdict = PASSED
  for (const { route, port } of answeredRoutes(view, service, before)) {
    if (!current.every((task) => refuses(task, port))) continue
    // In some services only one replica listens. So while old tasks still serve, judge only if a new task was expected to listen on this
    // port.
    if (current.length < serving.length && !current.some(({ awaitedPorts }) => awaitedPorts?.includes(port))) continue
    const { listeningPorts = [] } = first.status
    const instead =
      listeningPorts.length > 0 ? `only on ${portsText(listeningPorts)}` : 'or only on its loopback address'
    const reason = `the route ${routeUrl(route)} answered before, and now cannot connect: no task listens on port ${port}, ${instead}`
    verdict = { kind: 'waits', reason }
    if (!current.some((task) => hasSettled(task, service, nowMs))) continue
    if (!current.some((task) => mayBeMigrating(service, task, tasks)))
      return { kind: 'failed', failure: { reason, taskId: first.id } }
    if (release.timeoutMs === 0)
      return { kind: 'failed', failure: { reason: `${reason}. ${MAY_BE_MIGRATING}`, mayBeMigrating: true } }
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
        // The old tasks may be removed already. A successor may have their listening ports as `awaitedPorts`.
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
    .filter((entry) => entry.service.id === id && entry.isActive)
    .flatMap(({ wanted }) => (wanted ? { route: wanted.route, port: portOfRoute(wanted.route, wanted.ports) } : []))
    .filter(({ route }) => needsTask(route) && answered.has(routeUrl(route)))
}

/** Whether the route's requests reach a task. The proxy answers a redirect or a maintenance page by itself. */
function needsTask({ steps, scheme, host }: Route): boolean {
  return !steps.some((step) =>
    step.kind === 'redirect'
      ? step.scheme !== scheme || (step.host || host) !== host
      : step.kind === 'redirect-regex' || step.kind === 'unavailable',
  )
}

/** Whether the task is known not to listen on the port. False if its ports are not reported, or it has too many to report. */
function refuses({ status: { listeningPorts: ports } }: Task, port: number): boolean {
  return ports !== undefined && ports.length < LIMITS.listeningPorts && !ports.includes(port)
}

/**
 * Whether the task has had enough time to listen. A new task gets as much time as its update allows. The time counts from the task's last
 * change, which is normally the report of its newest listening port.
 */
function hasSettled(task: Task, service: Service, nowMs: number): boolean {
  const { meta, status, specVersion } = task
  const mayStillStart = specVersion === service.specVersion || !status.listeningPorts?.length
  const withinMs = mayStillStart ? (statedLimitMs(service, task) ?? CLOSED_MAX_MS) : CLOSED_NOTICE_MS
  return ageMs(parseTime(meta.updatedAt), nowMs) >= withinMs
}
