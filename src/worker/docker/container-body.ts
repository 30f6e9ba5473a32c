// Turns a task into the body of POST /containers/create, as Swarm does.

import { commandHooks } from '../../api/hooks/task-hooks.ts'
import { hasSocketRole, isSocketMount } from '../../api/mounts/socket-checks.ts'
import { addressesHere, addressesOfPort, type NodeAddress, portName } from '../../api/networks/publish-addresses.ts'
import { type Task, taskName } from '../../api/objects.ts'
import { firstStartMs, networkOwnerName } from '../../api/services/service-labels.ts'
import type {
  ContainerSpec,
  Driver,
  GenericResource,
  Labels,
  MountSpec,
  PortConfig,
  Privileges,
  TaskSpec,
} from '../../api/spec.ts'
import { SECRET_VARIABLES_LABEL } from '../../api/specs/secret-variables.ts'
import type { HostModePort } from '../../overlay/records/desired-state.ts'
import { ENDPOINT_PORTS_KEY, portsOption } from '../../overlay/records/driver-options.ts'
import { type ResolvedTask, taskFailed } from '../executor.ts'
import { withContainerExtras } from './container-extras.ts'
import { isCreatedByBinds } from './engine-features.ts'
import { type LogDriverOptions, ROTATION } from './log-rotation.ts'
import { hostPorts, predefinedNetworks } from './task-networks.ts'

export const TASK_ID_LABEL = 'com.docker.swarm.task.id'
export const NODE_ID_LABEL = 'com.docker.swarm.node.id'
export const SERVICE_NAME_LABEL = 'com.docker.swarm.service.name'
/** A label on containers that have `pre_stop` hooks. With it, a worker runs the hooks even if it has lost the task's assignment. */
export const PRE_STOP_MARK = 'io.swarmctl.has-pre-stop'
/** For how many milliseconds after the container's start the worker runs its health check too (early-checks.ts). */
export const FIRST_START_MARK = 'io.swarmctl.first-start-ms'
/** On a container with ports from `expose`: the ports that it would expose without those, separated by commas. */
export const OWN_PORTS_MARK = 'io.swarmctl.own-ports'

const HOSTNAME_BYTES_MAX = 64

export interface FileMount {
  readonly source: string
  readonly target: string
  readonly isWritable?: boolean
}

/** The socket that containers get in place of the engine's socket. */
export interface SocketSource {
  readonly path: string
  /** True if the path is a shared mount point. A container that binds it with `rslave` then also sees what is mounted there later. */
  readonly isShared: boolean
}

/** The networks to which a container is connected by the request that creates it. */
export interface BodyNetworks {
  /** the engine's EndpointSettings by the name of the network; the first network becomes the container's network mode */
  readonly endpoints: Readonly<Record<string, object>>
  /** host-mode ports that the data plane publishes, not the engine */
  readonly ports?: readonly HostModePort[]
  /**
   * How many networks the container needs in total. Older engines accept only one network in the create request, so the container is
   * connected to the others afterwards.
   */
  readonly count: number
  /** see `ContainerNetworks.nameServer`; name servers from the task's spec are passed in the driver options of `endpoints` instead */
  readonly nameServer: string | undefined
}

/**
 * A label with the number of networks that a container needs, from which the worker can tell whether some are not connected yet. It is set
 * only on containers whose networks are connected one by one.
 */
export const NETWORK_COUNT_LABEL = 'io.swarmctl.networks'

/** A label on a container that has its service's log options for the engine's default driver, which may refuse them. */
export const LOG_OPTIONS_MARK = 'io.swarmctl.log-options'

export interface ContainerBodyOptions {
  /** the task's container spec, with its templates expanded */
  readonly spec: ContainerSpec
  /** environment variables whose values come from secrets, by name; they override the variables of the spec */
  readonly secretVariables?: ReadonlyMap<string, string>
  /** secrets and configs as files on this machine */
  readonly files: readonly FileMount[]
  /** If true, the engine must give `files` the container's SELinux label. */
  readonly needsLabels?: boolean
  /** If true, the engine is too old for `BindOptions.CreateMountpoint`. */
  readonly lacksCreateMountpoint?: boolean
  /** the engine's default log driver, used if the task names none */
  readonly defaultLogDriver?: string | undefined
  /** If true, log options that name no driver apply to the default one. */
  readonly triesLogOptions?: boolean
  /** the options that the engine's configuration sets for the log driver json-file */
  readonly engineLogOptions?: LogDriverOptions | undefined
  /** replaces the engine's socket in bind mounts; undefined: containers get the engine's own socket */
  readonly dockerSocket: SocketSource | undefined
  /** addresses of this node, for ports that are published on certain addresses only */
  readonly hostAddresses?: () => readonly NodeAddress[]
  /** the container's networks; undefined if the task is on no cluster network */
  readonly networks?: BodyNetworks | undefined
}

/** The JSON body of POST /containers/create. A loose type is enough, because all values come from a typed spec. */
export type ContainerBody = Readonly<Record<string, unknown>>

/** @throws {CodedError} TASK_FAILED if the spec is invalid, so that no engine would accept it */
export function containerBody(resolved: ResolvedTask, options: ContainerBodyOptions): ContainerBody {
  const { task } = resolved
  const { spec, networks, secretVariables = new Map<string, string>() } = options
  if (!spec.Image) throw taskFailed('dockerexec: image required')
  checkHostname(spec.Hostname ?? '')
  const command = spec.Command ?? []
  const args = spec.Args ?? []
  const ports = hostPorts(task)
  const published = networks?.ports ?? []
  const graceNs = spec.StopGracePeriod
  const isReplaced = hasSocketRole(task.serviceLabels) ? isSocketMount : isEngineSocket
  const asBinds = (options.lacksCreateMountpoint ? (spec.Mounts ?? []) : []).filter(
    (mount) => isCreatedByBinds(mount) && !isReplaced(mount),
  )
  const body = compact({
    Image: spec.Image,
    Labels: {
      ...labels(task, spec, networks),
      ...(options.triesLogOptions && { [LOG_OPTIONS_MARK]: 'true' }),
      ...(secretVariables.size > 0 && { [SECRET_VARIABLES_LABEL]: [...secretVariables.keys()].join(',') }),
    },
    Entrypoint: command.length > 0 ? command : undefined,
    Cmd: args.length > 0 ? args : undefined,
    Env: [
      ...(spec.Env ?? []).filter((entry) => !secretVariables.has(entry.split('=', 1)[0]!)),
      ...[...secretVariables].map(([name, value]) => `${name}=${value}`),
      ...genericEnv(task.genericResources),
    ],
    Hostname: spec.Hostname,
    WorkingDir: spec.Dir,
    User: spec.User,
    Tty: spec.TTY,
    OpenStdin: spec.OpenStdin,
    // The input of a one-off command ends when its client's input does.
    StdinOnce: task.oneOff && spec.OpenStdin,
    StopSignal: spec.StopSignal,
    StopTimeout: graceNs === undefined || graceNs === null ? undefined : Math.ceil(graceNs / 1e9),
    Healthcheck: spec.Healthcheck ?? undefined,
    ExposedPorts: ports.length > 0 ? Object.fromEntries(ports.map((port) => [portKey(port), {}])) : undefined,
    HostConfig: compact({
      ...resources(task.spec, spec),
      ConsoleSize: task.oneOff?.consoleSize,
      GroupAdd: spec.Groups,
      PortBindings: published.length > 0 ? undefined : portBindings(ports, task.serviceLabels, options.hostAddresses),
      Mounts: mounts(options, isReplaced, asBinds),
      Binds: [...asBinds.map(bindText), ...labelledBinds(options)],
      ReadonlyRootfs: spec.ReadOnly,
      Isolation: spec.Isolation,
      Init: spec.Init ?? undefined,
      Sysctls: spec.Sysctls,
      CapAdd: spec.CapabilityAdd,
      CapDrop: spec.CapabilityDrop,
      OomScoreAdj: spec.OomScoreAdj,
      Dns: networks?.nameServer ? [networks.nameServer] : spec.DNSConfig?.Nameservers,
      DnsSearch: spec.DNSConfig?.Search,
      DnsOptions: spec.DNSConfig?.Options,
      ExtraHosts: extraHosts(spec.Hosts ?? []),
      SecurityOpt: securityOptions(spec.Privileges ?? {}),
      LogConfig: logConfig(logDriver(task, options)),
      NetworkMode: networks ? Object.keys(networks.endpoints)[0] : networkMode(resolved),
    }),
    NetworkingConfig: networks && { EndpointsConfig: networks.endpoints },
  })
  return withContainerExtras(body, task.serviceLabels)
}

/** Rejects host names that are too long. Without this check, the runtime would only report `sethostname: invalid argument`. */
function checkHostname(hostname: string): void {
  const length = Buffer.byteLength(hostname)
  if (length <= HOSTNAME_BYTES_MAX) return
  throw taskFailed(
    `hostname "${hostname}" has ${length} characters: Linux takes at most ${HOSTNAME_BYTES_MAX}; shorten the service's hostname or its template`,
  )
}

/** The labels that Docker's Swarm gives the container of a task. */
export function taskLabels(task: Task): Labels {
  return {
    'com.docker.swarm.task': '',
    [TASK_ID_LABEL]: task.id,
    'com.docker.swarm.task.name': taskName(task),
    [NODE_ID_LABEL]: task.nodeId,
    'com.docker.swarm.service.id': task.serviceId,
    [SERVICE_NAME_LABEL]: task.serviceName,
  }
}

function labels(task: Task, spec: ContainerSpec, networks: BodyNetworks | undefined): Record<string, string> {
  const graceMs = firstStartMs(task.serviceLabels)
  const isPartial = networks !== undefined && networks.count > Object.keys(networks.endpoints).length
  return {
    ...spec.Labels,
    ...taskLabels(task),
    ...(networks?.ports && networks.ports.length > 0 && { [ENDPOINT_PORTS_KEY]: portsOption(networks.ports) }),
    ...(commandHooks('pre_stop', task.serviceLabels).length > 0 && { [PRE_STOP_MARK]: 'true' }),
    ...(graceMs > 0 && { [FIRST_START_MARK]: String(graceMs) }),
    ...(isPartial && { [NETWORK_COUNT_LABEL]: String(networks.count) }),
  }
}

/**
 * Environment variables that tell the container which generic resources it has: DOCKER_RESOURCE_GPU=uuid1,uuid2 or, for a number of equal
 * resources, DOCKER_RESOURCE_GPU=2.
 */
function genericEnv(resourcesGiven: readonly GenericResource[]): readonly string[] {
  const byKind = new Map<string, string[]>()
  for (const { NamedResourceSpec: named, DiscreteResourceSpec: discrete } of resourcesGiven) {
    const kind = named?.Kind ?? discrete?.Kind
    if (!kind) continue
    const values = byKind.get(kind) ?? []
    byKind.set(kind, values)
    values.push(named ? (named.Value ?? '') : String(discrete?.Value ?? 0))
  }
  return [...byKind].map(([kind, values]) => `DOCKER_RESOURCE_${kind.toUpperCase()}=${values.join(',')}`)
}

function resources(taskSpec: TaskSpec, spec: ContainerSpec): Record<string, unknown> {
  // Reservations are not passed on, and serve only the scheduler: the engine would refuse a memory reservation below 6 MB
  // or above the memory limit.
  const { Limits: limits, SwapBytes: swapBytes, MemorySwappiness: swappiness } = taskSpec.Resources ?? {}
  const memoryBytes = limits?.MemoryBytes ?? 0
  return {
    Memory: memoryBytes > 0 ? memoryBytes : undefined,
    NanoCpus: (limits?.NanoCPUs ?? 0) > 0 ? limits?.NanoCPUs : undefined,
    PidsLimit: (limits?.Pids ?? 0) > 0 ? limits?.Pids : undefined,
    // The engine expects the sum of memory and swap. -1 means unlimited swap, both here and in the spec.
    MemorySwap:
      swapBytes === undefined || swapBytes === null ? undefined : swapBytes < 0 ? -1 : memoryBytes + swapBytes,
    MemorySwappiness: swappiness ?? undefined,
    Ulimits: spec.Ulimits,
  }
}

function portKey(port: PortConfig): string {
  return `${port.TargetPort}/${port.Protocol ?? 'tcp'}`
}

interface PortBinding {
  readonly HostIp?: string
  readonly HostPort?: string
}

function portBindings(
  ports: readonly PortConfig[],
  labels: Labels,
  here: () => readonly NodeAddress[] = () => [],
): Record<string, readonly PortBinding[]> | undefined {
  if (ports.length === 0) return undefined
  const bindings: Record<string, PortBinding[]> = {}
  for (const port of ports) {
    const published = port.PublishedPort ?? 0
    const list = bindings[portKey(port)] ?? []
    bindings[portKey(port)] = list
    // Without a port number, the engine chooses a free port.
    const binding = published > 0 ? { HostPort: String(published) } : {}
    const wanted = addressesOfPort(labels, port)
    if (wanted.length === 0) list.push(binding)
    else list.push(...hostIps(port, wanted, here()).map((HostIp) => ({ HostIp, ...binding })))
  }
  return bindings
}

function hostIps(port: PortConfig, wanted: readonly string[], here: readonly NodeAddress[]): readonly string[] {
  const found = addressesHere(wanted, here)
  if (found.length > 0) return found
  throw taskFailed(`${portName(port)} is for ${wanted.join(', ')}, which this node does not have`)
}

const ENGINE_SOCKETS: ReadonlySet<string> = new Set(['/var/run/docker.sock', '/run/docker.sock'])

function isEngineSocket({ Type, Source }: MountSpec): boolean {
  return Type === 'bind' && isEngineSocketPath(Source)
}

export function isEngineSocketPath(path: string | undefined): boolean {
  return ENGINE_SOCKETS.has(path ?? '')
}

export function bindsEngineSocket(spec: ContainerSpec): boolean {
  return (spec.Mounts ?? []).some(isEngineSocket)
}

export function usesVolumePlugin(spec: ContainerSpec): boolean {
  return (spec.Mounts ?? []).some(({ VolumeOptions }) => (VolumeOptions?.DriverConfig?.Name || 'local') !== 'local')
}

/**
 * Mounts secrets and configs through `Binds`, because `Mounts` has no option for SELinux labels. `Z` labels a file for this container only.
 */
function labelledBinds({ files, needsLabels }: ContainerBodyOptions): readonly string[] {
  return needsLabels
    ? files
        .filter(canBeBind)
        .map(({ source, target, isWritable }) => `${source}:${target}:${isWritable ? 'rw' : 'ro'},Z`)
    : []
}

function bindText({ Source, Target, ReadOnly, BindOptions }: MountSpec): string {
  return `${Source}:${Target}:${ReadOnly ? 'ro' : 'rw'}${BindOptions?.Propagation ? `,${BindOptions.Propagation}` : ''}`
}

function canBeBind({ target }: FileMount): boolean {
  return !target.includes(':')
}

function mounts(
  { spec, files, needsLabels, dockerSocket }: ContainerBodyOptions,
  isReplaced: (mount: MountSpec) => boolean,
  asBinds: readonly MountSpec[],
): readonly unknown[] {
  const rest = (spec.Mounts ?? []).filter((mount) => !asBinds.includes(mount))
  const asked = rest.map((mount: MountSpec) => {
    const type = mount.Type ?? 'volume'
    const socket = isReplaced(mount) ? dockerSocket : undefined
    return compact({
      Type: type,
      Source: socket?.path ?? mount.Source,
      Target: mount.Target,
      ReadOnly: mount.ReadOnly,
      Consistency: mount.Consistency,
      BindOptions: socket?.isShared ? { ...mount.BindOptions, Propagation: 'rslave' } : mount.BindOptions,
      VolumeOptions: mount.VolumeOptions,
      TmpfsOptions: mount.TmpfsOptions,
      ImageOptions: mount.ImageOptions,
    })
  })
  const given = files
    .filter((file) => !(needsLabels && canBeBind(file)))
    .map(({ source, target, isWritable }) => ({ Type: 'bind', Source: source, Target: target, ReadOnly: !isWritable }))
  return [...asked, ...given]
}

export function hasLogOptionsWithoutDriver(task: ResolvedTask['task']): boolean {
  const { Name, Options } = task.spec.LogDriver ?? task.logDriver ?? {}
  return !Name && Object.keys(Options ?? {}).length > 0
}

/** Limits the size of json-file logs, which is unlimited by default. The proxy's limit is lower: any client can make it log. */
function logDriver(task: ResolvedTask['task'], options: ContainerBodyOptions): Driver | undefined {
  const asked = task.spec.LogDriver ?? task.logDriver
  const driver = options.triesLogOptions ? { ...asked, Name: options.defaultLogDriver ?? '' } : asked
  if ((driver?.Name || options.defaultLogDriver) !== 'json-file') return driver
  if (task.httpRole === 'proxy')
    return { Name: 'json-file', Options: { 'max-size': '10m', 'max-file': '3', ...driver?.Options } }
  const chosen = { ...options.engineLogOptions, ...(driver?.Name ? driver.Options : {}) }
  return 'max-size' in chosen ? driver : { Name: 'json-file', Options: { ...ROTATION, ...chosen } }
}

function logConfig(driver: Driver | undefined): { readonly Type: string; readonly Config: object } | undefined {
  return driver?.Name ? { Type: driver.Name, Config: driver.Options ?? {} } : undefined
}

/** Turns `IP name alias…`, as in /etc/hosts, into the engine's `name:IP`. Like Swarm, it uses only the first name. */
export function extraHosts(hosts: readonly string[]): readonly string[] | undefined {
  const entries = hosts.flatMap((line) => {
    const [address, name] = line.trim().split(/\s+/)
    return address && name ? [`${name}:${address}`] : []
  })
  return entries.length > 0 ? entries : undefined
}

function securityOptions(privileges: Privileges): readonly string[] | undefined {
  const options: string[] = []
  const selinux = privileges.SELinuxContext
  if (selinux?.Disable) options.push('label=disable')
  if (selinux?.User) options.push(`label=user:${selinux.User}`)
  if (selinux?.Role) options.push(`label=role:${selinux.Role}`)
  if (selinux?.Level) options.push(`label=level:${selinux.Level}`)
  if (selinux?.Type) options.push(`label=type:${selinux.Type}`)
  const seccomp = privileges.Seccomp
  if (seccomp?.Mode === 'unconfined') options.push('seccomp=unconfined')
  if (seccomp?.Mode === 'custom') options.push(`seccomp=${Buffer.from(seccomp.Profile ?? '', 'base64').toString()}`)
  if (privileges.AppArmor?.Mode === 'disabled') options.push('apparmor=unconfined')
  if (privileges.NoNewPrivileges) options.push('no-new-privileges=true')
  return options.length > 0 ? options : undefined
}

/**
 * The container that the task joins, or the predefined network that it requests. undefined: the engine's default bridge, as for a Swarm
 * service without networks.
 */
function networkMode(resolved: ResolvedTask): string | undefined {
  if (resolved.joinedContainerId) return `container:${resolved.joinedContainerId}`
  const owner = networkOwnerName(resolved.task.serviceLabels)
  if (owner) throw taskFailed(`the task has to share the network of ${owner}, but got no task of that service`)
  const names = predefinedNetworks(resolved)
  if (names.length > 1) throw taskFailed(`a task can use only one of the networks ${names.join(', ')}`)
  return names[0]
}

/** Removes undefined, null and empty values, as Go's clients do. */
function compact(value: Readonly<Record<string, unknown>>): ContainerBody {
  return Object.fromEntries(
    Object.entries(value).filter(
      ([, item]) => item !== undefined && item !== null && item !== '' && !(Array.isArray(item) && item.length === 0),
    ),
  )
}
