// The model of a loaded Compose file: only long forms, numbers without units, variables replaced. The fields have the
// names of the file's keys. Durations are in nanoseconds, and sizes in bytes.

import type { ComposeError, Node, Position } from './node.ts'

export type Texts = readonly string[]
export type Dictionary = ReadonlyMap<string, string>
/** Values of environment variables, by name. null: neither the file nor swarmctl's environment has a value; the image may still set one. */
export type Environment = ReadonlyMap<string, string | null>

export interface PortModel {
  readonly mode?: string
  /** Addresses, subnets and interfaces, separated by commas. */
  readonly host_ip?: string
  readonly target?: number
  readonly published?: number
  readonly protocol?: string
  readonly at: Position
}

export interface VolumeMountModel {
  readonly type?: string
  readonly source?: string
  /** The source of a bind mount as the file writes it, such as `./data`. Only `up` records it. */
  readonly written?: string
  /** `z` or `Z` of the short form, in a project. The cluster ignores it, but an export hands it on. */
  readonly relabel?: string
  readonly target?: string
  readonly read_only?: boolean
  readonly consistency?: string
  readonly bind?: { readonly propagation?: string; readonly create_host_path?: boolean; readonly recursive?: string }
  readonly volume?: { readonly nocopy?: boolean; readonly subpath?: string; readonly labels?: Dictionary }
  readonly image?: { readonly subpath?: string }
  readonly tmpfs?: { readonly size?: number; readonly mode?: number }
  readonly cluster?: Readonly<Record<string, never>>
  readonly at: Position
}

export interface FileReferenceModel {
  readonly source?: string
  readonly target?: string
  readonly uid?: string
  readonly gid?: string
  readonly mode?: number
  readonly at: Position
}

export interface ServiceNetworkModel {
  readonly aliases?: Texts
  readonly driver_opts?: Dictionary
  readonly ipv4_address?: string
  readonly ipv6_address?: string
  readonly at: Position
}

export interface UpdateModel {
  readonly parallelism?: number
  readonly delay?: number
  readonly failure_action?: string
  readonly monitor?: number
  readonly max_failure_ratio?: number
  readonly order?: string
}

export interface ResourceModel {
  /** The number as written in the file. convert-resources.ts parses it. */
  readonly cpus?: string
  readonly memory?: number
  readonly pids?: number
  readonly generic_resources?: readonly {
    readonly discrete_resource_spec?: { readonly kind?: string; readonly value?: number }
  }[]
  readonly devices?: readonly DeviceRequestModel[]
}

export interface DeviceRequestModel {
  readonly capabilities?: Texts
  /** A number or `all`. */
  readonly count?: string
  readonly device_ids?: Texts
  readonly driver?: string
  readonly options?: Dictionary
  readonly at: Position
}

export interface DependencyModel {
  readonly condition: 'service_started' | 'service_healthy' | 'service_completed_successfully'
  readonly required: boolean
  readonly at: Position
}

export interface EnvFileModel {
  readonly path: string
  /** The base folder if `path` is relative. */
  readonly from: string
  readonly format?: string
  readonly required?: boolean
  /** Whether `env_file` has the short form, which is only a path. Quotes and `$` in that file are then ordinary characters. */
  readonly isPlain: boolean
  readonly at: Position
}

export interface BlkioModel {
  readonly weight?: number
  readonly weight_device?: readonly { readonly path: string; readonly weight: number }[]
  readonly device_read_bps?: readonly BlkioRate[]
  readonly device_read_iops?: readonly BlkioRate[]
  readonly device_write_bps?: readonly BlkioRate[]
  readonly device_write_iops?: readonly BlkioRate[]
}

export interface BlkioRate {
  readonly path: string
  readonly rate: number
}

export interface DeployModel {
  readonly mode?: string
  readonly replicas?: number
  readonly labels?: Dictionary
  readonly update_config?: UpdateModel
  readonly rollback_config?: UpdateModel
  readonly resources?: { readonly limits?: ResourceModel; readonly reservations?: ResourceModel }
  readonly restart_policy?: {
    readonly condition?: string
    readonly delay?: number
    readonly max_attempts?: number
    readonly window?: number
  }
  readonly placement?: {
    readonly constraints?: Texts
    readonly preferences?: readonly { readonly spread?: string }[]
    readonly max_replicas_per_node?: number
  }
  readonly endpoint_mode?: string
}

export interface HealthcheckModel {
  readonly test?: Texts
  readonly timeout?: number
  readonly interval?: number
  readonly retries?: number
  readonly start_period?: number
  readonly start_interval?: number
  readonly disable?: boolean
}

export interface LoggingModel {
  readonly driver?: string
  readonly options?: Dictionary
}

export interface UlimitModel {
  readonly single?: number
  readonly soft?: number
  readonly hard?: number
}

/** One step of `pre_start`, `post_start` or `pre_stop`. Only `pre_start` can have `image` and `per_replica`. */
export interface HookModel {
  readonly command?: Texts
  readonly image?: string
  readonly user?: string
  readonly privileged?: boolean
  readonly working_dir?: string
  readonly environment?: Environment
  readonly per_replica?: boolean
  readonly 'x-timeout'?: string
}

export interface ServiceModel {
  readonly annotations?: Dictionary
  readonly blkio_config?: BlkioModel
  readonly build?: BuildModel
  /** The section `develop`, unchecked: load-watch.ts validates and reads it. */
  readonly develop?: Node
  readonly cap_add?: Texts
  readonly cap_drop?: Texts
  readonly cgroup?: string
  readonly cgroupns_mode?: string
  readonly cgroup_parent?: string
  readonly command?: Texts
  readonly configs?: readonly FileReferenceModel[]
  readonly container_name?: string
  readonly cpu_count?: number
  readonly cpu_percent?: number
  /** Microseconds or a duration, as written in the file. The next three fields have the same form. */
  readonly cpu_period?: string
  readonly cpu_quota?: string
  readonly cpu_rt_period?: string
  readonly cpu_rt_runtime?: string
  readonly cpu_shares?: number
  readonly cpus?: string
  readonly cpuset?: string
  readonly credential_spec?: { readonly config?: string; readonly file?: string; readonly registry?: string }
  readonly depends_on?: ReadonlyMap<string, DependencyModel>
  readonly deploy?: DeployModel
  readonly device_cgroup_rules?: Texts
  /** `host[:container[:permissions]]` or a CDI name. */
  readonly devices?: Texts
  readonly dns?: Texts
  readonly dns_opt?: Texts
  readonly dns_search?: Texts
  readonly domainname?: string
  readonly entrypoint?: Texts
  readonly environment?: Environment
  /** Only in a project: an env file cannot be read, so `environment` is missing. See `requireEnvFiles`. */
  readonly envFileFault?: ComposeError
  readonly env_file?: readonly EnvFileModel[]
  readonly expose?: Texts
  readonly external_links?: Texts
  /** Entries for /etc/hosts, each as `host:address`. */
  readonly extra_hosts?: Texts
  readonly gpus?: readonly DeviceRequestModel[]
  readonly group_add?: Texts
  readonly hostname?: string
  readonly healthcheck?: HealthcheckModel
  readonly image?: string
  readonly init?: boolean
  readonly ipc?: string
  readonly isolation?: string
  readonly labels?: Dictionary
  readonly links?: Texts
  readonly logging?: LoggingModel
  readonly mac_address?: string
  readonly mem_limit?: number
  readonly mem_reservation?: number
  readonly mem_swappiness?: number
  /** A size as written in the file, or "-1" for no limit. */
  readonly memswap_limit?: string
  readonly network_mode?: string
  /** The key of the service whose network this one shares. Only `withSharing` sets it. */
  readonly joins?: string
  readonly volumes_from?: Texts
  /** The service's settings for each network, by the network's key in the file; null if it has no settings for that network. */
  readonly networks?: ReadonlyMap<string, ServiceNetworkModel | null>
  readonly oom_kill_disable?: boolean
  readonly pid?: string
  readonly pids_limit?: number
  readonly platform?: string
  readonly ports?: readonly PortModel[]
  readonly post_start?: readonly HookModel[]
  readonly pre_start?: readonly HookModel[]
  readonly pre_stop?: readonly HookModel[]
  readonly privileged?: boolean
  readonly profiles?: Texts
  readonly pull_policy?: string
  readonly read_only?: boolean
  readonly restart?: string
  readonly runtime?: string
  readonly scale?: number
  readonly secrets?: readonly FileReferenceModel[]
  readonly security_opt?: Texts
  readonly shm_size?: string
  readonly stdin_open?: boolean
  readonly stop_grace_period?: number
  readonly stop_signal?: string
  readonly storage_opt?: Dictionary
  readonly sysctls?: Dictionary
  readonly tmpfs?: Texts
  readonly tty?: boolean
  readonly ulimits?: ReadonlyMap<string, UlimitModel>
  readonly user?: string
  readonly oom_score_adj?: number
  readonly userns_mode?: string
  readonly uts?: string
  readonly volumes?: readonly VolumeMountModel[]
  readonly working_dir?: string
  readonly extensions?: ReadonlyMap<string, unknown>
  readonly at: Position
  /** The position of each key of the service. */
  readonly keyAt: ReadonlyMap<string, Position>
}

export interface BuildModel {
  readonly context?: string
  /** The base folder for relative paths. */
  readonly directory: string
  readonly dockerfile?: string
  readonly dockerfile_inline?: string
  readonly args?: Environment
  /** Like `args`, but an argument without a value has the value of the variable of the same name, or is left out. */
  readonly argValues: Dictionary
  readonly additional_contexts?: Dictionary
  readonly cache_to?: Texts
  readonly entitlements?: Texts
  readonly no_cache?: boolean
  readonly no_cache_filter?: Texts
  readonly platforms?: Texts
  readonly privileged?: boolean
  readonly pull?: boolean
  readonly secrets?: readonly { readonly source: string; readonly id: string }[]
  readonly shm_size?: string
  readonly ssh?: Dictionary
  /** Each limit is written like `nofile=1024:2048`. */
  readonly ulimits?: Texts
  readonly at: Position
  readonly labels?: Dictionary
  readonly cache_from?: Texts
  readonly extra_hosts?: Texts
  readonly network?: string
  readonly target?: string
}

export interface AddressPoolModel {
  readonly subnet?: string
  readonly ip_range?: string
  readonly gateway?: string
  readonly aux_addresses?: Dictionary
}

export interface NetworkModel {
  readonly name?: string
  readonly driver?: string
  readonly driver_opts?: Dictionary
  readonly ipam?: {
    readonly driver?: string
    readonly config?: readonly AddressPoolModel[]
    readonly options?: Dictionary
  }
  readonly external: boolean
  readonly internal?: boolean
  readonly attachable?: boolean
  readonly enable_ipv4?: boolean
  readonly enable_ipv6?: boolean
  readonly labels?: Dictionary
  readonly extensions?: ReadonlyMap<string, unknown>
  readonly at: Position
}

export interface VolumeModel {
  readonly name?: string
  readonly driver?: string
  readonly driver_opts?: Dictionary
  readonly external: boolean
  readonly labels?: Dictionary
  readonly 'x-cluster-spec'?: unknown
  readonly extensions?: ReadonlyMap<string, unknown>
  readonly at: Position
}

/** A secret or a config. */
export interface FileObjectModel {
  readonly name?: string
  /** An absolute path. */
  readonly file?: string
  /** The environment variable that has the contents. */
  readonly environment?: string
  readonly content?: string
  /** The contents from `environment` or `content`. */
  readonly value?: string
  /** Only in a project: the variable `environment` is not set. Whoever needs the contents throws this. */
  readonly fault?: ComposeError
  readonly external: boolean
  readonly labels?: Dictionary
  readonly driver?: string
  readonly driver_opts?: Dictionary
  readonly template_driver?: string
  readonly extensions?: ReadonlyMap<string, unknown>
  readonly at: Position
}

export interface ComposeModel {
  readonly version: string
  readonly services: ReadonlyMap<string, ServiceModel>
  readonly networks: ReadonlyMap<string, NetworkModel>
  readonly volumes: ReadonlyMap<string, VolumeModel>
  readonly secrets: ReadonlyMap<string, FileObjectModel>
  readonly configs: ReadonlyMap<string, FileObjectModel>
  readonly extensions?: ReadonlyMap<string, unknown>
}
