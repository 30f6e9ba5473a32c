// Plans the deployment of a stack by comparing the wanted objects with the existing ones. Usually swarmd plans, with
// the objects in its store. If the daemon is a Docker Engine, which cannot plan, swarmctl requests the objects and
// plans itself.

import { externalHost } from '../api/services/external-host.ts'
import type { ConfigReference, Labels, SecretReference, ServiceSpec } from '../api/spec.ts'
import { diffSpecs } from '../api/specs/spec-diff.ts'
import { specsEqual } from '../api/specs/spec-equality.ts'
import { PROJECT_PATH_LABEL } from '../api/stacks/project-files.ts'
import {
  ANY_STACK,
  type BaseObject,
  outlivesStack,
  type PlannedAction,
  STACK_IMAGE_LABEL,
  STACK_LABEL,
  type StackObjectKind,
  type StackPlan,
  sharersOf,
  VERSION_OF_LABEL,
  type WantedNetwork,
  type WantedPayload,
  type WantedService,
  type WantedStack,
  withSharers,
} from '../api/stacks/stack-plan.ts'
import { storedServiceSpec } from '../api/validation/defaults.ts'
import { integerOf } from '../lib/encoding/exact-json.ts'
import { compareText } from '../lib/text/compare-text.ts'
import { isExternal, planExternalMarks } from './external-marks.ts'

/** Used in place of the id of an object that is not created yet. */
const NEW_ID = 'new'

export interface CurrentNetwork extends WantedNetwork {
  readonly Id: string
  readonly Version: number
}

export interface CurrentPayload extends Omit<WantedPayload, 'Digest'> {
  readonly ID: string
  readonly Version: number
  /** the hash of the contents, as in `WantedPayload.Digest`; undefined if the daemon does not reveal the contents */
  readonly Digest: string | undefined
  /** Whether an HTTP route uses the object. Routes always use the newest version, so the plan must not reuse an older version of it. */
  readonly isRouted?: boolean
  /** Whether only services outside the stack use its object. They count the newest version as the current one, just as routes do. */
  readonly isOnlyForOthers?: boolean
  /** Whether the object belongs to another stack that has services. The plan then shares it, and does not take it over. */
  readonly isOfOtherStack?: boolean
  /** the name of an external secret or config in the Compose file, if the stack gets this version of it */
  readonly standsFor?: string | undefined
}

export interface CurrentService {
  readonly ID: string
  /** version of the service's spec, so that other changes of the service do not make a plan invalid */
  readonly Version: number
  readonly Spec: ServiceSpec
  readonly PreviousSpec: ServiceSpec | undefined
}

export interface CurrentStack {
  readonly networks: readonly CurrentNetwork[]
  /** The stack's secrets and configs, and also those outside the stack that have a wanted name or that a wanted service uses. */
  readonly secrets: readonly CurrentPayload[]
  readonly configs: readonly CurrentPayload[]
  /** services of the stack */
  readonly services: readonly CurrentService[]
  /** ids of the secrets and configs that services of other stacks use */
  readonly usedByOthers: ReadonlySet<string>
  /** Returns the name of a network; services refer to networks by id. */
  networkName(target: string): string
  /** Returns how many running tasks of the service are replaced if the service gets this spec. */
  tasksReplaced(service: CurrentService, spec: ServiceSpec): number
  /** Returns how many tasks of the service run. */
  tasksOf(service: CurrentService): number
}

export function planStack(stack: string, wanted: WantedStack, current: CurrentStack): StackPlan {
  const secrets = planPayloads('secret', wanted.Secrets, current.secrets, stack)
  const configs = planPayloads('config', wanted.Configs, current.configs, stack)
  const wantedNames = new Set(wanted.Services.map(({ Spec }) => Spec.Name))
  const surplus = wanted.Prune ? current.services.filter(({ Spec }) => !wantedNames.has(Spec.Name)) : []
  const remaining = current.services.filter((service) => !surplus.includes(service))
  const byName = new Map(current.services.map((service) => [service.Spec.Name, service]))
  const services = wanted.Services.map((each) =>
    planService(each, byName.get(each.Spec.Name ?? ''), secrets.ids, configs.ids, current),
  )
  const actions = [
    ...surplus.map(
      (service): PlannedAction => ({
        ...target('service', service.Spec.Name, service.ID, service.Version),
        Action: 'remove',
        Changes: [],
        Tasks: current.tasksOf(service),
      }),
    ),
    ...wanted.Networks.map((network) => planNetwork(network, current.networks)),
    ...planExternalMarks('secret', stack, wanted, current.secrets, secrets.kept),
    ...planExternalMarks('config', stack, wanted, current.configs, configs.kept),
    ...secrets.actions,
    ...configs.actions,
    ...services.map(({ action }) => action),
  ]
  const used = new Set(current.usedByOthers)
  const changedIds = new Set(services.filter(({ action }) => action.Action !== 'none').map(({ action }) => action.ID))
  for (const service of remaining) {
    // Secrets and configs stay if a rollback would need them. If this plan updates the service, a rollback restores the
    // current spec, otherwise the previous spec.
    const changed = changedIds.has(service.ID)
    for (const spec of [service.Spec, changed ? undefined : service.PreviousSpec]) collectReferences(spec, used)
  }
  for (const { spec } of services) collectReferences(spec, used)
  return {
    Stack: stack,
    Actions: [
      ...actions,
      ...planRemovals('secret', stack, wanted, current.secrets, secrets.kept, used),
      ...planRemovals('config', stack, wanted, current.configs, configs.kept, used),
      ...surplusNetworks(stack, wanted, current),
    ],
    Missing: missingOf(wanted, current),
    Base: [
      ...current.networks.map((each) => target('network', each.Name, each.Id, each.Version)),
      ...current.secrets.map((each) => target('secret', each.Name, each.ID, each.Version)),
      ...current.configs.map((each) => target('config', each.Name, each.ID, each.Version)),
      ...current.services.map((each) => target('service', each.Spec.Name, each.ID, each.Version)),
    ],
  }
}

function target(Kind: StackObjectKind, Name: string | undefined, ID: string, Version: number): BaseObject {
  return { Kind, Name: Name ?? '', ID, Version }
}

function planNetwork(wanted: WantedNetwork, current: readonly CurrentNetwork[]): PlannedAction {
  const existing = current.find(({ Name }) => Name === wanted.Name)
  if (!existing) return { Kind: 'network', Name: wanted.Name, Action: 'create', Changes: [] }
  const Changes = diffSpecs(comparableNetwork(existing, wanted), comparableNetwork(wanted, wanted))
  const Action = Changes.length === 0 ? 'none' : 'keep'
  return { ...target('network', existing.Name, existing.Id, existing.Version), Action, Changes }
}

/**
 * The fields of a network to compare. Options and subnets that the files do not set are left out, because the cluster
 * has chosen them itself.
 */
function comparableNetwork(network: WantedNetwork, wanted: WantedNetwork) {
  const asked = Object.keys(wanted.Options ?? {})
  return {
    Driver: network.Driver || 'overlay',
    Options: Object.fromEntries(Object.entries(network.Options ?? {}).filter(([name]) => asked.includes(name))),
    Internal: network.Internal,
    Attachable: network.Attachable,
    EnableIPv6: network.EnableIPv6,
    Labels: network.Labels,
    Subnets: wanted.IPAM?.Config?.length ? (network.IPAM?.Config ?? []).map(({ Subnet }) => Subnet) : [],
  }
}

interface PlannedPayloads {
  readonly actions: readonly PlannedAction[]
  /** for each name in the Compose file: the object to which services will refer */
  readonly ids: ReadonlyMap<string, { readonly name: string; readonly id: string }>
  /** ids of the existing objects that stay in use */
  readonly kept: ReadonlySet<string>
}

function planPayloads(
  kind: 'secret' | 'config',
  wanted: readonly WantedPayload[],
  current: readonly CurrentPayload[],
  stack: string,
): PlannedPayloads {
  const ids = new Map<string, { readonly name: string; readonly id: string }>()
  const kept = new Set<string>()
  const actions = wanted.map((payload): PlannedAction => {
    const action = planPayload(kind, payload, current, stack)
    const isNew = action.Action === 'create' || action.Action === 'rotate'
    ids.set(payload.Name, { name: action.Name, id: isNew ? NEW_ID : (action.ID ?? NEW_ID) })
    if (!isNew && action.ID !== undefined) kept.add(action.ID)
    return action
  })
  for (const { standsFor: Base, Name, ID, Version } of current) {
    if (Base === undefined) continue
    actions.push({ ...target(kind, Name, ID, Version), Base, Action: 'none', Changes: [] })
    ids.set(Base, { name: Name, id: ID })
  }
  return { actions, ids, kept }
}

/** The existing objects for one secret or config of the Compose file, newest first. All stacks count, because they share the names. */
function versionsOf(name: string, current: readonly CurrentPayload[]): readonly CurrentPayload[] {
  return current
    .filter((each) => each.Name === name || each.Labels?.[VERSION_OF_LABEL] === name)
    .toSorted((a, b) => versionNumber(name, b.Name) - versionNumber(name, a.Name))
}

export function versionNumber(base: string, name: string): number {
  return name === base ? 1 : Number(/\.(\d+)$/.exec(name)?.[1] ?? 0)
}

function planPayload(
  kind: 'secret' | 'config',
  wanted: WantedPayload,
  current: readonly CurrentPayload[],
  stack: string,
): PlannedAction {
  const versions = versionsOf(wanted.Name, current)
  const latest = versions[0]
  const Base = wanted.Name
  if (!latest) return { Kind: kind, Name: Base, Base, Action: 'create', Changes: [] }
  const same = (latest.isRouted || latest.isOnlyForOthers ? [latest] : versions).find(
    (each) => each.Digest === undefined || holdsTheSame(each, wanted),
  )
  if (!same) {
    // An unrelated object may have a name that looks like a version.
    const taken = new Set(current.map(({ Name }) => Name))
    let number = versionNumber(Base, latest.Name) + 1
    while (taken.has(`${Base}.${number}`)) number++
    return { Kind: kind, Name: `${Base}.${number}`, Base, Action: 'rotate', From: latest.Name, Changes: [] }
  }
  const sharers = sharersOf(same.Labels)
  const own = payloadLabels(wanted, same.Name)
  const Labels = same.isOfOtherStack
    ? withSharers(same.Labels ?? {}, [...sharers, stack])
    : withSharers(own, [...sharers, ...sharersOf(own)])
  const Changes = diffSpecs({ Labels: same.Labels }, { Labels })
  const Action = Changes.length === 0 && same.Digest !== undefined ? 'none' : 'update'
  const isShared = Action === 'update' && sharersOf(Labels).length > 0
  return { ...target(kind, same.Name, same.ID, same.Version), Base, Action, Changes, ...(isShared && { Labels }) }
}

function holdsTheSame(current: CurrentPayload, wanted: WantedPayload): boolean {
  return (
    current.Digest === wanted.Digest &&
    specsEqual(current.Driver, wanted.Driver) &&
    specsEqual(current.Templating, wanted.Templating)
  )
}

/**
 * The labels of a secret or config; `name` is the object's name in the cluster, which can differ from the wanted name.
 */
export function payloadLabels(wanted: Pick<WantedPayload, 'Name' | 'Labels'>, name: string): Labels {
  return { ...wanted.Labels, ...(name === wanted.Name ? {} : { [VERSION_OF_LABEL]: wanted.Name }) }
}

/**
 * Plans the removal of secrets or configs that no service uses. Replaced versions and project files are always removed,
 * other objects of the stack only with `Prune`.
 */
function planRemovals(
  kind: 'secret' | 'config',
  stack: string,
  wanted: WantedStack,
  current: readonly CurrentPayload[],
  kept: ReadonlySet<string>,
  used: ReadonlySet<string>,
): readonly PlannedAction[] {
  const names = new Set((kind === 'secret' ? wanted.Secrets : wanted.Configs).map(({ Name }) => Name))
  return current
    .filter(({ ID, Labels: labels, Name }) => {
      if (!isOf(labels, stack) || kept.has(ID) || used.has(ID)) return false
      // An object that has been external stays until its label is gone.
      if (outlivesStack(labels) || isExternal(kind, wanted, { Name, Labels: labels ?? {} })) return false
      const isProjectFile = stack !== ANY_STACK && labels?.[PROJECT_PATH_LABEL] !== undefined
      return wanted.Prune || isProjectFile || names.has(labels?.[VERSION_OF_LABEL] ?? Name)
    })
    .map((each) => ({ ...target(kind, each.Name, each.ID, each.Version), Action: 'remove', Changes: [] }))
}

function surplusNetworks(stack: string, wanted: WantedStack, current: CurrentStack): readonly PlannedAction[] {
  const names = new Set(wanted.Networks.map(({ Name }) => Name))
  return current.networks
    .filter(({ Name, Labels: labels }) => wanted.Prune && isOf(labels, stack) && !names.has(Name))
    .map((each) => ({ ...target('network', each.Name, each.Id, each.Version), Action: 'remove', Changes: [] }))
}

function isOf(labels: Labels | undefined, stack: string): boolean {
  return stack === ANY_STACK || labels?.[STACK_LABEL] === stack
}

function collectReferences(spec: ServiceSpec | undefined, ids: Set<string>): void {
  const { Secrets = [], Configs = [] } = spec?.TaskTemplate?.ContainerSpec ?? {}
  for (const { SecretID } of Secrets) if (SecretID !== undefined) ids.add(SecretID)
  for (const { ConfigID } of Configs) if (ConfigID !== undefined) ids.add(ConfigID)
}

function planService(
  wanted: WantedService,
  existing: CurrentService | undefined,
  secrets: PlannedPayloads['ids'],
  configs: PlannedPayloads['ids'],
  current: CurrentStack,
): { readonly action: PlannedAction; readonly spec: ServiceSpec } {
  const name = wanted.Spec.Name ?? ''
  const Kept = existing && keptOf(wanted, existing.Spec)
  const spec = withReferences(withKept(wanted.Spec, Kept), {
    secrets: wanted.Secrets.map((reference) => {
      const { name, id } = referTo(reference.SecretName, secrets, current.secrets)
      return { ...reference, SecretName: name, SecretID: id }
    }),
    configs: wanted.Configs.map((reference) => {
      const { name, id } = referTo(reference.ConfigName, configs, current.configs)
      return { ...reference, ConfigName: name, ConfigID: id }
    }),
  })
  if (!existing) return { action: { Kind: 'service', Name: name, Action: 'create', Changes: [] }, spec }
  const stored = storedServiceSpec(spec, name)
  const Changes = diffSpecs(byNetworkName(existing.Spec, current), byNetworkName(stored, current))
  const action: PlannedAction = {
    ...target('service', name, existing.ID, existing.Version),
    Action: Changes.length === 0 ? 'none' : 'update',
    Changes,
    Tasks: Changes.length === 0 ? 0 : current.tasksReplaced(existing, stored),
    ...(Kept && Object.keys(Kept).length > 0 ? { Kept } : {}),
  }
  return { action, spec }
}

/**
 * The values of the existing service that the files do not set, and that therefore stay: the number of forced updates,
 * the pinned digest if the image has not changed, and on request the number of replicas.
 */
function keptOf({ Spec, KeepImage, KeepScale }: WantedService, current: ServiceSpec): PlannedAction['Kept'] {
  const image = current.TaskTemplate?.ContainerSpec?.Image
  const platforms = current.TaskTemplate?.Placement?.Platforms
  const isSameImage = Spec.Labels?.[STACK_IMAGE_LABEL] === (current.Labels?.[STACK_IMAGE_LABEL] ?? '')
  const keepsImage = KeepImage && isSameImage && image
  const isReplicated = Object.keys(Spec.Mode ?? {}).every((mode) => mode === 'Replicated')
  // A service that moves out of the cluster or back gets the scale of its file.
  const isMoving = externalHost(Spec) !== undefined || externalHost(current) !== undefined
  const Replicas = KeepScale && isReplicated && !isMoving ? current.Mode?.Replicated?.Replicas : undefined
  return {
    ...integerOf(current.TaskTemplate, 'ForceUpdate'),
    ...(keepsImage ? { Image: image } : {}),
    ...(keepsImage && platforms?.length ? { Platforms: platforms } : {}),
    ...(Replicas === undefined ? {} : { Replicas }),
  }
}

/** Adds the result of `keptOf` to a service's spec. */
export function withKept(spec: ServiceSpec, kept: PlannedAction['Kept']): ServiceSpec {
  const template = spec.TaskTemplate ?? {}
  const { Image, Platforms, Replicas } = kept ?? {}
  return {
    ...spec,
    ...(Replicas === undefined ? {} : { Mode: { Replicated: { Replicas } } }),
    TaskTemplate: {
      ...template,
      ...integerOf(kept, 'ForceUpdate'),
      ...(Image === undefined ? {} : { ContainerSpec: { ...template.ContainerSpec, Image } }),
      ...(Platforms === undefined ? {} : { Placement: { ...template.Placement, Platforms } }),
    },
  }
}

export interface References {
  readonly secrets: readonly SecretReference[]
  readonly configs: readonly ConfigReference[]
}

/** Finds the object for a reference by name. Objects that the stack creates take precedence over existing ones. */
function referTo(name = '', own: PlannedPayloads['ids'], current: readonly CurrentPayload[]) {
  return own.get(name) ?? { name, id: current.find(({ Name }) => Name === name)?.ID ?? NEW_ID }
}

function missingOf(wanted: WantedStack, current: CurrentStack): readonly string[] {
  const namesOf = (all: readonly Pick<CurrentPayload, 'Name' | 'standsFor'>[]): ReadonlySet<string> =>
    new Set(all.flatMap(({ Name, standsFor = Name }) => [Name, standsFor]))
  const secrets = namesOf([...wanted.Secrets, ...current.secrets])
  const configs = namesOf([...wanted.Configs, ...current.configs])
  return wanted.Services.flatMap(({ Spec, Secrets, Configs }) => {
    const missing = (kind: string, name: string, known: ReadonlySet<string>) =>
      known.has(name) ? [] : [`service ${Spec.Name}: ${kind} not found: ${name}`]
    return [
      ...Secrets.flatMap(({ SecretName = '' }) => missing('secret', SecretName, secrets)),
      ...Configs.flatMap(({ ConfigName = '' }) => missing('config', ConfigName, configs)),
    ]
  })
}

/** Adds references to secrets and configs to a spec, sorted by name, as Docker's client sends them. */
export function withReferences(spec: ServiceSpec, { secrets, configs }: References): ServiceSpec {
  const container = spec.TaskTemplate?.ContainerSpec ?? {}
  const Secrets = secrets.toSorted((a, b) => compareText(a.SecretName ?? '', b.SecretName ?? ''))
  const Configs = configs.toSorted((a, b) => compareText(a.ConfigName ?? '', b.ConfigName ?? ''))
  const credentials = Configs.find(({ Runtime }) => Runtime)
  return {
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ContainerSpec: {
        ...container,
        ...(Secrets.length > 0 ? { Secrets } : {}),
        ...(Configs.length > 0 ? { Configs } : {}),
        ...(credentials?.ConfigID === undefined
          ? {}
          : { Privileges: { ...container.Privileges, CredentialSpec: { Config: credentials.ConfigID } } }),
      },
    },
  }
}

function byNetworkName(spec: ServiceSpec, { networkName }: CurrentStack): ServiceSpec {
  const networks = spec.TaskTemplate?.Networks
  if (networks === undefined) return spec
  const Networks = networks.map((each) => ({ ...each, Target: networkName(each.Target ?? '') }))
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, Networks } }
}
