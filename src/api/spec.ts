// Docker's JSON types, with the names of the Engine API (Swarm paths, v1.55). Specs are stored and shown in this form,
// which every Docker client relies on: durations are in nanoseconds, memory is in bytes, and CPU is in nano-CPUs. Go
// omits empty fields and sends null for nil; readers treat both as absent.

import type { DiskPressure } from './nodes/disk-pressure.ts'
import type { ComposeWriter, FailingRoute, MemoryShortage } from './nodes/node-troubles.ts'
import type { RemovedVolume } from './nodes/removed-volume.ts'

export type Labels = Readonly<Record<string, string>>

export interface Annotations {
  readonly Name?: string
  readonly Labels?: Labels
}

export interface Driver {
  readonly Name?: string
  readonly Options?: Labels
}

// ---- containers ----

export interface MountSpec {
  readonly Type?: 'bind' | 'volume' | 'tmpfs' | 'npipe' | 'cluster' | 'image'
  readonly Source?: string
  readonly Target?: string
  readonly ReadOnly?: boolean
  readonly Consistency?: string
  readonly BindOptions?: {
    readonly Propagation?: string
    readonly NonRecursive?: boolean
    readonly CreateMountpoint?: boolean
    readonly ReadOnlyNonRecursive?: boolean
    readonly ReadOnlyForceRecursive?: boolean
  }
  readonly VolumeOptions?: {
    readonly NoCopy?: boolean
    readonly Labels?: Labels
    readonly DriverConfig?: Driver
    readonly Subpath?: string
  }
  readonly ImageOptions?: { readonly Subpath?: string }
  readonly TmpfsOptions?: {
    readonly SizeBytes?: number
    readonly Mode?: number
    readonly Options?: readonly (readonly string[])[]
  }
  readonly ClusterOptions?: Readonly<Record<string, never>>
}

export interface HealthConfig {
  /**
   * [] inherits the image's check, ['NONE'] disables it, ['CMD', …] runs a program, ['CMD-SHELL', command] runs a shell
   * command
   */
  readonly Test?: readonly string[]
  readonly Interval?: number
  readonly Timeout?: number
  readonly Retries?: number
  readonly StartPeriod?: number
  readonly StartInterval?: number
}

export interface FileTarget {
  readonly Name?: string
  readonly UID?: string
  readonly GID?: string
  readonly Mode?: number
}

export interface SecretReference {
  readonly File?: FileTarget
  readonly SecretID?: string
  readonly SecretName?: string
}

export interface ConfigReference {
  readonly File?: FileTarget
  readonly Runtime?: Readonly<Record<string, never>>
  readonly ConfigID?: string
  readonly ConfigName?: string
}

export interface Privileges {
  readonly CredentialSpec?: { readonly Config?: string; readonly File?: string; readonly Registry?: string }
  readonly SELinuxContext?: {
    readonly Disable?: boolean
    readonly User?: string
    readonly Role?: string
    readonly Type?: string
    readonly Level?: string
  }
  readonly Seccomp?: { readonly Mode?: 'default' | 'unconfined' | 'custom'; readonly Profile?: string }
  readonly AppArmor?: { readonly Mode?: 'default' | 'disabled' }
  readonly NoNewPrivileges?: boolean
}

export interface ContainerSpec {
  readonly Image?: string
  readonly Labels?: Labels
  readonly Command?: readonly string[]
  readonly Args?: readonly string[]
  readonly Hostname?: string
  readonly Env?: readonly string[]
  readonly Dir?: string
  readonly User?: string
  readonly Groups?: readonly string[]
  readonly Privileges?: Privileges
  readonly TTY?: boolean
  readonly OpenStdin?: boolean
  readonly ReadOnly?: boolean
  readonly Mounts?: readonly MountSpec[]
  readonly StopSignal?: string
  readonly StopGracePeriod?: number
  readonly Healthcheck?: HealthConfig
  /** `IP-address hostname…`, as in /etc/hosts */
  readonly Hosts?: readonly string[]
  readonly DNSConfig?: {
    readonly Nameservers?: readonly string[]
    readonly Search?: readonly string[]
    readonly Options?: readonly string[]
  }
  readonly Secrets?: readonly SecretReference[]
  readonly Configs?: readonly ConfigReference[]
  readonly Isolation?: string
  readonly Init?: boolean
  readonly Sysctls?: Labels
  readonly CapabilityAdd?: readonly string[]
  readonly CapabilityDrop?: readonly string[]
  readonly Ulimits?: readonly { readonly Name?: string; readonly Soft?: number; readonly Hard?: number }[]
  readonly OomScoreAdj?: number
}

// ---- tasks ----

export interface GenericResource {
  readonly NamedResourceSpec?: { readonly Kind?: string; readonly Value?: string }
  readonly DiscreteResourceSpec?: { readonly Kind?: string; readonly Value?: number }
}

export interface Resources {
  readonly NanoCPUs?: number
  readonly MemoryBytes?: number
  readonly GenericResources?: readonly GenericResource[]
}

export interface ResourceRequirements {
  readonly Limits?: Resources & { readonly Pids?: number }
  readonly Reservations?: Resources
  readonly SwapBytes?: number
  readonly MemorySwappiness?: number
}

export interface RestartPolicy {
  readonly Condition?: 'none' | 'on-failure' | 'any'
  readonly Delay?: number
  readonly MaxAttempts?: number
  readonly Window?: number
}

export interface Platform {
  readonly Architecture?: string
  readonly OS?: string
}

export interface Placement {
  readonly Constraints?: readonly string[]
  readonly Preferences?: readonly { readonly Spread?: { readonly SpreadDescriptor?: string } }[]
  readonly MaxReplicas?: number
  readonly Platforms?: readonly Platform[]
}

export interface NetworkAttachmentConfig {
  /** id or name of a network */
  readonly Target?: string
  readonly Aliases?: readonly string[]
  /** addresses that the user has requested; only for containers of `docker run` */
  readonly Addresses?: readonly string[]
  readonly DriverOpts?: Labels
}

export interface TaskSpec {
  readonly ContainerSpec?: ContainerSpec
  readonly PluginSpec?: Readonly<Record<string, unknown>>
  /**
   * Only set for a container that was started with `docker run` and attached to a network: the container's name. Such a
   * container has no service, and swarmd does not start it.
   */
  readonly NetworkAttachmentSpec?: { readonly ContainerID?: string }
  readonly Resources?: ResourceRequirements
  readonly RestartPolicy?: RestartPolicy
  readonly Placement?: Placement
  readonly Networks?: readonly NetworkAttachmentConfig[]
  readonly LogDriver?: Driver
  readonly ForceUpdate?: number
  readonly Runtime?: string
}

export const TASK_STATES = {
  new: 0,
  pending: 64,
  assigned: 192,
  accepted: 256,
  preparing: 320,
  ready: 384,
  starting: 448,
  running: 512,
  complete: 576,
  shutdown: 640,
  failed: 704,
  rejected: 768,
  remove: 800,
  orphaned: 832,
} as const

/** The name of a task's state, as in Docker. States are ordered by their rank in TASK_STATES. */
export type TaskState = keyof typeof TASK_STATES

/** Below 0 if `a` comes before `b` in a task's life, 0 if the states are equal. */
export function compareTaskStates(a: TaskState, b: TaskState): number {
  return TASK_STATES[a] - TASK_STATES[b]
}

/** Whether a task with this desired state should start and run. This includes `complete`, the desired state of a job's tasks. */
export function isToRun(desired: TaskState): boolean {
  return TASK_STATES[desired] <= TASK_STATES.complete
}

/** Whether the task has ended for good: complete, shutdown, failed, rejected, remove or orphaned. */
export function isTerminal(state: TaskState): boolean {
  return TASK_STATES[state] > TASK_STATES.running
}

// ---- services ----

export interface UpdateConfig {
  readonly Parallelism?: number
  readonly Delay?: number
  readonly FailureAction?: 'pause' | 'continue' | 'rollback'
  readonly Monitor?: number
  readonly MaxFailureRatio?: number
  readonly Order?: 'stop-first' | 'start-first'
}

export interface ServiceMode {
  readonly Replicated?: { readonly Replicas?: number }
  readonly Global?: Readonly<Record<string, never>>
  readonly ReplicatedJob?: { readonly MaxConcurrent?: number; readonly TotalCompletions?: number }
  readonly GlobalJob?: Readonly<Record<string, never>>
}

export interface PortConfig {
  readonly Name?: string
  readonly Protocol?: 'tcp' | 'udp' | 'sctp'
  readonly TargetPort?: number
  readonly PublishedPort?: number
  readonly PublishMode?: 'ingress' | 'host'
}

export interface EndpointSpec {
  readonly Mode?: 'vip' | 'dnsrr'
  readonly Ports?: readonly PortConfig[]
}

export interface ServiceSpec extends Annotations {
  readonly TaskTemplate?: TaskSpec
  readonly Mode?: ServiceMode
  readonly UpdateConfig?: UpdateConfig
  readonly RollbackConfig?: UpdateConfig
  /** deprecated: networks now belong in `TaskTemplate.Networks` */
  readonly Networks?: readonly NetworkAttachmentConfig[]
  readonly EndpointSpec?: EndpointSpec
}

export type UpdateState =
  | 'updating'
  | 'paused'
  | 'completed'
  | 'rollback_started'
  | 'rollback_paused'
  | 'rollback_completed'

export interface UpdateStatus {
  readonly State?: UpdateState
  readonly StartedAt?: string
  readonly CompletedAt?: string
  readonly Message?: string
}

// ---- nodes, cluster ----

export interface NodeSpec extends Annotations {
  readonly Role?: 'worker' | 'manager'
  readonly Availability?: 'active' | 'pause' | 'drain'
}

export interface NodeDescription {
  readonly Hostname?: string
  readonly Platform?: Platform
  readonly Resources?: Resources
  readonly Engine?: {
    readonly EngineVersion?: string
    readonly Labels?: Labels
    readonly Plugins?: readonly { readonly Type?: string; readonly Name?: string }[]
  }
  readonly TLSInfo?: TlsInfo
  /** nearly full disks of the node; undefined if there are none */
  readonly DiskPressure?: readonly DiskPressure[]
  /** the version of the node's swarmd; a stored description may lack it */
  readonly SwarmdVersion?: string
  /** `tcp://host:port` on which the node accepts the certificates of users while it is a manager; the host may be a wildcard */
  readonly ApiAddress?: string
  /** Why this manager could not write its last scheduled backup; undefined if there is no problem. */
  readonly BackupProblem?: string
  /** Only with autolock: a text for users that lists the folders which were set aside earlier and still contain unencrypted keys. */
  readonly ClearKeys?: string
  /** The state of the engine's own Swarm mode, such as `active`; undefined if that is off. */
  readonly EngineSwarm?: string
  /** set if the engine comes from a snap */
  readonly HasSnapEngine?: true
  /** `ufw` if ufw is active on the machine */
  readonly Firewall?: string
  /** Why the Docker Engine does not answer; undefined if it does. */
  readonly EngineProblem?: string
  /**
   * What an outage of the engine means for the containers; see api/observe/engine-outage.ts. It is set earlier than `EngineProblem`, even while the
   * engine only restarts.
   */
  readonly EngineOutage?: 'containers-stay' | 'containers-stop' | 'no-containers'
  /** When the node's certificate expires (RFC 3339); only set while its renewal is overdue. */
  readonly CertificateExpires?: string
  /** set while the node is short of memory */
  readonly MemoryShortage?: MemoryShortage
  /** ids of the containers in which the kernel keeps killing processes at their own memory limit; undefined if there are none */
  readonly KilledAtLimit?: readonly string[]
  /** ids of the tasks' containers that have been paused for a while; undefined if there are none */
  readonly LeftPaused?: readonly string[]
  /** the routes whose requests keep failing at this node's HTTP proxy; undefined if there are none */
  readonly FailingRoutes?: readonly FailingRoute[]
  /** the state of the node's HTTP proxy; undefined if the node runs none */
  readonly Proxy?: ProxyReport
  /** Why the node cannot send or receive volumes; empty if it can. undefined if the node takes no commands about volumes. */
  readonly VolumeProblem?: string
  /** Why the node cannot run restic; empty if it can. undefined if the node takes no commands about a repository. */
  readonly ResticProblem?: string
  /** what the node has at the paths that services bind */
  readonly BindSources?: BindSourceStates
  /**
   * Digests of the local paths that services write to, and of other bind sources that are empty folders. The digest is '' if the path is
   * large, unreadable or has just changed. Hidden from clients, because a short secret can be guessed from its digest.
   */
  readonly BindContents?: Readonly<Record<string, string>>
  /**
   * The inode number and creation time of each written folder that is too large for a digest. They are equal on nodes that share the
   * folder, and differ for a copy. A network folder with several files has only its inode number.
   */
  readonly LargeFolders?: Readonly<Record<string, string>>
  /**
   * The running kernel and the device of those large folders whose file system no two kernels can have mounted. They tell a cloned disk,
   * which keeps inode numbers and creation times, from a folder that two nodes share.
   */
  readonly FolderDevices?: Readonly<Record<string, string>>
  /** Digests from a worker of 0.9.0. Nothing reads them, but they are hidden like `BindContents`. */
  readonly StoppedFolders?: Readonly<Record<string, string>>
  readonly FolderCopies?: Readonly<Record<string, string>>
  /** The folders whose disks are missing; undefined if there are none. The other fields say that they have contents. */
  readonly MissingDisks?: readonly string[]
  /** Where those disks belong, unless another one is mounted there; undefined if there are none. */
  readonly BareMountPoints?: readonly string[]
  readonly RemovedVolumes?: readonly RemovedVolume[]
  /** undefined if there are none */
  readonly ComposeWriters?: readonly ComposeWriter[]
}

/**
 * `local`: a file or directory on the node's own disk. `network`: one on a network file system. `special`: a socket, pipe or device.
 * `unknown`: the file system does not answer, or only the engine sees the path.
 */
export type BindSourceState = 'missing' | 'local' | 'network' | 'special' | 'unknown'
export type BindSourceStates = Readonly<Record<string, BindSourceState>>

export interface TlsInfo {
  readonly TrustRoot?: string
  /** the issuer's subject and public key, each as DER in base64 */
  readonly CertIssuerSubject?: string
  readonly CertIssuerPublicKey?: string
}

export type NodeState = 'unknown' | 'down' | 'ready' | 'disconnected'

export interface ExternalCa {
  readonly Protocol?: 'cfssl'
  readonly URL?: string
  readonly Options?: Labels
  readonly CACert?: string
}

export interface SwarmSpec extends Annotations {
  readonly Orchestration?: { readonly TaskHistoryRetentionLimit?: number }
  readonly Raft?: {
    readonly SnapshotInterval?: number
    readonly KeepOldSnapshots?: number
    readonly LogEntriesForSlowFollowers?: number
    readonly ElectionTick?: number
    readonly HeartbeatTick?: number
  }
  readonly Dispatcher?: { readonly HeartbeatPeriod?: number }
  readonly CAConfig?: {
    readonly NodeCertExpiry?: number
    readonly ExternalCAs?: readonly ExternalCa[]
    readonly SigningCACert?: string
    readonly SigningCAKey?: string
    readonly ForceRotate?: number
  }
  readonly EncryptionConfig?: { readonly AutoLockManagers?: boolean }
  readonly TaskDefaults?: { readonly LogDriver?: Driver }
}

// ---- secrets, configs, networks ----

export interface SecretSpec extends Annotations {
  /** the secret's content, in standard base64 */
  readonly Data?: string
  readonly Driver?: Driver
  readonly Templating?: Driver
}

export interface ConfigSpec extends Annotations {
  /** the config's content, in standard base64 */
  readonly Data?: string
  readonly Templating?: Driver
}

export interface IpamConfig {
  readonly Subnet?: string
  readonly IPRange?: string
  readonly Gateway?: string
  readonly AuxiliaryAddresses?: Labels
}

export interface NetworkSpec extends Annotations {
  readonly DriverConfiguration?: Driver
  readonly EnableIPv4?: boolean
  readonly EnableIPv6?: boolean
  readonly Internal?: boolean
  readonly Attachable?: boolean
  readonly Ingress?: boolean
  readonly IPAMOptions?: { readonly Driver?: Driver; readonly Configs?: readonly IpamConfig[] }
  readonly ConfigFrom?: { readonly Network?: string }
  readonly Scope?: string
}

/** The state of a node's proxy, in the node's description. */
export interface ProxyReport {
  /** the ACME account thumbprint in the configuration that the proxy has loaded */
  readonly Thumbprint: string
  readonly Problem: string
  /** the version of HAProxy, such as 3.2.31; undefined for the kept Caddy */
  readonly HAProxy?: string
}
