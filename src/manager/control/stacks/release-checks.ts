// Validates all steps of a release before it is stored, so that a refused release changes nothing.

import { releaseSteps } from '../../../api/hooks/pre-start.ts'
import { stepContainer } from '../../../api/hooks/step-container.ts'
import { LIMITS } from '../../../api/limits.ts'
import { type DataMount, dataMounts, writtenMounts } from '../../../api/mounts/data-mounts.ts'
import type { Release, Service } from '../../../api/objects.ts'
import type { DeployRequest } from '../../../api/releases/json.ts'
import type { ReleaseStep } from '../../../api/releases/records.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { invalidArgument, managerRefusal } from '../../../api/validation/refusal.ts'
import { checkCount } from '../../../api/validation/sizes.ts'
import { WRITERS_LABEL } from '../../../api/volumes/labels.ts'
import { CodedError } from '../../../lib/errors.ts'
import { type Asker, authorizeRemoval, authorizeWanted } from '../../rbac/authorize-change.ts'
import { withHiddenValues } from '../../rbac/hidden-values.ts'
import { wholeView } from '../../rbac/scoped-view.ts'
import { lastingRevisions, releasedServices } from '../../releases/history.ts'
import { plannedSteps } from '../../releases/release-steps.ts'
import { checkCopyService } from '../../specs/copy-network-checks.ts'
import { checkExternalRollback } from '../../specs/external-checks.ts'
import { checkRouteLabels } from '../../specs/route-checks.ts'
import { checkDeployedRoutes, checkStayingRoutes, type Views } from '../../specs/route-contents.ts'
import { acceptedSpec, requireSameMode } from '../../specs/service-changes.ts'
import { referenceChecks } from '../../specs/service-checks.ts'
import { expandedForExampleTask } from '../../specs/tried-templates.ts'
import { outOfSequence } from '../../store/propose-current.ts'
import type { StoreView } from '../../store/types.ts'
import { outdatedSideOf } from '../../tasks/carried-data.ts'
import { lossOf } from '../../tasks/lost-objects.ts'
import { mountSettings } from '../../tasks/mount-settings.ts'
import { isGlobal } from '../../tasks/service-settings.ts'
import { isLive } from '../../tasks/slots.ts'
import { wantedServices } from './claim-checks.ts'
import { planStackDeployment } from './stack-plan.ts'

/**
 * Validates a deployment: each service, each step, and the ports and routes of all steps together.
 * @param view the requesting user's scoped view
 * @returns the specs in the form in which services store them
 * @throws {CodedError} with the name of the first service that is refused
 */
export function checkDeployment(
  view: StoreView,
  asker: Asker,
  stack: string,
  request: DeployRequest,
): readonly ServiceSpec[] {
  const { Prune = false } = request
  const specs = acceptedSpecs(view, asker, stack, request)
  if (specs.length === 0) throw invalidArgument('a release needs a service')
  checkSteps(view, asker, stack, plannedSteps(view, stack, specs, Prune).steps, specs)
  const wanted = specs.map((Spec) => ({ Spec, Secrets: [], Configs: [], KeepImage: false }))
  // The plan is not needed, only its checks of ports and routes.
  planStackDeployment(view, stack, { Networks: [], Secrets: [], Configs: [], Services: wanted, Prune })
  return specs
}

/**
 * Checks that all routes can use the secrets and configs that they have after the deployment. It must follow `checkDeployment`, so that it
 * tells nobody about the secrets of other stacks.
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkRouteContents(
  views: Views,
  stack: string,
  specs: readonly ServiceSpec[],
  { Prune, Restore }: DeployRequest,
): void {
  // A backup is restored as it was, also with a route that uses an older version.
  if (Restore) return
  const services = releasedServices(views.after, stack)
  for (const spec of specs) {
    const current = services.get(spec.Name ?? '')
    naming(current, spec.Name ?? '', () => checkDeployedRoutes(views, spec, current?.spec))
  }
  const changed = new Set(Prune ? services.keys() : specs.map(({ Name }) => Name))
  checkStayingRoutes(
    views,
    views.after.httpBackends().filter(({ spec }) => !changed.has(spec.Name)),
  )
}

function acceptedSpecs(
  view: StoreView,
  { rights }: Asker,
  stack: string,
  request: DeployRequest,
): readonly ServiceSpec[] {
  const wanted = request.Services
  checkCount('services in a release', LIMITS.releaseServices, wanted.length)
  const services = releasedServices(view, stack)
  const others = wantedServices(view, stack, request)
  const names = new Set<string>()
  return wanted.map(({ Spec, Version }, at) => {
    const name = Spec.Name ?? ''
    if (name === '') throw invalidArgument(`Services[${at}]: a name is required`)
    const current = services.get(name)
    return naming(current, name, () => {
      if (names.has(name.toLowerCase())) throw invalidArgument('the release has it twice')
      names.add(name.toLowerCase())
      if (Spec.Labels?.[STACK_LABEL] !== stack) throw invalidArgument(`it needs the label ${STACK_LABEL}=${stack}`)
      if (!current && view.byName('service', name))
        throw managerRefusal('ALREADY_EXISTS', `name conflicts with an existing object: service ${name} already exists`)
      if (Version !== undefined && (!current || Version < current.specVersion)) throw outOfSequence()
      const spec = acceptedSpec(others.viewFor(name), withHiddenValues(Spec, current?.spec, rights), name, current)
      if (current) requireSameMode(current, spec)
      return spec
    })
  })
}

/** @throws {CodedError} FAILED_PRECONDITION if somebody has removed a network, secret or config of the release, or taken a port */
export function requireRestorable(view: StoreView, release: Release): void {
  for (const [name, { spec }] of lastingRevisions(view, release)) {
    const loss = lossOf(view, spec)
    const refusal = (need: string): CodedError =>
      new CodedError(
        'FAILED_PRECONDITION',
        `release ${release.number} cannot be restored: its service ${name} needs ${need}`,
      )
    if (loss) throw refusal(`${loss.text}. Deploy its files again`)
    const outdated = outdatedSideOf(view, spec)
    if (outdated) throw refusal(`${outdated}. Deploy its files again`)
    // Only a service outside the stack counts as a port conflict: services of the stack may take over each other's ports.
    for (const { Protocol = 'tcp', PublishedPort = 0 } of spec.EndpointSpec?.Ports ?? []) {
      const owner = view.servicePublishing(Protocol, PublishedPort)
      if (owner && owner.spec.Labels?.[STACK_LABEL] !== release.stack)
        throw refusal(`the port ${PublishedPort}, which a service outside the stack publishes now`)
    }
  }
}

/** Checks each step separately, with the rights of the requesting user. @throws {CodedError} */
export function checkSteps(
  view: StoreView,
  asker: Asker,
  stack: string,
  steps: readonly ReleaseStep[],
  specs: readonly ServiceSpec[],
): void {
  const whole = wholeView(view)
  const services = releasedServices(whole, stack)
  const byName = new Map(specs.map((spec) => [spec.Name, spec]))
  const isRestricted = asker.rights.role !== 'admin'
  const planned = steps.flatMap(({ service, action }) => (action === 'create' ? service : []))
  for (const { service: name, action, runsPreStart } of steps.filter((step) => step.action !== 'keep')) {
    const [current, spec] = [services.get(name), byName.get(name)]
    if (action === 'remove' && current && isRestricted) authorizeRemoval(whole, asker, current)
    if (!spec) continue
    naming(current, name, () => {
      referenceChecks(current ? whole : view, spec)
      if (current) requireSameMode(current, spec)
      checkExternalRollback(view, spec, current)
      checkCopyService(view, spec)
      if (runsPreStart) checkPreStart(whole, spec, current)
    })
    if (isRestricted) authorizeWanted(whole, asker, { kind: 'service', spec }, current, { planned })
    // This comes after the rights, so that it tells nobody which secrets other stacks have.
    naming(current, name, () => checkRouteLabels(whole, spec, current?.spec))
  }
}

/** Runs `check` and prefixes its error with the service's name, in the wording of the docker CLI. */
function naming<T>(current: Service | undefined, name: string, check: () => T): T {
  try {
    return check()
  } catch (error) {
    if (!(error instanceof CodedError)) throw error
    const message = `failed to ${current ? 'update' : 'create'} service ${name}: ${error.message}`
    throw new CodedError(error.code, message, { details: { ...error.details, service: name }, cause: error })
  }
}

const IN_EACH_TASK = 'With per_replica: true, the step runs in each new task instead'

/**
 * @param current undefined if the release creates the service
 * @throws {CodedError} INVALID_ARGUMENT
 */
function checkPreStart(view: StoreView, spec: ServiceSpec, current: Service | undefined): void {
  const { Labels: serviceLabels = {}, TaskTemplate: task = {} } = spec
  for (const step of releaseSteps(serviceLabels))
    expandedForExampleTask(
      { ...spec, TaskTemplate: { ContainerSpec: stepContainer(task.ContainerSpec ?? {}, step) } },
      {},
    )
  const named = task.ContainerSpec?.Mounts?.find(({ Source = '' }) => /\{\{.*\.Service\.ID\b/.test(Source))
  if (named && !current)
    throw invalidArgument(`pre_start cannot find ${named.Source}: the service has no id yet. ${IN_EACH_TASK}`)
  for (const mount of writtenMounts(spec, current?.id)) {
    if (isGlobal(spec))
      throw invalidArgument(
        `pre_start runs once, but a global service has a volume ${mount.source} on every node. ${IN_EACH_TASK}`,
      )
    if (current && hasSoleWriter(view, current, mount))
      throw invalidArgument(
        `pre_start runs beside the old tasks, but the volume ${mount.source} allows one writer (${WRITERS_LABEL}=1). ${IN_EACH_TASK}, after the old one has stopped; or scale the service to 0 first`,
      )
  }
}

function hasSoleWriter(view: StoreView, service: Service, mount: DataMount): boolean {
  return view.tasksOfService(service.id).some((task) => {
    const old = isLive(task) && dataMounts(task).find(({ source, writes }) => writes && source === mount.source)
    if (!old || task.status.state === 'complete') return false
    const { hasOneWriter } = mountSettings(view, service.id, mount, view.volumeAt(task.nodeId, old.name))
    return hasOneWriter || task.soleWriterOf?.includes(old.name) === true
  })
}
