// Applies the flags of `service update` to a service's spec. All other fields stay as they are, even those that
// swarmctl does not know. A --…-rm flag removes from what the service has, never from what the same command adds.

import { labelOfPort } from '../../../api/networks/publish-addresses.ts'
import { staticAddressLabel } from '../../../api/networks/static-addresses.ts'
import type {
  ContainerSpec,
  GenericResource,
  HealthConfig,
  MountSpec,
  PortConfig,
  ResourceRequirements,
  ServiceSpec,
  TaskSpec,
} from '../../../api/spec.ts'
import { withNextUint64 } from '../../../lib/encoding/exact-json.ts'
import { cut } from '../../../lib/go-text/strconv.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { updatedCapabilities } from '../../capabilities.ts'
import { parse as splitWords } from '../../compose/shell-words.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flags, keyValues } from '../../line/flags.ts'
import { type Publication, parseAllPublications, portKey, portsOf, publishLabels } from '../../ports.ts'
import {
  changedResources,
  changedRestartPolicy,
  changedUpdateConfig,
  HEALTH_FLAGS,
  logDriverSpec,
  mergeUlimits,
} from './create-spec.ts'
import { parseMount } from './mount.ts'
import {
  byAddress,
  byConstraint,
  byDomain,
  byHost,
  byKey,
  byOption,
  byPort,
  byReference,
  byTarget,
  portText,
  Removals,
} from './removals.ts'
import type { Resolved } from './resolve.ts'
import {
  entrypointWords,
  networkLabels,
  parseCredentialSpec,
  parseGenericResources,
  parseNetwork,
  parsePlacementPreference,
  swarmHost,
} from './values.ts'

/**
 * `removals` collects the values of --…-rm flags that match nothing.
 * @throws {CliError} with Docker's text if flags contradict each other or the service
 */
export function updateSpec(
  spec: ServiceSpec,
  flags: Flags,
  resolved: Resolved,
  removals = new Removals(flags),
): ServiceSpec {
  const task = spec.TaskTemplate ?? {}
  const updateConfig = changedUpdateConfig(spec.UpdateConfig, flags, 'update')
  const rollbackConfig = changedUpdateConfig(spec.RollbackConfig, flags, 'rollback')
  const networks = updatedNetworks(spec, flags, resolved, removals)
  // Old specs list the networks at the top level instead of in the task template. The flags write the list in the
  // template, so the old list is removed.
  const { Networks: _, ...rest } = spec
  const ports = portsLeft(spec, flags, removals)
  return {
    ...(networks ? rest : spec),
    ...serviceLabels(spec, flags, resolved, ports, removals),
    TaskTemplate: {
      ...updatedTask(task, flags, removals),
      ...(networks ? { Networks: networks } : {}),
      ContainerSpec: updatedContainer(task.ContainerSpec ?? {}, flags, resolved, removals),
    },
    ...(flags.changed('replicas') ? { Mode: scaledMode(spec, flags) } : {}),
    ...(updateConfig ? { UpdateConfig: updateConfig } : {}),
    ...(rollbackConfig ? { RollbackConfig: rollbackConfig } : {}),
    ...(flags.changed('endpoint-mode', 'publish-add', 'publish-rm')
      ? { EndpointSpec: updatedEndpoint(spec, flags, ports) }
      : {}),
  }
}

function scaledMode(spec: ServiceSpec, flags: Flags): NonNullable<ServiceSpec['Mode']> {
  if (!spec.Mode?.Replicated) throw new CliError('replicas can only be used with replicated mode')
  return { ...spec.Mode, Replicated: { ...spec.Mode.Replicated, Replicas: flags.uint('replicas')! } }
}

function updatedTask(task: TaskSpec, flags: Flags, removals: Removals): TaskSpec {
  const restart = changedRestartPolicy(task.RestartPolicy, flags)
  const placement = updatedPlacement(task, flags, removals)
  const resources = updatedResources(task.Resources, flags)
  return {
    ...(flags.on('force') ? withNextUint64(task, 'ForceUpdate') : task),
    ...(resources ? { Resources: resources } : {}),
    ...(restart ? { RestartPolicy: restart } : {}),
    ...(placement ? { Placement: placement } : {}),
    ...(flags.text('log-driver') === '' ? {} : { LogDriver: logDriverSpec(flags) }),
  }
}

function updatedContainer(current: ContainerSpec, flags: Flags, resolved: Resolved, removals: Removals): ContainerSpec {
  const text = (key: keyof ContainerSpec, name: string) => (flags.changed(name) ? { [key]: flags.text(name) } : {})
  const on = (key: keyof ContainerSpec, name: string) => (flags.changed(name) ? { [key]: flags.on(name) } : {})
  const words = (key: keyof ContainerSpec, name: string) =>
    flags.changed(name) ? { [key]: splitWords(flags.text(name)) } : {}
  const limitName = ({ Name = '' }): string => Name
  const byName = byKey.map((way) => (limit: { Name?: string }, value: string) => way(limitName(limit), value))
  const limits = removals.left('ulimit-rm', current.Ulimits ?? [], limitName, byName)
  const ulimits = flags.changed('ulimit-add', 'ulimit-rm') ? mergeUlimits(limits, flags.list('ulimit-add')) : limits
  return {
    ...current,
    ...labelsOf(current.Labels, flags, 'container-label', removals),
    ...text('Image', 'image'),
    ...words('Args', 'args'),
    ...entrypoint(current, flags),
    Env: updatedEnvironment(removals.left('env-rm', current.Env ?? [], variableName, byKey), flags),
    ...text('Dir', 'workdir'),
    ...text('User', 'user'),
    ...text('Hostname', 'hostname'),
    ...on('Init', 'init'),
    ...text('Isolation', 'isolation'),
    Mounts: updatedMounts(current.Mounts ?? [], flags, removals),
    ...sysctls(current, flags, removals),
    Ulimits: ulimits,
    ...(flags.changed('oom-score-adj') ? { OomScoreAdj: flags.int('oom-score-adj')! } : {}),
    ...(flags.changed('stop-grace-period') ? { StopGracePeriod: flags.duration('stop-grace-period')! } : {}),
    ...(flags.changed('group-add', 'group-rm')
      ? { Groups: updatedTexts(current.Groups, 'group', byKey, flags, removals).sort() }
      : {}),
    ...(flags.changed('dns-add', 'dns-rm', 'dns-option-add', 'dns-option-rm', 'dns-search-add', 'dns-search-rm')
      ? { DNSConfig: updatedDns(current, flags, removals) }
      : {}),
    ...(flags.changed('host-add', 'host-rm') ? { Hosts: updatedHosts(current.Hosts ?? [], flags, removals) } : {}),
    ...health(current.Healthcheck, flags),
    ...on('TTY', 'tty'),
    ...on('ReadOnly', 'read-only'),
    ...text('StopSignal', 'stop-signal'),
    ...(flags.changed('cap-add', 'cap-drop')
      ? {
          CapabilityAdd: [],
          CapabilityDrop: [],
          ...updatedCapabilities(current, flags.list('cap-add'), flags.list('cap-drop')),
        }
      : {}),
    ...references(current, flags, resolved, removals),
  }
}

/**
 * As in docker, --entrypoint '' removes the service's entrypoint, so that the image's entrypoint is used. If the
 * service has no entrypoint, '' disables the image's entrypoint, as in `service create`.
 */
function entrypoint({ Command: command = [] }: ContainerSpec, flags: Flags): Pick<ContainerSpec, 'Command'> {
  if (!flags.changed('entrypoint')) return {}
  const isReset = flags.text('entrypoint').trim() === '' && (command ?? []).some((word) => word !== '')
  return { Command: isReset ? [] : entrypointWords(flags.text('entrypoint')) }
}

function labelsOf(
  current: Readonly<Record<string, string>> | null | undefined,
  flags: Flags,
  name: string,
  removals: Removals,
): { readonly Labels?: Readonly<Record<string, string>> } {
  if (!flags.changed(`${name}-add`, `${name}-rm`)) return {}
  const kept = new Set(removals.left(`${name}-rm`, Object.keys(current ?? {}), String, byKey))
  if (!current && !flags.changed(`${name}-add`)) return {}
  const left = Object.entries(current ?? {}).filter(([label]) => kept.has(label))
  return { Labels: { ...Object.fromEntries(left), ...keyValues(flags.list(`${name}-add`)) } }
}

/**
 * The service's labels after the update. Labels also store the addresses of published ports and fixed addresses on
 * networks, so flags for ports and networks change labels too.
 */
function serviceLabels(
  spec: ServiceSpec,
  flags: Flags,
  resolved: Resolved,
  ports: readonly PortConfig[],
  removals: Removals,
): Pick<ServiceSpec, 'Labels'> {
  const wanted = labelsOf(spec.Labels, flags, 'label', removals)
  const { Labels: labels = spec.Labels ?? {} } = wanted
  const added = publicationsAdded(flags)
  const goneNetworks = flags.list('network-rm').flatMap((name) => resolved.networkNames(name))
  const left = new Set(ports)
  const gone = new Set([
    ...(spec.EndpointSpec?.Ports ?? []).filter((port) => !left.has(port)).map(labelOfPort),
    ...added.map(({ port }) => labelOfPort(port)),
    ...goneNetworks.map(staticAddressLabel),
  ])
  const come = { ...publishLabels(added), ...networkLabels(flags.list('network-add'), resolved) }
  const given = keyValues(flags.list('label-add'))
  const isChanged = Object.keys(come).length > 0 || Object.keys(labels).some((label) => gone.has(label))
  if (!isChanged) return wanted
  const kept = Object.entries(labels).filter(([label]) => !gone.has(label))
  return { Labels: { ...Object.fromEntries(kept), ...come, ...given } }
}

function publicationsAdded(flags: Flags): readonly Publication[] {
  return parseAllPublications(flags.list('publish-add'))
}

/** The service's ports without those that --publish-rm names. */
function portsLeft({ EndpointSpec: endpoint }: ServiceSpec, flags: Flags, removals: Removals): readonly PortConfig[] {
  const current = endpoint?.Ports ?? []
  return flags.changed('publish-rm') ? removals.left('publish-rm', current, portText, byPort()) : current
}

function sysctls(current: ContainerSpec, flags: Flags, removals: Removals): Pick<ContainerSpec, 'Sysctls'> {
  if (!flags.changed('sysctl-add', 'sysctl-rm')) return {}
  const kept = removals.left('sysctl-rm', Object.keys(current.Sysctls ?? {}), String, byKey)
  const left = Object.entries(current.Sysctls ?? {}).filter(([key]) => kept.includes(key))
  return { Sysctls: { ...Object.fromEntries(left), ...keyValues(flags.list('sysctl-add')) } }
}

/** Applies --env-add. A changed variable keeps its position in the list, and new variables come last. */
function updatedEnvironment(kept: readonly string[], flags: Flags): readonly string[] {
  const key = (variable: string) => cut(variable, '=').before
  if (!flags.changed('env-add')) return kept
  const byKey = new Map(kept.map((variable) => [key(variable), variable]))
  for (const variable of flags.list('env-add')) byKey.set(key(variable), variable)
  return [...byKey.values()]
}

/** Applies --NAME-rm and --NAME-add to a list of texts. New ones come last, and none is added twice. */
function updatedTexts(
  current: readonly string[] | undefined,
  name: string,
  ways: typeof byKey,
  flags: Flags,
  removals: Removals,
): string[] {
  const added = flags.list(`${name}-add`)
  // Removing a value that the same command adds is not a mistake, so it gets no warning.
  const left = removals.left(`${name}-rm`, [...new Set([...(current ?? []), ...added])], String, ways)
  return [...new Set([...left, ...added])]
}

function updatedMounts(current: readonly MountSpec[], flags: Flags, removals: Removals): readonly MountSpec[] {
  // Keep the order: Docker Swarm and older managers replace the tasks if it changes.
  if (!flags.changed('mount-add', 'mount-rm')) return current
  const added = flags.list('mount-add').map(parseMount)
  const targets = new Set(added.map(({ Target = '' }) => Target))
  if (targets.size < added.length) throw new CliError('duplicate mount target')
  const left = removals.left('mount-rm', current, ({ Target = '' }) => Target, byTarget)
  return [...added, ...left.filter(({ Target = '' }) => !targets.has(Target))].sort(
    (a, b) => compareText(a.Source ?? '', b.Source ?? '') || compareText(a.Target ?? '', b.Target ?? ''),
  )
}

/** An addition sorts its list, as in docker. The other lists keep their order, because the resolver follows it. */
function updatedDns(current: ContainerSpec, flags: Flags, removals: Removals): NonNullable<ContainerSpec['DNSConfig']> {
  const list = (key: 'Nameservers' | 'Search' | 'Options', name: string, ways: typeof byKey) => {
    const texts = updatedTexts(current.DNSConfig?.[key], name, ways, flags, removals)
    return texts.length > 0 ? { [key]: flags.changed(`${name}-add`) ? texts.sort() : texts } : {}
  }
  return {
    ...list('Nameservers', 'dns', byAddress),
    ...list('Search', 'dns-search', byDomain),
    ...list('Options', 'dns-option', byOption),
  }
}

/**
 * Edits lines of /etc/hosts, "ip host alias…". --host-rm removes a name from all lines, or only from the lines with the
 * given address.
 */
function updatedHosts(current: readonly string[], flags: Flags, removals: Removals): string[] {
  const pairs = current.flatMap((line, at) => {
    const [ip = '', ...names] = line.trim().split(/\s+/)
    return names.map((name) => ({ at, ip, name }))
  })
  const left = removals.left('host-rm', pairs, ({ ip, name }) => `${name}:${ip}`, byHost)
  const kept = current.flatMap((_, at) => {
    const names = left.filter((pair) => pair.at === at)
    return names.length > 0 ? [`${names[0]!.ip} ${names.map(({ name }) => name).join(' ')}`] : []
  })
  return [...new Set([...kept, ...flags.list('host-add').map(swarmHost)])]
}

function health(current: HealthConfig | undefined, flags: Flags): Pick<ContainerSpec, 'Healthcheck'> {
  if (!flags.changed('no-healthcheck', ...HEALTH_FLAGS)) return {}
  if (flags.on('no-healthcheck')) {
    if (flags.changed(...HEALTH_FLAGS)) throw new CliError('--no-healthcheck conflicts with --health-* options')
    return { Healthcheck: { Test: ['NONE'] } }
  }
  const { Test: test, ...rest } = current ?? {}
  const command = flags.text('health-cmd')
  const given = command === '' ? undefined : ['CMD-SHELL', command]
  const kept = test?.[0] === 'NONE' ? undefined : test
  const chosen = flags.changed('health-cmd') ? given : kept
  const duration = (key: keyof HealthConfig, name: string) =>
    flags.changed(name) ? { [key]: flags.duration(name) } : {}
  return {
    Healthcheck: {
      ...(chosen ? { Test: chosen } : {}),
      ...rest,
      ...duration('Interval', 'health-interval'),
      ...duration('Timeout', 'health-timeout'),
      ...duration('StartPeriod', 'health-start-period'),
      ...duration('StartInterval', 'health-start-interval'),
      ...(flags.changed('health-retries') ? { Retries: flags.int('health-retries')! } : {}),
    },
  }
}

function updatedResources(current: ResourceRequirements | undefined, flags: Flags): ResourceRequirements | undefined {
  const names = [
    'limit-cpu',
    'limit-memory',
    'limit-pids',
    'reserve-cpu',
    'reserve-memory',
    'generic-resource-add',
    'generic-resource-rm',
    'memory-swap',
    'memory-swappiness',
  ]
  if (!flags.changed(...names)) return current
  const generic = flags.changed('generic-resource-add', 'generic-resource-rm')
    ? updatedGeneric(current?.Reservations?.GenericResources ?? [], flags)
    : undefined
  return changedResources(current, flags, generic)
}

function updatedGeneric(current: readonly GenericResource[], flags: Flags): GenericResource[] {
  const kindOf = (resource: GenericResource): string => resource.DiscreteResourceSpec?.Kind ?? ''
  const added = parseGenericResources(flags.list('generic-resource-add'))
  const byKind = new Map(current.map((resource) => [kindOf(resource), resource]))
  for (const kind of flags.list('generic-resource-rm')) {
    if (!byKind.delete(kind) && !added.some((resource) => kindOf(resource) === kind))
      throw new CliError(`could not find generic-resource \`${kind}\` to remove it`)
  }
  for (const resource of added) byKind.set(kindOf(resource), resource)
  return [...byKind.values()]
}

function updatedPlacement(task: TaskSpec, flags: Flags, removals: Removals): TaskSpec['Placement'] {
  const current = task.Placement
  const names = ['constraint-add', 'constraint-rm', 'placement-pref-add', 'placement-pref-rm', 'replicas-max-per-node']
  if (!flags.changed(...names)) return current
  const preferences = removals.left(
    'placement-pref-rm',
    current?.Preferences ?? [],
    ({ Spread }) => `spread=${Spread?.SpreadDescriptor ?? ''}`,
    [({ Spread }, value) => Spread?.SpreadDescriptor === parsePlacementPreference(value).Spread?.SpreadDescriptor],
  )
  return {
    ...current,
    ...(flags.changed('constraint-add', 'constraint-rm')
      ? { Constraints: updatedTexts(current?.Constraints, 'constraint', byConstraint, flags, removals).sort() }
      : {}),
    ...(flags.changed('placement-pref-add', 'placement-pref-rm')
      ? { Preferences: [...preferences, ...flags.list('placement-pref-add').map(parsePlacementPreference)] }
      : {}),
    ...(flags.changed('replicas-max-per-node') ? { MaxReplicas: flags.uint('replicas-max-per-node')! } : {}),
  }
}

function updatedNetworks(
  spec: ServiceSpec,
  flags: Flags,
  resolved: Resolved,
  removals: Removals,
): TaskSpec['Networks'] | undefined {
  if (!flags.changed('network-add', 'network-rm')) return undefined
  const attached = spec.TaskTemplate?.Networks ?? []
  const kept = removals.left(
    'network-rm',
    attached.length > 0 ? attached : (spec.Networks ?? []),
    ({ Target = '' }) => Target,
    [({ Target = '' }, value) => resolved.networkNames(value).includes(Target)],
  )
  const ids = new Set(kept.map(({ Target }) => Target))
  const added = flags
    .list('network-add')
    .map(parseNetwork)
    .map((network) => {
      const id = resolved.network(network.Target ?? '')
      if (ids.has(id)) throw new CliError(`service is already attached to network ${network.Target}`)
      ids.add(id)
      return { ...network, Target: id }
    })
  return [...kept, ...added].sort((a, b) => compareText(a.Target ?? '', b.Target ?? ''))
}

function updatedEndpoint(
  spec: ServiceSpec,
  flags: Flags,
  ports: readonly PortConfig[],
): NonNullable<ServiceSpec['EndpointSpec']> {
  return {
    ...spec.EndpointSpec,
    ...(flags.changed('endpoint-mode') ? { Mode: flags.text('endpoint-mode') as 'vip' | 'dnsrr' } : {}),
    ...(flags.changed('publish-add', 'publish-rm') ? { Ports: updatedPorts(ports, flags) } : {}),
  }
}

function updatedPorts(left: readonly PortConfig[], flags: Flags): PortConfig[] {
  const kept = new Map(left.map((port) => [portKey(port), port]))
  const added = portsOf(publicationsAdded(flags)).filter((port) => !kept.has(portKey(port)))
  return [...kept.values(), ...added].sort((a, b) => compareText(portKey(a), portKey(b)))
}

/** Applies the flags for secrets, configs and the credential spec. A config can contain the credential spec. */
function references(
  current: ContainerSpec,
  flags: Flags,
  resolved: Resolved,
  removals: Removals,
): Pick<ContainerSpec, 'Secrets' | 'Configs' | 'Privileges'> {
  const secretsLeft = removals.left(
    'secret-rm',
    current.Secrets ?? [],
    ({ SecretName = '' }) => SecretName,
    byReference.map(
      (way) => (secret, value) => way({ name: secret.SecretName ?? '', id: secret.SecretID ?? '' }, value),
    ),
  )
  const asked = flags.changed('credential-spec') ? parseCredentialSpec(flags.text('credential-spec')) : undefined
  const inUse = current.Privileges?.CredentialSpec?.Config
  const files = removals.left(
    'config-rm',
    (current.Configs ?? []).filter(({ Runtime }) => !Runtime),
    ({ ConfigName = '' }) => ConfigName,
    byReference.map(
      (way) => (config, value) => way({ name: config.ConfigName ?? '', id: config.ConfigID ?? '' }, value),
    ),
  )
  const configsLeft = (current.Configs ?? []).filter((config) => {
    if (!config.Runtime) return files.includes(config)
    return asked ? false : inUse !== undefined && inUse !== '' && config.ConfigID === inUse
  })
  const { configs, credentialSpec } = resolved.configs(flags.list('config-add'), asked)
  return {
    Secrets: [...secretsLeft, ...resolved.secrets(flags.list('secret-add'))],
    Configs: [...configsLeft, ...configs],
    ...(asked ? credentials(current, flags, credentialSpec) : {}),
  }
}

function credentials(
  current: ContainerSpec,
  flags: Flags,
  spec: NonNullable<ContainerSpec['Privileges']>['CredentialSpec'],
): Pick<ContainerSpec, 'Privileges'> {
  if (flags.text('credential-spec') === '') {
    if (!current.Privileges) return {}
    const { CredentialSpec: _, ...rest } = current.Privileges
    return { Privileges: rest }
  }
  return { Privileges: { ...current.Privileges, ...(spec ? { CredentialSpec: spec } : {}) } }
}

/** The name in "NAME=VALUE". Messages show only this name, because the value may be a password. */
function variableName(variable: string): string {
  return variable.split('=', 1)[0] ?? ''
}
