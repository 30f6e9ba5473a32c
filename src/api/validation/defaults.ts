// Swarm's defaults for specs. The API writes some of them into the spec that it stores: for example the mode and one
// replica. The others are not stored: the control loops use them in place of absent fields, and `service inspect` can
// show them.

import type { ServiceMode, ServiceSpec, SwarmSpec, UpdateConfig } from '../spec.ts'
import { TIMES } from '../times.ts'
import { serviceSpecDecoder } from './service-decoder.ts'

const SECOND_NS = 1_000_000_000

export const DEFAULT_STOP_GRACE_NS = 10 * SECOND_NS
const DEFAULT_RESTART_DELAY_NS = 5 * SECOND_NS
const DEFAULT_MONITOR_NS = 5 * SECOND_NS
export const DEFAULT_DATA_PATH_PORT = 4789
export const DEFAULT_ADDRESS_POOL = '10.0.0.0/8'
export const DEFAULT_SUBNET_SIZE = 24
/**
 * Subnet of the ingress network. It has room for 4,096 blocks of 512 addresses, one block for each node. It does not
 * overlap with Docker's default address pools, common LANs, or 100.100.0.0/16, which clouds and VPNs use.
 */
export const DEFAULT_INGRESS_SUBNET = '100.64.0.0/11'
/**
 * Subnets to try in this order if DEFAULT_INGRESS_SUBNET overlaps with a network of the cluster or a route of a node.
 */
export const OTHER_INGRESS_SUBNETS: readonly string[] = [
  '100.112.0.0/12',
  '100.104.0.0/13',
  '198.18.0.0/15',
  '10.240.0.0/12',
]
/** The smallest ingress subnet is a /24. A smaller one has no room for several nodes with a block of addresses each. */
export const INGRESS_PREFIX_MAX = 24
export const MINIMUM_CERTIFICATE_EXPIRY_NS = 3600 * SECOND_NS

function storedMode(mode: ServiceMode): ServiceMode {
  if (mode.Global) return { Global: {} }
  if (mode.GlobalJob) return { GlobalJob: {} }
  if (mode.ReplicatedJob) {
    const MaxConcurrent = mode.ReplicatedJob.MaxConcurrent ?? 1
    return { ReplicatedJob: { MaxConcurrent, TotalCompletions: mode.ReplicatedJob.TotalCompletions ?? MaxConcurrent } }
  }
  return { Replicated: { Replicas: mode.Replicated?.Replicas ?? 1 } }
}

/**
 * The spec as Swarm stores it: with a name, an explicit mode and number of replicas, and all networks in the task
 * template.
 */
export function storedServiceSpec(spec: ServiceSpec, name: string): ServiceSpec {
  const { Labels, Networks: legacyNetworks, TaskTemplate, Mode, UpdateConfig, RollbackConfig, EndpointSpec } = spec
  // PluginSpec and NetworkAttachmentSpec are not stored, because the tasks of a service are always containers.
  const {
    ForceUpdate,
    Runtime,
    Networks,
    PluginSpec: _plugin,
    NetworkAttachmentSpec: _attachment,
    ...task
  } = TaskTemplate ?? {}
  const networks = Networks ?? legacyNetworks
  return {
    Name: name,
    Labels: Labels ?? {},
    // Object.assign, because V8 would create new hidden classes for each spec if the literal began with a spread.
    TaskTemplate: Object.assign(task, networks && { Networks: networks }, {
      ForceUpdate: ForceUpdate ?? 0,
      Runtime: Runtime ?? 'container',
    }),
    Mode: storedMode(Mode ?? {}),
    ...(UpdateConfig && { UpdateConfig }),
    ...(RollbackConfig && { RollbackConfig }),
    ...(EndpointSpec && { EndpointSpec }),
  }
}

const DEFAULT_UPDATE: UpdateConfig = {
  Parallelism: 1,
  FailureAction: 'pause',
  Monitor: DEFAULT_MONITOR_NS,
  MaxFailureRatio: 0,
  Order: 'stop-first',
}

function shownUpdate(config: UpdateConfig | undefined): UpdateConfig {
  if (config === undefined) return DEFAULT_UPDATE
  const { MaxFailureRatio, Order, Monitor, ...rest } = config
  return {
    ...rest,
    Monitor: Monitor ?? DEFAULT_MONITOR_NS,
    MaxFailureRatio: MaxFailureRatio ?? 0,
    Order: Order ?? 'stop-first',
  }
}

/**
 * The spec for `service inspect` with `insertDefaults=true`: absent fields have their defaults, and fields are in
 * Docker's order.
 */
export function serviceSpecWithDefaults(spec: ServiceSpec): ServiceSpec {
  const { Name, Labels, TaskTemplate = {}, Mode, UpdateConfig: update, RollbackConfig: rollback, ...rest } = spec
  const { ContainerSpec: container, Resources, RestartPolicy: restart, Placement, ...task } = TaskTemplate
  const shown: ServiceSpec = {
    ...(Name === undefined ? {} : { Name }),
    Labels: Labels ?? {},
    TaskTemplate: {
      ...(container && {
        ContainerSpec: {
          ...container,
          StopGracePeriod: container.StopGracePeriod ?? DEFAULT_STOP_GRACE_NS,
          DNSConfig: container.DNSConfig ?? {},
        },
      }),
      Resources: Resources ?? {},
      RestartPolicy: {
        Condition: restart?.Condition ?? 'any',
        Delay: restart?.Delay ?? DEFAULT_RESTART_DELAY_NS,
        MaxAttempts: restart?.MaxAttempts ?? 0,
        ...(restart?.Window === undefined ? {} : { Window: restart.Window }),
      },
      Placement: Placement ?? {},
      ...task,
    },
    ...(Mode === undefined ? {} : { Mode }),
    UpdateConfig: shownUpdate(update),
    RollbackConfig: shownUpdate(rollback),
    ...rest,
  }
  // The decoder sorts the fields in Docker's order.
  return serviceSpecDecoder(shown, '') ?? shown
}

/**
 * The cluster's settings with Swarm's defaults for absent values. As in Docker, 0 means absent, except in
 * TaskHistoryRetentionLimit.
 */
export function swarmSpecWithDefaults(spec: SwarmSpec): SwarmSpec {
  const { Orchestration, Raft, Dispatcher, CAConfig, TaskDefaults, EncryptionConfig } = spec
  return {
    Name: spec.Name || 'default',
    Labels: spec.Labels ?? {},
    Orchestration: { TaskHistoryRetentionLimit: Orchestration?.TaskHistoryRetentionLimit ?? 5 },
    Raft: {
      SnapshotInterval: Raft?.SnapshotInterval || 10_000,
      KeepOldSnapshots: Raft?.KeepOldSnapshots ?? 0,
      LogEntriesForSlowFollowers: Raft?.LogEntriesForSlowFollowers || 500,
      ElectionTick: Raft?.ElectionTick || 10,
      HeartbeatTick: Raft?.HeartbeatTick || 1,
    },
    Dispatcher: { HeartbeatPeriod: Dispatcher?.HeartbeatPeriod || TIMES.defaultPeriodMs * 1e6 },
    CAConfig: { ...CAConfig, NodeCertExpiry: CAConfig?.NodeCertExpiry || 90 * 86_400 * SECOND_NS },
    TaskDefaults: TaskDefaults ?? {},
    EncryptionConfig: { AutoLockManagers: EncryptionConfig?.AutoLockManagers ?? false },
  }
}
