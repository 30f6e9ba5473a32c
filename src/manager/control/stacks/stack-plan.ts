// Plans the deployment of a stack: which of its objects exist already, and which services an update would restart.

import { createHash } from 'node:crypto'
import { hasFeature } from '../../../api/feature-levels.ts'
import { standInOf } from '../../../api/hooks/step-job.ts'
import { databaseLabelProblem, serviceLabelProblem, volumeLabelProblem } from '../../../api/label-checks.ts'
import { socketRoleProblem } from '../../../api/mounts/socket-checks.ts'
import type { Config, Network, Secret, Service } from '../../../api/objects.ts'
import { sameContainerOptions } from '../../../api/services/container-labels.ts'
import { labelWarnings, serviceLabelWarnings } from '../../../api/settings/warnings.ts'
import type { Annotations, ServiceSpec } from '../../../api/spec.ts'
import {
  ANY_STACK,
  type PlannedAction,
  STACK_LABEL,
  type StackPlan,
  sharersOf,
  VERSION_OF_LABEL,
  type WantedStack,
  withSharers,
} from '../../../api/stacks/stack-plan.ts'
import { invalidArgument, refusal } from '../../../api/validation/refusal.ts'
import {
  type CurrentNetwork,
  type CurrentPayload,
  type CurrentService,
  planStack,
} from '../../../planner/plan-stack.ts'
import { routedObjects } from '../../http/route-objects.ts'
import { shownActions } from '../../rbac/authorize-plan.ts'
import { checkInWhole, readingView, wholeView } from '../../rbac/scoped-view.ts'
import { containerOptionsProblem } from '../../specs/container-options.ts'
import { checkCopyMounts, checkMountsIfCopy } from '../../specs/copy-mounts.ts'
import { checkCopyNetworks } from '../../specs/copy-network-checks.ts'
import { baseName } from '../../specs/payload-versions.ts'
import { requireServiceLabelLevels } from '../../specs/required-level.ts'
import type { StoreView } from '../../store/types.ts'
import { isSoleServer } from '../../tasks/sole-server.ts'
import { copyOf } from '../../tasks/stack-copies.ts'
import { failoverLine } from '../services/failover-line.ts'
import { freshStartWarnings } from '../services/fresh-start-warnings.ts'
import { roleLine } from '../services/role-line.ts'
import { tasksReplaced } from '../services/tasks-replaced.ts'
import { writerWarnings } from '../services/writer-warnings.ts'
import { checkClaims } from './claim-checks.ts'
import { dependencyWarnings } from './dependency-warnings.ts'
import { externalVersions, isOnlyForOthers, oldValueWarnings } from './shared-payloads.ts'
import { checkStackSize, checkSteps } from './stack-checks.ts'

/**
 * Compares the wanted stack with the existing objects, and returns the actions that would deploy it.
 * @param stack a stack's name; with ANY_STACK, wanted objects are matched by name alone, and pruning is refused
 * @throws {CodedError} for the first object without a name, or the first service that this cluster would refuse
 */
export function planStackDeployment(view: StoreView, stack: string, wanted: WantedStack): StackPlan {
  requireNames(wanted)
  checkStackSize(view, wanted)
  if (stack === ANY_STACK && wanted.Prune) throw refusal('only a stack can be pruned')
  for (const { Spec } of wanted.Services) requireAllowed(view, Spec)
  const isOwn = stack === ANY_STACK ? hasWantedName(wanted) : isOfStack(stack)
  const services = view.list('service').filter((service) => isOwn(service) && !standInOf(service))
  const ownIds = new Set(services.map(({ id }) => id))
  const others = (users: readonly Service[]) => users.some(({ id }) => !ownIds.has(id))
  const secrets = named(view, 'secret', isOwn, [
    ...wanted.Secrets.map(({ Name }) => Name),
    ...wanted.Services.flatMap(({ Secrets }) => Secrets.map(({ SecretName = '' }) => SecretName)),
  ])
  const configs = named(view, 'config', isOwn, [
    ...wanted.Configs.map(({ Name }) => Name),
    ...wanted.Services.flatMap(({ Configs }) => Configs.map(({ ConfigName = '' }) => ConfigName)),
  ])
  const wantedNetworks = new Set(wanted.Networks.map(({ Name }) => Name))
  const routed = routedObjects(view, [...wanted.Services.map(({ Spec }) => Spec), ...services.map(({ spec }) => spec)])
  const reading = readingView(view)
  const external = externalVersions(view, stack, wanted)
  const payloadOf = (object: Secret | Config): CurrentPayload => ({
    ...currentPayload(object),
    // The plan repeats the stacks that share the object, so it gets only those that the caller sees.
    Labels: withSharers(object.spec.Labels ?? {}, sharersOf(reading.get(object.kind, object.id)?.spec.Labels)),
    isRouted: routed.has(object.id),
    isOnlyForOthers: isOnlyForOthers(view, stack, wanted, object),
    isOfOtherStack:
      !isOwn(object) && wholeView(view).servicesOfStack(object.spec.Labels?.[STACK_LABEL] ?? '').length > 0,
    standsFor: external.get(object.id),
  })
  const replaced = new Set<string>()
  // A leader of 0.9.0 would refuse the label of external objects.
  const { External: _names, ...unmarked } = wanted
  const plan = planStack(stack, hasFeature(view.cluster(), 'payloadMarks') ? wanted : unmarked, {
    networks: view
      .list('network')
      .filter((network) => isOwn(network) || wantedNetworks.has(network.spec.Name ?? ''))
      .map(currentNetwork),
    secrets: secrets.map(payloadOf),
    configs: configs.map(payloadOf),
    services: services.map(currentService),
    usedByOthers: new Set([
      ...secrets.filter(({ id }) => others(wholeView(view).servicesUsingSecret(id))).map(({ id }) => id),
      ...configs.filter(({ id }) => others(wholeView(view).servicesUsingConfig(id))).map(({ id }) => id),
    ]),
    networkName: (target) => view.get('network', target)?.spec.Name ?? target,
    tasksReplaced: ({ ID }, spec) => {
      const tasks = tasksReplaced(view, view.get('service', ID)!, spec)
      for (const { id } of tasks) replaced.add(id)
      return tasks.length
    },
    tasksOf: ({ ID }) => running(view, ID).length,
  })
  checkInWhole(view, (all) => {
    // An import (ANY_STACK) skips this check, because it changes the cluster, for example the ingress network, before its steps run.
    if (stack !== ANY_STACK) checkSteps(all, wanted, plan.Actions)
    checkClaims(all, stack, wanted)
    const [copy, specs] = [copyOf(all, stack), wanted.Services.map(({ Spec }) => Spec)]
    if (copy) checkCopyMounts(all, stack, copy, specs)
    else for (const spec of specs) checkMountsIfCopy(all, spec)
    const nodeLocal = wanted.Networks.flatMap(({ Name, Driver }) => (Driver && Driver !== 'overlay' ? Name : []))
    checkCopyNetworks(all, stack, copy, specs, nodeLocal)
  })
  const Warnings = [
    ...labelMistakes(wanted),
    ...oldValueWarnings(view, wanted, plan),
    ...dependencyWarnings(view, wanted, plan),
    ...wanted.Services.flatMap(({ Spec }) =>
      freshStartWarnings(view, Spec).map((text) => `service ${Spec.Name}: ${text}`),
    ),
  ]
  return {
    ...plan,
    Actions: shownActions(
      view,
      plan.Actions.map((action) => withDataNotes(view, withJoinedTasks(view, action, replaced), wanted)),
    ),
    StoreVersion: view.index,
    ...(Warnings.length > 0 && { Warnings }),
  }
}

/** Warnings about mistakes in labels. Labels that are already stored are included, because the user's Compose files still contain them. */
function labelMistakes({ Networks, Secrets, Configs, Services }: WantedStack): readonly string[] {
  const of = (kind: 'network' | 'secret' | 'config', objects: readonly Annotations[]): readonly string[] =>
    objects.flatMap(({ Name, Labels }) => labelWarnings(kind, Labels).map((text) => `${kind} ${Name}: ${text}`))
  return [
    ...of('network', Networks),
    ...of('secret', Secrets),
    ...of('config', Configs),
    ...Services.flatMap(({ Spec }) => serviceLabelWarnings(Spec).map((text) => `service ${Spec.Name}: ${text}`)),
  ]
}

type IsOwn = (object: { readonly kind: string; readonly spec: Annotations }) => boolean

const isOfStack =
  (stack: string): IsOwn =>
  ({ spec }) =>
    spec.Labels?.[STACK_LABEL] === stack

function hasWantedName({ Networks, Secrets, Configs, Services }: WantedStack): IsOwn {
  const names: Readonly<Record<string, ReadonlySet<string>>> = {
    network: new Set(Networks.map(({ Name }) => Name)),
    secret: new Set(Secrets.map(({ Name }) => Name)),
    config: new Set(Configs.map(({ Name }) => Name)),
    service: new Set(Services.map(({ Spec }) => Spec.Name ?? '')),
  }
  return ({ kind, spec }) => names[kind]?.has(spec.Labels?.[VERSION_OF_LABEL] ?? spec.Name ?? '') === true
}

function requireNames({ Networks, Secrets, Configs, Services }: WantedStack): void {
  const names = { Networks, Secrets, Configs, Services: Services.map(({ Spec }) => ({ Name: Spec.Name })) }
  for (const [kind, list] of Object.entries(names)) {
    const at = list.findIndex(({ Name }) => !Name)
    if (at !== -1) throw refusal(`${kind}[${at}]: a name is required`)
  }
}

/**
 * Refuses a service with labels that the cluster does not accept, before any object of the stack is created. Container options are checked
 * only if they differ from those of the existing service.
 */
function requireAllowed(view: StoreView, spec: ServiceSpec): void {
  const current = view.byName('service', spec.Name ?? '')
  const isKnown = current && sameContainerOptions(current.spec.Labels, spec.Labels)
  const problem =
    serviceLabelProblem(spec.Labels, current?.spec.Labels) ??
    (isKnown ? undefined : containerOptionsProblem(view, spec)) ??
    volumeLabelProblem(spec, current?.spec) ??
    databaseLabelProblem(spec, current?.spec) ??
    socketRoleProblem(spec, current?.spec)
  if (problem) throw invalidArgument(`service ${spec.Name}: ${problem}`)
  requireServiceLabelLevels(view, spec, current?.spec)
}

/** The stack's secrets or configs, and those outside the stack that have one of the `names` or the name of a version of one. */
function named<K extends 'secret' | 'config'>(
  view: StoreView,
  kind: K,
  isOwn: IsOwn,
  names: readonly string[],
): readonly (Secret | Config)[] {
  const list: readonly (Secret | Config)[] = view.list(kind)
  const wanted = new Set(names)
  const namesOf = (object: Secret | Config, name = object.spec.Name ?? ''): readonly string[] => [
    name,
    baseName(object),
    name.replace(/\.\d+$/, ''),
  ]
  return list.filter((object) => isOwn(object) || namesOf(object).some((name) => wanted.has(name)))
}

function currentNetwork({ id, meta, spec }: Network): CurrentNetwork {
  return {
    Id: id,
    Version: meta.version,
    Name: spec.Name ?? '',
    Driver: spec.DriverConfiguration?.Name ?? 'overlay',
    Options: spec.DriverConfiguration?.Options ?? {},
    IPAM: { Config: spec.IPAMOptions?.Configs ?? [] },
    Internal: spec.Internal ?? false,
    Attachable: spec.Attachable ?? false,
    EnableIPv6: spec.EnableIPv6 ?? false,
    Labels: spec.Labels ?? {},
  }
}

function currentPayload(object: Secret | Config): CurrentPayload {
  const { id, meta, spec } = object
  const driver = object.kind === 'secret' ? object.spec.Driver : undefined
  return {
    ID: id,
    Version: meta.version,
    Name: spec.Name ?? '',
    Labels: spec.Labels ?? {},
    Digest: driver ? '' : digestOf(spec.Data ?? ''),
    ...(driver ? { Driver: driver } : {}),
    ...(spec.Templating ? { Templating: spec.Templating } : {}),
  }
}

function digestOf(base64: string): string {
  return createHash('sha256').update(Buffer.from(base64, 'base64')).digest('hex')
}

function currentService({ id, specVersion, spec, previousSpec }: Service): CurrentService {
  return { ID: id, Version: specVersion, Spec: spec, PreviousSpec: previousSpec }
}

function running(view: StoreView, serviceId: string) {
  return view.tasksOfService(serviceId).filter(({ desiredState }) => desiredState === 'running')
}

/** Also counts the tasks of a pod that end with the replaced task whose network they share. */
function withJoinedTasks(view: StoreView, action: PlannedAction, replaced: ReadonlySet<string>): PlannedAction {
  if (action.Kind !== 'service' || (action.Action !== 'none' && action.Action !== 'update')) return action
  const tasks = running(view, action.ID ?? '')
  return {
    ...action,
    Tasks: tasks.filter(({ id, joinedTaskId = '' }) => replaced.has(id) || replaced.has(joinedTaskId)).length,
  }
}

/** Notes that a service is a database, that it does not get the order `start-first`, or that two of its tasks would write to one mount. */
function withDataNotes(view: StoreView, action: PlannedAction, { Services }: WantedStack): PlannedAction {
  const specs = Services.map(({ Spec }) => Spec)
  const spec = action.Kind === 'service' && specs.find(({ Name }) => Name === action.Name)
  if (!spec) return action
  const [Role, NoFailover] = [roleLine(view, spec), failoverLine(view, spec)]
  const stopsFirst = !!action.Tasks && spec.UpdateConfig?.Order === 'start-first' && isSoleServer(view, spec)
  const Warnings = writerWarnings(view, spec, view.byName('service', action.Name)?.spec, action.Tasks ?? 0)
  return {
    ...action,
    ...(Role && { Role }),
    ...(NoFailover && { NoFailover }),
    ...(stopsFirst && { StopsFirst: true }),
    ...(Warnings.length > 0 && { Warnings }),
  }
}
