// Responses of the Docker Engine API: the fields that swarmctl reads.

import type { TaskCause } from '../observe/task-cause.ts'
import type { TaskWait } from '../observe/task-wait.ts'
import type {
  EndpointSpec,
  Labels,
  NodeDescription,
  NodeSpec,
  NodeState,
  PortConfig,
  SecretSpec,
  ServiceSpec,
  SwarmSpec,
  TaskSpec,
  TaskState,
  TlsInfo,
  UpdateStatus,
} from '../spec.ts'

interface ObjectJson {
  readonly ID: string
  readonly Version?: { readonly Index?: number }
  readonly CreatedAt?: string
  readonly UpdatedAt?: string
}

export interface ServiceJson extends ObjectJson {
  readonly Spec: ServiceSpec
  readonly PreviousSpec?: ServiceSpec
  /** Only swarmd sends this field: a sentence, if a rollback would move the service into or out of the cluster, or to another host. */
  readonly RollbackWarning?: string
  readonly Endpoint?: {
    readonly Spec?: EndpointSpec
    readonly Ports?: readonly PortConfig[] | null
    readonly VirtualIPs?: readonly { readonly NetworkID?: string; readonly Addr?: string }[]
  }
  readonly UpdateStatus?: UpdateStatus
  /** Only swarmd sends this field: why the update cannot stop the next old task. */
  readonly UpdateWaitsFor?: 'node' | 'image' | 'new-task' | 'port' | 'replica' | 'listener'
  /** The update has waited too long for a port. It does not fail, because the new task may be migrating data. */
  readonly UpdateOverdue?: true
  /** While the update waits for a port, and is not overdue: when that time ends (RFC 3339). */
  readonly UpdateWaitsUntil?: string
  /** Only swarmd sends this field: since when `compose stop` keeps the service from running. */
  readonly StoppedAt?: string
  /** Only swarmd sends this field: the time that the command behind the current update gives the old tasks to stop. */
  readonly StopGraceMs?: number
  /** Only swarmd sends this field: the outside host that the service stands for. Docker ignores the label. */
  readonly External?: string
  readonly ServiceStatus?: {
    readonly RunningTasks?: number
    readonly DesiredTasks?: number
    readonly CompletedTasks?: number
  }
  /** Only swarmd sends this field. See ServiceProblem in src/api/objects.ts. */
  readonly Problem?: { readonly Code: string; readonly Message: string; readonly Since?: string }
  readonly JobStatus?: {
    readonly JobIteration?: { readonly Index?: number }
    readonly LastExecution?: string
    /** Only swarmd sends this field: the job runs at due times, so a deployment does not wait for it. */
    readonly Scheduled?: true
    /** Only swarmd sends this field. See JobStatus in src/api/objects.ts. */
    readonly Idle?: boolean
  }
}

export interface TaskJson extends ObjectJson {
  readonly Spec?: TaskSpec
  readonly ServiceID?: string
  readonly Slot?: number
  readonly NodeID?: string
  readonly DesiredState: TaskState
  readonly Status: {
    readonly Timestamp?: string
    readonly State: TaskState
    readonly Message?: string
    readonly Err?: string
    /** Only swarmd sends these fields. See TaskStatus in src/api/objects.ts. */
    readonly Cause?: TaskCause
    readonly Wait?: TaskWait
    readonly NotReady?: true
    /** only while a container with a health check runs, be it the spec's check or the image's */
    readonly Health?: 'starting' | 'healthy' | 'unhealthy'
    /** how often the task's node has restarted its container without a leader */
    readonly Restarts?: number
    /** a warning that the task runs, but may not be serving its clients */
    readonly Warning?: string
    /** where a running task with a route or a closed published port listens so far; `Ports` are those that others can reach */
    readonly Listening?: { readonly Ports: readonly number[]; readonly OnLoopback?: true }
    /** the published or routed ports that the task must open before it gets traffic; `Listening` is then set too */
    readonly ClosedPorts?: readonly number[]
    /** The task has passed its node's early check, and waits for the engine's. With `EarlyTraffic`, clients reach it meanwhile. */
    readonly AwaitsCheck?: true
    readonly EarlyTraffic?: true
    /** The task has never passed its health check, and is stopped for that at this time at the latest (RFC 3339). */
    readonly FirstStartUntil?: string
    /** the grace period, if the task has outlasted it and was killed; that is no failure */
    readonly KilledAfterMs?: number
    readonly ContainerStatus?: { readonly ContainerID?: string; readonly ExitCode?: number }
    readonly PortStatus?: { readonly Ports?: readonly PortConfig[] | null }
  }
  readonly JobIteration?: { readonly Index?: number }
  /** Only swarmd sends this field and those below it. See Task and TaskOrigin in src/api/objects.ts. */
  readonly Failures?: number
  readonly StartAfter?: string
  readonly PlacedAt?: string
  readonly TurnAt?: string
  readonly AfterLostNode?: true
  readonly RetriedElsewhere?: true
  /** Its slot gets a new task when the stopped service is started. From feature level 18 on. */
  readonly StoppedWithService?: true
  /** The services that stop for this step. `IsCut`: it was killed before its end. */
  readonly ServerStep?: { readonly Stops: readonly string[]; readonly IsCut?: true }
  /** only while the task outlives its service; the labels are those from the task's creation */
  readonly RemovedService?: { readonly Name: string; readonly Labels: Labels }
}

export interface NodeJson extends ObjectJson {
  readonly Spec: NodeSpec
  readonly Description?: NodeDescription
  readonly Status?: { readonly State?: NodeState; readonly Message?: string; readonly Addr?: string }
  readonly ManagerStatus?: { readonly Leader?: boolean; readonly Reachability?: string; readonly Addr?: string }
  /** Only swarmd sends these two fields, and only after a change of host names. See Node in src/api/objects.ts. */
  readonly FormerHostnames?: readonly string[]
  readonly PinMarks?: Readonly<Record<string, 'own' | 'borrowed' | 'foreign'>>
}

/** A secret or a config. Only configs have `Spec.Data` in responses. */
export interface SecretJson extends ObjectJson {
  readonly Spec: SecretSpec
}

export interface SwarmJson extends ObjectJson {
  readonly Spec: SwarmSpec
  readonly TLSInfo?: TlsInfo
  readonly JoinTokens: { readonly Worker: string; readonly Manager: string }
}

export interface NetworkJson {
  readonly Id: string
  readonly Name: string
  readonly Driver: string
  readonly Scope: string
  readonly Created?: string
  readonly EnableIPv4?: boolean
  readonly EnableIPv6?: boolean
  readonly Internal?: boolean
  readonly Ingress?: boolean
  readonly Labels?: Labels | null
}

export interface InfoJson {
  readonly Swarm?: {
    readonly NodeID?: string
    readonly NodeAddr?: string
    readonly LocalNodeState?: string
    readonly ControlAvailable?: boolean
    readonly Error?: string
    readonly RemoteManagers?: readonly { readonly NodeID: string; readonly Addr: string }[] | null
    readonly Nodes?: number
    readonly Managers?: number
    readonly Cluster?: {
      readonly ID: string
      readonly Spec: SwarmSpec
      readonly TLSInfo?: TlsInfo
      readonly RootRotationInProgress?: boolean
      readonly DefaultAddrPool?: readonly string[] | null
      readonly SubnetSize?: number
      readonly DataPathPort?: number
    } | null
  }
}
