// Creates, updates, rolls back, removes and lists services.

import { hasCredentials } from '../../../api/images/registry-login.ts'
import type { Service } from '../../../api/objects.ts'
import { ADMIN, type Rights } from '../../../api/rbac/rights.ts'
import { keptPortsWarning, rollbackSpec } from '../../../api/revisions/rollback-spec.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { invalidArgument, managerRefusal, refusal } from '../../../api/validation/refusal.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { givingWay } from '../../addresses/giving-way.ts'
import { scheduleWarnings } from '../../cron/schedule-checks.ts'
import { certificateWarnings } from '../../http/overruled-certificates.ts'
import { withHiddenValues } from '../../rbac/hidden-values.ts'
import { plainVolumesAfterRollback } from '../../rbac/plain-volumes.ts'
import { redactedText, wholeView } from '../../rbac/scoped-view.ts'
import { checkContainerOptions } from '../../specs/container-options.ts'
import { checkExternalPod, checkExternalRollback } from '../../specs/external-checks.ts'
import { keepingOpenUpdate, lastOldTasksWarning } from '../../specs/open-update.ts'
import { oldValuesOf } from '../../specs/payload-versions.ts'
import { skippedStepsWarning } from '../../specs/pre-start-warnings.ts'
import { routeWarnings } from '../../specs/route-checks.ts'
import {
  acceptedSpec,
  creationOf,
  mayKeepLogin,
  modeName,
  newService,
  nextJob,
  replacementOf,
  requireSameMode,
  type ServiceUpdate,
  updatedService,
  type Writer,
  withStopGrace,
} from '../../specs/service-changes.ts'
import { checkSharing } from '../../specs/sharing-checks.ts'
import { requireWayBack } from '../../specs/way-back.ts'
import { find } from '../../store/lookup.ts'
import { outOfSequence, proposeCurrent } from '../../store/propose-current.ts'
import { type StoreView, updateTo } from '../../store/types.ts'
import { awaitsFirstRun, isMigration, keepingIdle, withoutRun } from '../../tasks/migrations.ts'
import { loginAfterRollback } from '../../tasks/next-login.ts'
import { hasZeroReplicas } from '../../tasks/service-settings.ts'
import { isDown } from '../../tasks/slots.ts'
import { withoutStop } from '../../tasks/stopped-service.ts'
import { type ControlContext, proposeRemoval } from '../context.ts'
import { beginsWithOne, equalsOne, type Filters, hasLabels } from '../filters.ts'
import { checkLeftVolumes } from './check-left-volumes.ts'
import { checkScaleUp } from './check-scale-up.ts'
import { externalMoveWarnings } from './external-move-warnings.ts'
import { freshStartWarnings } from './fresh-start-warnings.ts'
import { publishOnWarnings } from './publish-on-warnings.ts'
import { randomName } from './random-name.ts'
import { roleLine } from './role-line.ts'
import { scaleDownWarnings } from './scale-down-warnings.ts'
import { scaleUpWarnings } from './scale-up-warnings.ts'
import { engineWarnings, serviceWarnings } from './service-warnings.ts'
import { writerWarnings } from './writer-warnings.ts'

/**
 * @param registryAuth the X-Registry-Auth header, or ''
 * @returns the new service's id, and warnings
 */
export async function createService(
  context: ControlContext,
  spec: ServiceSpec,
  registryAuth: string,
): Promise<{ readonly id: string; readonly warnings: readonly string[] }> {
  const { random, clock, objectId: id, rights = ADMIN } = context
  const ofFolders = freshStartWarnings(context.view, spec)
  await proposeCurrent(context, (view) => {
    if (view.get('service', id) !== undefined) return undefined
    const name = spec.Name ?? randomName(random, (one) => view.byName('service', one) !== undefined)
    const stored = acceptedSpec(view, withHiddenValues(spec, undefined, rights), name)
    checkExternalPod(view, stored, undefined)
    const creation = creationOf(view, newService({ wallMs: clock.wallMs(), rights }, id, stored, registryAuth))
    return [...givingWay(wholeView(view), [stored]).map(updateTo), ...creation]
  })
  const { view } = context
  const old = oldValuesOf(view, view.get('service', id)?.spec ?? {})
  return {
    id,
    warnings: [
      ...specWarnings(view, spec),
      ...old,
      ...ofFolders,
      ...skippedStepsWarning(spec),
      ...certificateWarnings(view, id),
    ],
  }
}

/** @returns warnings */
export async function updateService(context: ControlContext, request: ServiceUpdate): Promise<readonly string[]> {
  if (!['', 'spec', 'previous-spec'].includes(request.registryAuthFrom)) {
    throw refusal(`invalid registryAuthFrom '${request.registryAuthFrom}'`)
  }
  if (!['', 'none', 'previous'].includes(request.rollback)) {
    throw refusal(`unrecognized rollback option ${request.rollback}`)
  }
  let warnings: readonly string[] = []
  let id = ''
  await proposeCurrent(context, (view) => {
    const current = find(view, 'service', request.service)
    if (current.preStartOf)
      throw invalidArgument(`${current.spec.Name} runs a pre_start step, which only a release repeats`)
    if (current.oneOff) throw invalidArgument(`${current.spec.Name} runs a one-off command, and cannot be updated`)
    if (request.spec.Name === undefined) throw managerRefusal('UNIMPLEMENTED', 'renaming services is not supported')
    const { rights = ADMIN } = context
    const spec = acceptedSpec(view, withHiddenValues(request.spec, current.spec, rights), request.spec.Name, current)
    requireSameMode(current, spec)
    if (spec.Name !== current.spec.Name) {
      throw managerRefusal('UNIMPLEMENTED', 'renaming services is not supported')
    }
    // Managers also write to the service (update status, ports), which raises its version. So the version in a request
    // is outdated only if the spec has changed after it.
    if (request.version < current.specVersion || request.version > current.meta.version) throw outOfSequence()
    const rollback = request.rollback === 'previous'
    const writer = { wallMs: context.clock.wallMs(), rights }
    const next = rollback
      ? rolledBack(writer, view, current)
      : keepingOpenUpdate(
          wholeView(view),
          current,
          keepingIdle(current, updatedService(writer, current, spec, request)),
          writer.wallMs,
        )
    if (rollback) {
      checkContainerOptions(view, next.spec)
      checkExternalRollback(view, next.spec, current)
    }
    checkExternalPod(view, next.spec, current.spec)
    if (!rollback) {
      checkSharing(wholeView(view), next.spec)
      checkScaleUp(wholeView(view), next.spec)
    }
    const timed = withStopGrace(view, current, withoutStop(next, writer.wallMs), request.stopGraceMs)
    const transaction = replacementOf(view, current, withScaleNoted(current, timed))
    id = current.id
    warnings = [
      ...specWarnings(view, next.spec, current.spec),
      ...(current.stopped ? [`service ${spec.Name} was stopped, and this update starts it`] : []),
      ...oldValuesOf(view, next.spec),
      ...loginWarnings(rights, request.registryAuth, current, next),
      ...lastOldTasksWarning(wholeView(view), current, next),
      ...(rollback
        ? keptPortsWarning(current.previousSpec ?? {}, next.spec)
        : [...skippedStepsWarning(spec, current), ...checkLeftVolumes(view, spec, current.spec)]),
    ]
    return [...givingWay(wholeView(view), [next.spec]).map(updateTo), ...transaction]
  })
  return [...warnings, ...certificateWarnings(context.view, id)]
}

function withScaleNoted(current: Service, next: Service): Service {
  const isZero = hasZeroReplicas(next.spec)
  return isZero === hasZeroReplicas(current.spec) ? next : { ...next, scaled: isZero ? 'to-zero' : 'from-zero' }
}

export function specWarnings(view: StoreView, spec: ServiceSpec, before?: ServiceSpec): readonly string[] {
  const role = before ? undefined : roleLine(view, spec)
  // Check against the whole store, because a route may use the middleware of a service that the caller cannot see.
  const ofRoutes = routeWarnings(wholeView(view), spec).map((text) => redactedText(view, text))
  return [
    ...new Set([
      ...serviceWarnings(spec, before),
      ...(role ? [role] : []),
      ...writerWarnings(view, spec, before),
      ...scheduleWarnings(view, spec, before),
      ...engineWarnings(view, spec),
      ...scaleDownWarnings(view, spec),
      ...scaleUpWarnings(view, spec),
      ...externalMoveWarnings(view, spec),
      ...publishOnWarnings(view, spec, before),
      ...ofRoutes,
    ]),
  ]
}

export function loginWarnings(
  rights: Rights,
  registryAuth: string,
  current: Service,
  next: Service,
): readonly string[] {
  const isLost = hasCredentials(current.registryAuth) && !hasCredentials(next.registryAuth)
  if (isLost && !mayKeepLogin(rights, current.spec, next.spec))
    return [
      `service ${next.spec.Name} loses its registry login, which was for another image: --with-registry-auth sends yours`,
    ]
  const isKept = registryAuth !== '' && !hasCredentials(registryAuth) && hasCredentials(next.registryAuth)
  return isKept
    ? [`no login for the image's registry was sent: service ${next.spec.Name} keeps the one that it has`]
    : []
}

function rolledBack(writer: Writer, view: StoreView, current: Service): Service {
  if (current.previousSpec === undefined) {
    throw managerRefusal('FAILED_PRECONDITION', `service ${current.id} does not have a previous spec`)
  }
  requireWayBack(view, current.previousSpec)
  const next: Service = {
    ...current,
    spec: rollbackSpec(current.previousSpec, current.spec),
    specVersion: 0,
    previousSpec: current.spec,
    previousSpecVersion: current.specVersion,
    updateStatus: {
      State: 'rollback_started',
      StartedAt: formatTime(writer.wallMs),
      Message: 'manually requested rollback',
    },
    updateProgress: undefined,
    jobStatus: nextJob(writer, current),
    registryAuth: loginAfterRollback(current, current.previousSpec, view.tasksOfService(current.id)),
    previousRegistryAuth: current.registryAuth,
    ...plainVolumesAfterRollback(wholeView(view), writer.rights, current),
  }
  const isOld = isMigration(wholeView(view), { ...next, specVersion: current.specVersion })
  if (!isOld || awaitsFirstRun(wholeView(view), current)) return next
  return withoutRun({ ...next, jobStatus: next.jobStatus && current.jobStatus })
}

export async function removeService(context: ControlContext, input: string): Promise<void> {
  await proposeRemoval(context, 'service', input, ({ id }) => [{ kind: 'remove', objectKind: 'service', id }])
}

const MODE_FILTER: Readonly<Record<string, string>> = {
  Replicated: 'replicated',
  Global: 'global',
  ReplicatedJob: 'replicated-job',
  GlobalJob: 'global-job',
}

export const SERVICE_FILTERS = ['name', 'id', 'label', 'mode', 'runtime']

export function listServices(view: StoreView, filters: Filters): readonly Service[] {
  const all = view.list('service')
  if (filters.size === 0) return all
  return all.filter(
    (service) =>
      beginsWithOne(filters, 'name', service.spec.Name ?? '') &&
      beginsWithOne(filters, 'id', service.id) &&
      hasLabels(filters, 'label', service.spec.Labels) &&
      equalsOne(filters, 'mode', MODE_FILTER[modeName(service.spec.Mode)] ?? '') &&
      equalsOne(filters, 'runtime', service.spec.TaskTemplate?.Runtime ?? 'container'),
  )
}

export interface ServiceStatus {
  readonly RunningTasks: number
  readonly DesiredTasks: number
  readonly CompletedTasks: number
}

/** The task counts of `service ls` (Swarm's ListServiceStatuses). */
export function serviceStatus(view: StoreView, service: Service): ServiceStatus {
  const mode = service.spec.Mode ?? {}
  const everywhere = mode.Global !== undefined || mode.GlobalJob !== undefined
  const job = service.jobStatus
  let running = 0
  let completed = 0
  let desired = everywhere ? 0 : (mode.ReplicatedJob?.MaxConcurrent ?? mode.Replicated?.Replicas ?? 0)
  for (const task of view.tasksOfService(service.id)) {
    if (job !== undefined && task.jobIteration !== job.iteration) continue
    // A task on a node that is down does not count as running: it is replaced, although nobody reports its end.
    if (task.status.state === 'running' && !task.status.isNotReady && !isDown(view.get('node', task.nodeId))) running++
    if (job !== undefined && task.status.state === 'complete') completed++
    if (!everywhere) continue
    if (task.desiredState === 'running') desired++
    if (task.desiredState === 'complete' && task.status.state !== 'complete') desired++
  }
  return { RunningTasks: running, DesiredTasks: service.stopped ? 0 : desired, CompletedTasks: completed }
}

/** Refuses `service logs` for a service whose tasks are not containers. */
export function requireContainerService(service: Service): void {
  if (service.spec.TaskTemplate?.ContainerSpec === undefined) {
    throw invalidArgument('logs only supported on container tasks')
  }
}
