// Checks a service's spec and builds the transaction that stores it. Requests and releases both write services this way.

import { LEVELS, requireLevel } from '../../api/feature-levels.ts'
import { preStartSteps } from '../../api/hooks/pre-start.ts'
import { paddedLogin } from '../../api/images/registry-login.ts'
import { hasJobMode } from '../../api/object-facts.ts'
import type { Service } from '../../api/objects.ts'
import type { Rights } from '../../api/rbac/rights.ts'
import type { ServiceMode, ServiceSpec } from '../../api/spec.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { storedServiceSpec } from '../../api/validation/defaults.ts'
import { registryOfImage, repositoryOfImage } from '../../api/validation/image-reference.ts'
import { managerRefusal, refusal } from '../../api/validation/refusal.ts'
import { validateServiceSize } from '../../api/validation/sizes.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { checkIngress, checkPorts } from '../addresses/port-checks.ts'
import { checkSchedule } from '../cron/schedule-checks.ts'
import { withSchedule } from '../cron/with-schedule.ts'
import { routeLabelsOf } from '../http/route-labels-of.ts'
import { plainVolumes } from '../rbac/plain-volumes.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView, Transaction } from '../store/types.ts'
import { withInheritedVolumes } from '../tasks/database-volumes.ts'
import { hasBeenSingle } from '../tasks/empty-replicas.ts'
import { withLiveSpecs } from '../tasks/live-specs.ts'
import { nextLogin } from '../tasks/next-login.ts'
import { isUnderWay } from '../tasks/update-run.ts'
import { withWrittenSlots } from '../tasks/written-slots.ts'
import { checkAddressLabels } from './address-labels.ts'
import { checkContainerOptions } from './container-options.ts'
import { checkMountsIfCopy } from './copy-mounts.ts'
import { checkCopyService } from './copy-network-checks.ts'
import { checkExternal } from './external-checks.ts'
import { checkJoiner } from './joiner-checks.ts'
import { requireServiceLabelLevels } from './required-level.ts'
import { withRoutesChecked } from './route-checks.ts'
import { referenceChecks, withNetworkIds } from './service-checks.ts'
import { validateServiceRequest, validateServiceSpec } from './service-spec.ts'
import { checkStart } from './start-checks.ts'

/** Checks the spec of a new or updated service, and returns it in the form in which it is stored. */
export function acceptedSpec(view: StoreView, spec: ServiceSpec, name: string, current?: Service): ServiceSpec {
  validateServiceRequest(spec)
  const stored = withNetworkIds(view, storedServiceSpec(spec, name))
  validateServiceSize(stored, current?.spec)
  validateServiceSpec(stored, { before: current?.spec })
  checkStart(view, stored, current?.spec)
  checkJoiner(stored)
  checkContainerOptions(view, stored)
  requireServiceLabelLevels(view, stored, current?.spec)
  checkExternal(view, stored, current)
  checkSchedule(view, stored, current?.spec)
  checkAddressLabels(view, stored, current)
  return stored
}

/** The time of a write to a service, and the rights with which it is made. */
export interface Writer {
  readonly wallMs: number
  readonly rights: Rights
}

/** @param spec a spec that `acceptedSpec` has checked and returned */
export function newService({ wallMs, rights }: Writer, id: string, spec: ServiceSpec, registryAuth: string): Service {
  const now = formatTime(wallMs)
  return {
    kind: 'service',
    id,
    meta: { version: 0, createdAt: now, updatedAt: now },
    spec,
    specVersion: 0,
    previousSpec: undefined,
    previousSpecVersion: undefined,
    endpoint: undefined,
    updateStatus: undefined,
    jobStatus: hasJobMode(spec) ? { iteration: 0, lastExecution: now } : undefined,
    updateProgress: undefined,
    registryAuth: paddedLogin(registryAuth),
    previousRegistryAuth: '',
    ...plainVolumes(rights, spec, undefined),
  }
}

/** @throws {CodedError} if the service refers to a missing object, or its name, a port or a route is taken */
export function creationOf(view: StoreView, service: Service): Transaction {
  const { spec } = service
  const checks = referenceChecks(view, spec)
  checkPorts(view, spec)
  checkIngress(view, spec)
  checkMountsIfCopy(view, spec)
  checkCopyService(view, spec)
  if (view.byName('service', spec.Name ?? ''))
    throw managerRefusal(
      'ALREADY_EXISTS',
      `name conflicts with an existing object: service ${spec.Name} already exists`,
    )
  const routed = withRoutesChecked(view, withSchedule(view, undefined, service))
  return [
    ...checks,
    { kind: 'create', object: withWrittenSlots(wholeView(view), withInheritedVolumes(wholeView(view), routed)) },
  ]
}

/** @throws {CodedError} if `next` refers to a missing object, or one of its ports or routes is taken */
export function replacementOf(view: StoreView, current: Service, next: Service): Transaction {
  checkPorts(view, next.spec, current.id)
  checkIngress(view, next.spec)
  checkMountsIfCopy(view, next.spec)
  checkCopyService(view, next.spec, current.spec)
  // An admin may have given the service a secret or config that the caller cannot see. The caller may keep it, so a part of the spec that
  // is unchanged is checked against the whole store.
  const viewOf = (part: (spec: ServiceSpec) => unknown): StoreView =>
    specsEqual(part(current.spec), part(next.spec)) ? wholeView(view) : view
  const checks = referenceChecks(viewOf(mountedFiles), next.spec)
  const routed = withRoutesChecked(viewOf(routeLabelsOf), withSchedule(view, current, next), current.spec)
  const object = withLiveSpecs(wholeView(view), current, withSingleNoted(current, routed))
  return [...checks, { kind: 'update', object, expectedVersion: current.meta.version }]
}

/**
 * The service with the stop time that the command behind its change has given. Without one, the time of an earlier command ends, unless
 * that command's update simply goes on, as after a scale.
 * @throws {CodedError} FAILED_PRECONDITION below the feature level
 */
export function withStopGrace(view: StoreView, current: Service, next: Service, givenMs: number | undefined): Service {
  if (givenMs !== undefined) requireStopTimes(view)
  const goesOn =
    isUnderWay(current.updateStatus?.State) && specsEqual(current.spec.TaskTemplate, next.spec.TaskTemplate)
  const stopGraceMs = givenMs ?? (goesOn ? current.stopGraceMs : undefined)
  return stopGraceMs === next.stopGraceMs ? next : { ...next, stopGraceMs }
}

export function requireStopTimes(view: StoreView): void {
  requireLevel(view.cluster(), LEVELS.stopTimes, 'a time to stop for the tasks of an update')
}

function withSingleNoted(current: Service, next: Service): Service {
  return hasBeenSingle(current) && !hasBeenSingle(next) ? { ...next, wasSingle: true } : next
}

/** @throws {CodedError} UNIMPLEMENTED */
export function requireSameMode(current: Service, spec: ServiceSpec): void {
  if (modeName(spec.Mode) !== modeName(current.spec.Mode))
    throw managerRefusal('UNIMPLEMENTED', 'service mode change is not allowed')
}

export interface ServiceUpdate {
  /** The service's id, its name, or the beginning of its id. */
  readonly service: string
  readonly version: number
  readonly spec: ServiceSpec
  readonly registryAuth: string
  readonly registryAuthFrom: string
  readonly rollback: string
  /** replaces the grace period of the tasks that this update replaces or removes */
  readonly stopGraceMs?: number | undefined
}

function mountedFiles({ TaskTemplate }: ServiceSpec): unknown {
  const { Secrets = [], Configs = [] } = TaskTemplate?.ContainerSpec ?? {}
  return [...Secrets.map(({ SecretID = '' }) => SecretID), ...Configs.map(({ ConfigID = '' }) => ConfigID)].sort()
}

/**
 * Whether the service may keep its stored registry login with the spec `next`. That login may be another user's. So only an admin may keep
 * the login if `next` uses other image repositories: anybody else could leak it to another registry, or pull private images with it.
 */
export function mayKeepLogin(rights: Rights, before: ServiceSpec | undefined, next: ServiceSpec): boolean {
  const [was, is] = [repositoriesOf(before ?? {}), repositoriesOf(next)]
  return rights.role === 'admin' || (was[0] === is[0] && is.every((repository) => was.includes(repository)))
}

/** The repository of the service's image, then those of the `pre_start` steps that use its login. */
function repositoriesOf({ TaskTemplate, Labels }: ServiceSpec): readonly string[] {
  const own = TaskTemplate?.ContainerSpec?.Image ?? ''
  const ofSteps = preStartSteps(Labels).flatMap(({ image }) => image ?? [])
  return [own, ...ofSteps.filter((image) => registryOfImage(image) === registryOfImage(own))].map(repositoryOfImage)
}

export function modeName(mode: ServiceMode | undefined): string {
  return Object.keys(mode ?? {})[0] ?? 'Replicated'
}

export function nextJob({ wallMs }: Writer, current: Service): Service['jobStatus'] {
  // A service that is no job loses its job status here. It has one only if a rollback has made it idle (`withoutRun` in
  // tasks/migrations.ts).
  if (current.jobStatus === undefined || !(hasJobMode(current.spec) || current.schedule)) return undefined
  return { iteration: current.jobStatus.iteration + 1, lastExecution: formatTime(wallMs) }
}

/** @param spec a spec that `acceptedSpec` has checked and returned */
export function updatedService(
  writer: Writer,
  current: Service,
  spec: ServiceSpec,
  request: Pick<ServiceUpdate, 'registryAuth' | 'registryAuthFrom'>,
): Service {
  if (request.registryAuthFrom === 'previous-spec' && current.previousSpec === undefined) {
    throw refusal('service does not have a previous spec')
  }
  const [kept, keptFor] =
    request.registryAuthFrom === 'previous-spec'
      ? [current.previousRegistryAuth, current.previousSpec]
      : [current.registryAuth, current.spec]
  const mayKeep = [current.spec, keptFor].every((one) => mayKeepLogin(writer.rights, one, spec))
  return {
    ...current,
    spec,
    specVersion: 0,
    previousSpec: current.spec,
    previousSpecVersion: current.specVersion,
    updateStatus: undefined,
    updateProgress: undefined,
    jobStatus: nextJob(writer, current),
    registryAuth: mayKeep ? nextLogin(current, spec, request.registryAuth || kept) : paddedLogin(request.registryAuth),
    previousRegistryAuth: current.registryAuth,
    ...plainVolumes(writer.rights, spec, current),
    ...(current.hold && forcedUpdates(spec) > forcedUpdates(current.spec) && { hold: undefined }),
  }
}

function forcedUpdates({ TaskTemplate }: ServiceSpec): number {
  return TaskTemplate?.ForceUpdate ?? 0
}
