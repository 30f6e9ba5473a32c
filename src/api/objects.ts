// The objects of the replicated store. They are immutable: an update replaces the whole object. `spec` is what the user
// requested, and only the API writes it. Managers write all other fields, some of them from workers' reports. Fields that
// exist only in a message or on a worker do not belong here (worker-task.ts).

import type { RepositoryRecord } from './backups/records.ts'
import type { StoredRecord } from './cluster/audit.ts'
import type { JobRuns, ScheduleState } from './cron/records.ts'
import type { StandsFor, StepJob } from './hooks/step-job.ts'
import type { OneOff, OneOffTask } from './jobs/one-off.ts'
import type { HttpRole } from './networks/backend-address.ts'
import type { EncryptionStage } from './networks/cluster-encryption.ts'
import type { DataPlaneReport } from './networks/data-plane.ts'
import type { CloneRecord } from './nodes/clones.ts'
import type { ChannelRecord } from './notify/records.ts'
import type { OwnRestarts, RestartPhase } from './observe/own-restarts.ts'
import type { TaskCause } from './observe/task-cause.ts'
import type { TaskWait } from './observe/task-wait.ts'
import type { StackRecord, UserRecord } from './rbac/records.ts'
import type { ReleaseRecord, RevisionRecord } from './releases/records.ts'
import type {
  ConfigSpec,
  Driver,
  EndpointSpec,
  GenericResource,
  Labels,
  NetworkSpec,
  NodeDescription,
  NodeSpec,
  NodeState,
  PortConfig,
  SecretSpec,
  ServiceSpec,
  SwarmSpec,
  TaskSpec,
  TaskState,
  UpdateStatus,
} from './spec.ts'
import type { RequiredVolume, VolumeRecord } from './volumes/record.ts'

export interface Meta {
  /** Raft index of the entry that last changed the object (Docker's `Version.Index`); 0 in a proposal that is not applied yet */
  readonly version: number
  /** RFC 3339, from the clock of the manager that proposed the change */
  readonly createdAt: string
  readonly updatedAt: string
}

interface Base {
  readonly id: string
  readonly meta: Meta
}

export interface RootCa {
  readonly certPem: string
  /**
   * Private key in PKCS#8; empty if an external CA signs. It is not encrypted here, because the store's log and
   * snapshots are encrypted on disk.
   */
  readonly keyPem: string
  /** SHA-256 of the text `certPem`, in the format of join tokens: base 36, padded to 50 characters. */
  readonly digest: string
  readonly joinTokens: { readonly worker: string; readonly manager: string }
  /**
   * The next root certificate during a root rotation. It already signs new certificates, and nodes trust both roots.
   * undefined if no rotation is in progress.
   */
  readonly rotation?: RootRotation | undefined
  /** value of `CAConfig.ForceRotate` that requested the last rotation; undefined means 0 */
  readonly lastForcedRotation?: number | undefined
}

export interface RootRotation {
  readonly certPem: string
  /** private key, in the format of `RootCa.keyPem` */
  readonly keyPem: string
  /**
   * The new root certificate, signed by the old root. During the rotation, nodes send it together with their own
   * certificate, so that nodes that trust only the old root can verify that certificate.
   */
  readonly crossSignedPem: string
}

export interface Cluster extends Base {
  readonly kind: 'cluster'
  readonly spec: SwarmSpec
  readonly rootCa: RootCa
  readonly defaultAddressPools: readonly string[]
  /**
   * Whether automatically chosen subnets avoid the /16 around each private address of a node. Not set if the user has chosen the pools, nor
   * in a stored cluster from before that rule.
   */
  readonly avoidsPrivateRanges?: boolean
  readonly subnetSize: number
  readonly dataPathPort: number
  /** The highest feature level that all managers support. Requests that need a higher level are refused. */
  readonly featureLevel: number
  /** The key that `swarm unlock` asks for, in base64; empty without autolock. */
  readonly unlockKey: string
  /**
   * Without it, a leader of 0.9.0 does not return a slot's tasks to the node of their volumes by default. Only a cluster that 0.1.0 has
   * stored lacks it, until manager/volumes/stay-conversion.ts has run. No rule reads it.
   */
  readonly volumesStay?: boolean
  /** How far the cluster is in encrypting all traffic between nodes; undefined means `off`. Only the leader's controller writes it. */
  readonly encryption?: EncryptionStage
  /**
   * Identifies the time since the last restore or `--force-new-cluster`. Each such event sets a new `id`, and `nodeIds` are the nodes that
   * the store contained at that moment. Their disks may be newer than the store, so its records of their volumes may be wrong until they
   * have reported again (`Node.surveyedIn`).
   */
  readonly history?: {
    readonly id: string
    readonly nodeIds: readonly string[]
    /** the last index of the former history that the store has; undefined if 0.9.0 has begun this one */
    readonly index?: number
    /** The cluster's label for encryption at that moment, or empty. It goes once a node's report has turned encryption on again. */
    readonly encryptionSetting?: string
  }
  /**
   * The last host name of each pin's node, by `pinKey`, if it is not the pin's own. It outlives the node, so that the machine gets its
   * projects back when it joins again or is recovered.
   */
  readonly pinnedHostnames?: Readonly<Record<string, string>>
}

export interface Node extends Base {
  readonly kind: 'node'
  readonly spec: NodeSpec
  /** The current role, from the node's certificate; `spec.Role` is the desired role. */
  readonly role: 'worker' | 'manager'
  /** what the worker reports about its machine, when it registers and whenever something changes */
  readonly description: NodeDescription
  readonly status: {
    readonly state: NodeState
    readonly message: string
    /** IP address at which other nodes reach the node */
    readonly address: string
  }
  /** the node's membership in the Raft group; undefined while it is no member */
  readonly manager:
    | {
        readonly raftId: string
        /** host:port on which the manager listens for other nodes */
        readonly address: string
        readonly featureLevel: number
      }
    | undefined
  /** 1–8190, unique in the cluster; determines the node's block of addresses on the ingress network */
  readonly number: number
  /** address to which other nodes send VXLAN packets for this node; empty: same as status.address */
  readonly dataPathAddress: string
  /** the report of the node's data plane; undefined before the first one */
  readonly dataPath?: DataPlaneReport
  /** When the node has joined a cluster that wants encryption (RFC 3339). It gets no tasks until the field is gone. */
  readonly awaitsEncryptionSince?: string
  /** `DataPlaneReport.privateRanges` as swarmd has read them at its start */
  readonly privateRanges?: readonly string[]
  /** When the node went down (RFC 3339); some time later, its tasks are orphaned. Empty while the node is up. */
  readonly downSince: string
  /**
   * When the node's last outage began (RFC 3339). Its return clears `downSince`, but the leader must then still tell which nodes were
   * silent at the same time (manager/orchestrator/was-cut-off.ts).
   */
  readonly lastDownSince?: string
  /**
   * Since when the leader has been in uninterrupted contact with the node (RFC 3339, the leader's wall clock): the start of its session, or
   * the end of a stall of the leader. undefined before its first session; a stored node may lack it until its next one.
   */
  readonly readySince?: string
  /**
   * Set from a planned stop of the node's swarmd until swarmd returns; meanwhile, new connections prefer tasks on other nodes. The value is
   * the time (RFC 3339) by which the node should be back if it only reboots. The node may be marked down before that time.
   */
  readonly awayUntil?: string
  /**
   * When this manager has last returned from a planned stop (RFC 3339). For a moment after that, it is not reported as unreachable. A crash
   * does not set the field, or a swarmd that keeps crashing would never be reported.
   */
  readonly returnedAt?: string
  /** How far the node's clock is ahead of the leader's clock; only set while the two clocks differ. */
  readonly clockAheadMs?: number
  /**
   * The tasks that may still be writing to their mounts, so that their successors must wait. Only set on a node that is down because its
   * machine is shutting down.
   */
  readonly stoppingTaskIds?: readonly string[]
  /** Set after a restore from a backup: the node has until this time (RFC 3339) to connect before it is marked down. */
  readonly awaitedUntil?: string
  /**
   * The duration of the wait that ends at `awaitedUntil`. With it, the leader can restart the wait if `awaitedUntil` came from a wrong
   * clock. A stored wait may lack it.
   */
  readonly awaitedMs?: number
  /**
   * The value that `Cluster.history.id` had when the node last reported its volumes. While the two differ for a node of `history.nodeIds`,
   * that node has not reported since the restore, and may have newer data than the store knows.
   */
  readonly surveyedIn?: string
  /** Set from the join until the first survey has ended. The machine may have been in the cluster before, and bring volumes along. */
  readonly awaitsSurvey?: true
  /**
   * Marks a node onto which the cluster will rebalance; only set if it does so for nodes that join or return. While the node takes no
   * tasks, the value is `absent`. After its return, the value is the time of the return (RFC 3339), until the rebalancing starts.
   */
  readonly rebalanceDue?: string
  /** since when the node is drained (RFC 3339); a stored node may be drained without it */
  readonly drainedAt?: string
  /** the feature level of the node's swarmd, if it is below that of the leader with which the node has registered */
  readonly olderLevel?: number
  /** another machine that runs with this node's identity, and that the leader refuses; undefined if there is none */
  readonly clone?: CloneRecord
  /** the pins of projects about which the node's host name says the wrong thing, because names have changed; see `PinMark` */
  readonly pinMarks?: Readonly<Record<string, 'own' | 'borrowed' | 'foreign'>>
  /** its last few host names, oldest first */
  readonly formerHostnames?: readonly string[]
}

export interface VirtualIp {
  readonly networkId: string
  /** the address in CIDR notation, as in Docker's API */
  readonly address: string
}

export interface Endpoint {
  readonly spec: EndpointSpec
  /** the ports in `spec`; the allocator has chosen the published port if the user has not */
  readonly ports: readonly PortConfig[]
  readonly virtualIps: readonly VirtualIp[]
}

/**
 * The names, ports, virtual addresses and routes of an earlier spec. The service keeps them for as long as tasks of that spec are meant to
 * run (manager/tasks/live-specs.ts). Otherwise an update that changes a port and then fails would cut clients off from the old tasks.
 */
export interface LiveSpec extends Pick<Endpoint, 'ports' | 'virtualIps'> {
  /** the `specVersion` of those tasks */
  readonly specVersions: readonly number[]
  /** only the name, networks, endpoint spec, and the labels of routes and published ports */
  readonly spec: ServiceSpec
}

export interface Service extends Base {
  readonly kind: 'service'
  readonly spec: ServiceSpec
  /**
   * Raft index of the last change of the spec. A task whose `specVersion` is lower has an older spec. The index is
   * unknown when a change is proposed, so the proposal contains 0, and `apply` replaces it.
   */
  readonly specVersion: number
  readonly previousSpec: ServiceSpec | undefined
  readonly previousSpecVersion: number | undefined
  /**
   * Remembers that `previousSpec` is still the last version that worked (manager/specs/open-update.ts).
   *
   * Say the update from v1 to v2 fails, and the user then scales the service. The scale keeps v1 as `previousSpec`, but may clear
   * `updateStatus`, which showed the failure. So it copies `previousSpecVersion` to this field. Without that, the next change would take v2
   * for a working version, and a rollback would lead to v2 instead of v1.
   *
   * The field counts only while it equals `previousSpecVersion`, so a change that replaces `previousSpec` need not clear it. The
   * orchestrator clears it once a task of v2 has served for a while.
   */
  readonly keptSpecVersion?: number | undefined
  /** undefined before the allocator has processed the service */
  readonly endpoint: Endpoint | undefined
  /** oldest first; undefined if no outdated task has a name, port or route of its own */
  readonly liveSpecs?: readonly LiveSpec[] | undefined
  readonly updateStatus: UpdateStatus | undefined
  readonly jobStatus: JobStatus | undefined
  /** What a new leader has to know to continue the current update. Only the updater writes it. */
  readonly updateProgress: UpdateProgress | undefined
  /**
   * The X-Registry-Auth header for image pulls, in base64. The API never shows it, and workers never store it on disk.
   */
  readonly registryAuth: string
  readonly previousRegistryAuth: string
  /** why managers cannot do what the spec requests, as text for users; undefined if there is no problem */
  readonly problem?: ServiceProblem
  /** the state of the job's schedule; undefined unless the service is a scheduled job */
  readonly schedule?: ScheduleState
  /** the runs that the schedule or a user has started */
  readonly runs?: JobRuns
  /** the current or last rebalancing of the service's tasks */
  readonly rebalance?: Rebalance
  /**
   * The named volumes that a non-admin has added to the spec. A worker rejects the task if such a volume already exists on its node with a
   * driver or options, because only an admin may mount those.
   */
  readonly plainVolumes?: readonly string[]
  /**
   * Whether the service is the HTTP proxy or one of its back ends. Only managers set this field, so no label can turn a service into the
   * proxy, which gets private keys.
   */
  readonly httpRole?: HttpRole
  /** the last release that wrote the spec; a new leader uses it to tell which steps are already applied */
  readonly releaseId?: string
  /**
   * Set if a user has scaled the service to or from 0 replicas since its last deployment. `depends_on` normally skips a dependency without
   * replicas. But a service with `from-zero` waits for a dependency with `to-zero`: the user is scaling both up again, and the service
   * would otherwise start before its dependency.
   */
  readonly scaled?: 'to-zero' | 'from-zero' | undefined
  /**
   * Set once the service has gone from one replica to another number. Only such a service gets the hint that its further replicas start
   * with empty volumes: one that has had several replicas from its start was meant that way.
   */
  readonly wasSingle?: true
  /** undefined unless a database server of the service has its directory in a `VOLUME` of its image */
  readonly databaseVolumes?: DatabaseVolumes | undefined
  /** the slots that have a volume with changed project files (api/mounts/written-volume.ts), in ascending order */
  readonly writtenSlots?: readonly number[] | undefined
  /** Only with `writtenSlots`: the `specVersion` of the last update that has rolled itself back. */
  readonly failedSpecVersion?: number | undefined
  /** The `pre_start` step that this job runs; undefined for any other service. Such a job is not part of its stack's releases. */
  readonly preStartOf?: StepJob
  /** Set if the service is the job of a one-off command. Such a job is not part of its stack's releases either. */
  readonly oneOff?: OneOff
  /**
   * The start block: why `backup recover` keeps the service's tasks from starting, as text for users. `service update --force` lifts it.
   * The stored name keeps an older word.
   */
  readonly hold?: string | undefined
  /** Set from `compose stop` until a start, an update or a deployment. The service has no tasks meanwhile. */
  readonly stopped?: ServiceStop
  /**
   * Replaces the grace period of the tasks that the last change of the spec replaces or removes (manager/orchestrator/given-grace.ts).
   * From feature level 18 on.
   */
  readonly stopGraceMs?: number | undefined
}

export interface ServiceStop {
  /** RFC 3339 */
  readonly since: string
  /**
   * The store's index at the request, which tells earlier releases from later ones. An earlier deployment that has yet to finish with the
   * service fails, or it would start the service again (manager/releases/cut-by-stop.ts).
   */
  readonly index: number
  /** replaces the grace period of the tasks; 0 kills them */
  readonly graceMs?: number
}

/** The tasks get a named volume at each path (api/mounts/database-volumes.ts). */
export interface DatabaseVolumes {
  readonly paths: readonly string[]
  /** The paths are those of a removed service of this name, and no task has confirmed them yet. */
  readonly isInherited?: true
}

export interface JobStatus {
  readonly iteration: number
  readonly lastExecution: string
  /** Set if the current iteration of the job gets no more tasks, and no command waits for it. A task that already runs may finish. */
  readonly isIdle?: true
}

/**
 * A rebalancing of one service: managers move its tasks to other nodes, a few at a time, until they are spread evenly.
 */
export interface Rebalance {
  /** identifies the rebalancing; tasks that it creates have this id in `origin.rebalanceId` */
  readonly id: string
  readonly state: 'running' | 'completed' | 'stopped'
  /** who or what started the rebalancing, as text for users */
  readonly cause: string
  /** Times in RFC 3339. `steppedAt` is the start of the last move; `endedAt` is empty while the rebalancing runs. */
  readonly startedAt: string
  readonly steppedAt: string
  readonly endedAt: string
  /**
   * Since when the next move has to wait, because the service is about to be updated or some of its replicas do not run
   * (RFC 3339); empty if the next move does not wait.
   */
  readonly waitsSince: string
  /** limit for moves in progress in the whole cluster, including those of other services */
  readonly atOnce: number
  /** ids of the target nodes; empty: any node */
  readonly onto: readonly string[]
  /** whether tasks with local data move too */
  readonly volumes: boolean
  /** `planned`: number of moves that were planned at the start; `begun`: number of moves that have been started */
  readonly planned: number
  readonly begun: number
  /** why the rebalancing was stopped, as text for users */
  readonly message: string
}

export interface ServiceProblem {
  /** the control loop that found the problem, and removes this entry when the problem is solved */
  readonly source: string
  readonly code: string
  readonly message: string
  /** when the problem began (RFC 3339) */
  readonly since: string
}

export type UpdateProgress = UpdateRun & (UpdateWait | { readonly [Field in keyof UpdateWait]?: never })

interface UpdateRun {
  /** identifies this run of the updater; tasks that it creates have this id in `origin.updateId` */
  readonly id: string
  readonly specVersion: number
  /** ids of the update's tasks that have failed, without duplicates */
  readonly failedTaskIds: readonly string[]
  /** the keys of the failed tasks' slots, so that each slot counts only once towards the failure ratio */
  readonly failedSlots: readonly string[]
  /**
   * The first task that failed after its monitor period. One such failure may have nothing to do with the new version, so it does not count
   * yet. If a second one follows, both count as failures of the update.
   */
  readonly lateFailure?: { readonly taskId: string; readonly slot: string }
  readonly totalSlots: number
  /**
   * When the last slot was updated (RFC 3339). The update ends one monitor period later. Empty while the update has
   * slots left.
   */
  readonly lastSlotDoneAt: string
}

interface UpdateWait {
  /** Since when the update has been unable to stop the next old task (RFC 3339). */
  readonly waitsSince: string
  readonly waitsFor: 'node' | 'image' | 'new-task' | 'port' | 'replica' | 'listener'
  /** Only while `waitsFor` is `port`: the key of the slot whose new task has not opened its port. */
  readonly waitsForSlot?: string
  /** Only while `waitsFor` is `port`: when the time for opening the port ends (RFC 3339). A stored wait may lack it. */
  readonly waitsUntil?: string
  /**
   * Only while `waitsFor` is `port`: the time for opening the port is over, but the update waits on, because the task may be migrating
   * data. A rollback would start the old version on half-migrated data (manager/tasks/may-be-migrating.ts).
   */
  readonly isOverdue?: true
}

export interface ContainerStatus {
  readonly ContainerID?: string
  readonly PID?: number
  readonly ExitCode?: number
}

export interface PortStatus {
  readonly Ports?: readonly PortConfig[]
}

export interface NextImageReport {
  /** the service's `specVersion` whose image was fetched */
  readonly specVersion: number
  /** why the node lacks the image; '' if it has it */
  readonly error: string
}

/** A task's observed state, as the store has it. On the task's worker, it has further fields (`WorkerStatus` in worker-task.ts). */
export interface TaskStatus {
  readonly state: TaskState
  /** the time of this status (RFC 3339) */
  readonly timestamp: string
  readonly message: string
  readonly error: string
  readonly container: ContainerStatus | undefined
  /** host-mode ports with their actual numbers, as the engine reports them */
  readonly ports: readonly PortConfig[]
  /** TCP ports that the image exposes; only back ends of the HTTP proxy report them */
  readonly exposedPorts?: readonly number[]
  /** Details of the task's failure, from its worker. A stored failure may have only `error`. */
  readonly cause?: TaskCause
  /**
   * What the task waits for. For a pending task, this is a structured form of `error`. For a task on a node, it is what its worker waits
   * for, unless `impliedWait` can tell that from other fields. So read it with `startWait`. A stored status may have only
   * `error`.
   */
  readonly wait?: TaskWait
  /** Only in a status that 0.4.0 has stored: the leader has rejected the task because its node no longer satisfied its requirements. */
  readonly isMisplaced?: true
  /** The task runs but gets no traffic: its health check fails, and the service uses that check for readiness instead of restarts. */
  readonly isNotReady?: true
  /**
   * What the running container's health check says. `starting` is left out if the spec names the check, so that an ordinary start costs no
   * further write.
   */
  readonly health?: 'starting' | 'healthy' | 'unhealthy'
  /**
   * The task has passed its node's early health check, but not yet the engine's. It may get traffic (`Task.mayServeEarly`), but it stays
   * `starting`, because only the engine's check proves that it works.
   */
  readonly isUnconfirmed?: true
  /**
   * Set if the node checks the container early: how long it may take from the moment the program is ready until the engine's check says so.
   * Time limits grow by this much, or they would fail a task that only waits for its next check.
   */
  readonly checkWaitMs?: number
  /** When the container has started (RFC 3339). Only reported while a starting task fails its check. */
  readonly startedAt?: string
  /** the start period of the image's health check, if the spec sets none */
  readonly imageStartPeriodMs?: number
  /** the interval of the image's health check, if the spec sets none */
  readonly imageIntervalMs?: number
  /**
   * The TCP ports on which the program accepts connections from outside its container. They are reported from the state `running` on, or
   * earlier if the task waits only for its ports, and stay in the status when the task ends. undefined for jobs, and up to 0.3.0.
   */
  readonly listeningPorts?: readonly number[]
  /**
   * Those of `listeningPorts` on which the task answered within HOLD_MAX_MS after its container's start. They become the `heldPorts` of its
   * successor, so that clients wait only for a port that is likely to open in time. The list is empty only if the task had `heldPorts`
   * itself and opened no port in that time. Clients then do not wait for its successor.
   */
  readonly quickPorts?: readonly number[]
  /** Set if the task has a published or routed port, but listens only on a loopback address. */
  readonly isOnLoopback?: true
  /** the awaited or public ports on which the task was still not listening after LISTEN_MAX_MS */
  readonly missedPorts?: readonly number[]
  /**
   * The target of the mount that holds the data, if the node has found the container to be a database server. It stays when the task ends.
   */
  readonly databaseTarget?: string
  /** the data directory below that mount's source, unless it is the source itself */
  readonly databasePath?: string
  /** The node has project files that the replica has changed, in its volume for those. It stays when the task ends. */
  readonly hasWrittenFiles?: true
  /** for users: a change to those files that the node cannot keep, and why */
  readonly unkeptWrite?: string | undefined
  /** whether the node has the image of the task's successor; read it with `nextImageOn` */
  readonly nextImage?: NextImageReport
  /**
   * The worker copies the task's `unknownSince` to this field once it has looked at the container again. Until the two are equal, this
   * status may be from before the node fell silent, and the leader does not decide whether the task stays. It could otherwise remove the
   * successor in favour of a container that has ended meanwhile.
   */
  readonly seenAfter?: string
  /** Set once the worker has restarted the container without a leader. */
  readonly restarts?: OwnRestarts
  readonly restartPhase?: RestartPhase
  /**
   * The task has ended, and somebody has started its container again, as `docker restart` does. That container gets no clients, so a server
   * needs a new task although it has exited with 0 (manager/tasks/restart-policy.ts).
   */
  readonly isStartedAgain?: true
  /** The grace period, if the task has outlasted it and was killed. */
  readonly killedAfterMs?: number
}

/** The container's TCP ports that a spec publishes or routes. */
export interface PublicPorts {
  readonly ports: readonly number[]
  /** A route names no port. If the image exposes exactly one port, the route leads to it, and it counts as one of `ports`. */
  readonly orExposed?: true
  /**
   * The task starts beside its predecessor, so a program that listens nowhere may be waiting for a lock that the predecessor holds. The
   * worker then does not wait for the port. Otherwise the predecessor would never be stopped, and each would wait for the other.
   */
  readonly mayAwaitLock?: true
  /**
   * Only some replicas of the old version listened, as when one is active and the others stand by. So it suffices that any replica listens.
   * Otherwise the update would wait for a standby that never opens the port.
   */
  readonly mayStandBy?: true
}

export interface Attachment {
  readonly networkId: string
  /** addresses in CIDR notation, IPv4 before IPv6 */
  readonly addresses: readonly string[]
  readonly aliases: readonly string[]
  /** true: the node's engine chooses the addresses, so `addresses` stays empty (node-local-network.ts) */
  readonly isNodeLocal?: true
}

/**
 * One attempt to run a container, as the store has it. The leader adds further fields when it sends the task to its node (`AssignedTask` in
 * worker-task.ts).
 *
 * Managers write everything except `status`, which the worker reports. A reported status replaces the stored one only if its state comes
 * later in TASK_STATES, or if the states are equal and its time is later. So a report that arrives late or twice cannot undo a newer one.
 */
export interface Task extends Base {
  readonly kind: 'task'
  readonly spec: TaskSpec
  /** The service's `specVersion` when the task was created. A task with `hasKeptVersion` has that of its predecessor instead. */
  readonly specVersion: number
  /**
   * The task has the spec, labels and ports of its predecessor instead of the service's, because it was created while an update was paused
   * or waiting (manager/orchestrator/kept-version.ts). Otherwise each crash, reboot or drain would spread the version that has just failed.
   */
  readonly hasKeptVersion?: true
  /** The `specVersion` with which the replica's log began, if that is not the task's own. Read it with `logVersionOf`. */
  readonly logVersion?: number
  readonly serviceId: string
  /**
   * copies of the service's name and labels: workers do not receive services, and an orphaned task can outlive its
   * service
   */
  readonly serviceName: string
  readonly serviceLabels: Labels
  /** the slot's number: from 1 for replicated services, 0 for global ones */
  readonly slot: number
  readonly nodeId: string
  readonly desiredState: TaskState
  readonly status: TaskStatus
  /** Raft index of the last change of `status`. Other changes update `meta.version`. Docker's API shows the higher index. */
  readonly statusVersion: number
  readonly endpoint: Endpoint | undefined
  readonly attachments: readonly Attachment[]
  readonly genericResources: readonly GenericResource[]
  readonly jobIteration: number | undefined
  /** The orchestrator does not let the task start before this time (RFC 3339); empty: no delay. */
  readonly startAfter: string
  /**
   * How many previous tasks of the slot failed in a row, each within a minute after its start. The restart delay grows
   * with this number. A task that runs for a minute resets the number to 0. undefined means 0.
   */
  readonly failures?: number
  /**
   * Set if the task's Docker socket has the role that `serviceLabels` request. A task that was stored before roles existed lacks this
   * flag, and may have a socket with admin rights.
   */
  readonly hasRoleSocket?: true
  /** only on the task of a `pre_start` step or a one-off command: the replica whose volumes and template values the task uses */
  readonly standsFor?: StandsFor
  /**
   * Set on one-shot work, such as a migration, that may start a database server on the data of a service that waits for it. Two servers on
   * one directory would corrupt it, so the two never run at once (manager/tasks/server-steps.ts). `stops` names the services that stop for
   * the task, and is empty unless a release or a user has asked for the run. `isCut`: its service was killed after
   * the task had been told to start, so its work may be half done.
   */
  readonly serverStep?: { readonly stops: readonly string[]; readonly isCut?: true }
  /** only on the task of a one-off command */
  readonly oneOff?: OneOffTask
  /** The task on the same node in whose network namespace this task runs (manager/tasks/pods.ts). It never changes. */
  readonly joinedTaskId?: string
  /** why the task was created */
  readonly origin?: TaskOrigin
  /**
   * The TCP ports on which all serving replicas listen. A task without a health check counts as running only when it listens on them too,
   * or it would get clients before its program accepts them. The ports are a guess, so the leader removes one when the replicas no longer
   * offer it (manager/orchestrator/awaited-ports.ts).
   */
  readonly awaitedPorts?: readonly number[]
  /**
   * `awaitedPorts` is empty only because the other replicas had lost their nodes, so that none could show which ports to expect. The task
   * may therefore be `running` before its program listens. Until it listens, the leader must not conclude from it that the program has no
   * ports, or the next tasks would wait for none either.
   */
  readonly hasNoModel?: true
  /**
   * From `turnAt` on, if no other task serves, new connections to these TCP ports wait for this task instead of being refused
   * (manager/dispatcher/planned-gaps.ts). They come from the `quickPorts` of an earlier task.
   */
  readonly heldPorts?: readonly number[]
  /** Set if the task replaces a version that listened on a published or routed port. Its update waits until it listens on one too. */
  readonly publicPorts?: PublicPorts
  /**
   * Set if the task's predecessor listened on a TCP port. An update then counts the task as started (`settledAt`) only when it listens too,
   * or after LISTEN_MAX_MS. Otherwise the update could stop the next replica while this one does not answer yet.
   */
  readonly followsListener?: true
  /** Replaces the label `io.swarmctl.first-start` that the task was created with. From feature level 18 on, like the next field. */
  readonly givenFirstStartMs?: number
  /**
   * The ports of its predecessor, if a failure rolls the update back and the task cannot be migrating data. Its first start is over when
   * its health check has used up its retries while it listens on all of them. A worker of 0.9.0 ignores this.
   */
  readonly failsOnPorts?: readonly number[]
  /**
   * The task may get traffic while it is still `starting`, because it has passed its early health check while no other replica served. This
   * is stored, so that the task keeps its clients when another replica comes up. Read it with `hasEarlyTraffic`.
   */
  readonly mayServeEarly?: true
  /**
   * For tasks of an update: when the leader saw that the task had started or ended (RFC 3339). The update's delay and monitor period
   * begin at this time.
   */
  readonly settledAt?: string
  /** The store's index at the task's creation, which orders tasks even if a clock was wrong. A task that 0.3.0 or earlier has stored has none. */
  readonly createdIndex?: number
  /** The task was created while the old task of its slot still ran, and starts only after that one has ended. */
  readonly followsPredecessor?: true
  /**
   * The tasks beside which the slot had already run when this task was created. This task does not wait for their end. Say an old task
   * needs an hour to stop, and its start-first successor crashes: without this field, the slot would stay down for the rest of that hour
   * (manager/orchestrator/tasks-beside.ts).
   */
  readonly besideTaskIds?: readonly string[]
  /**
   * Set if the slot has got a turn for this task: the permission to stop its old task. A service has only as many turns as its update
   * parallelism (manager/orchestrator/budget.ts). The turn is stored, or a new leader could stop further replicas while this one still
   * starts. A task that 0.5.0 or earlier has stored has none (manager/orchestrator/slot-record.ts).
   */
  readonly turn?: Turn
  /** When the old task was told to stop for this one (RFC 3339). This task's start-up timeouts count from then. */
  readonly turnAt?: string
  /**
   * When this task was first told to stop (RFC 3339), if it may have been running. Its time to stop counts from then, so a second order
   * does not extend it. A stored task may lack it.
   */
  readonly stopAt?: string
  /** The slot had this task when its service was stopped, and returns with the service (manager/tasks/stopped-service.ts). */
  readonly isStoppedWithService?: true
  /** Replaces the spec's grace period. With 0, the task is killed without a drain or a hook. */
  readonly stopGraceMs?: number
  /** Why the task should leave, unless it is only outdated. */
  readonly leaving?: Leaving
  /**
   * When the leader gave the task up only because its node was silent (RFC 3339). The stored desired state is `shutdown`, but the
   * assignment does not say so. The worker thus keeps the container when the node returns, and the leader can then choose between this task
   * and its successor (manager/orchestrator/unknown-tasks.ts).
   */
  readonly unknownSince?: string
  /** The task was rejected and immediately retried on another node, so it does not count as a failure. */
  readonly isRetriedElsewhere?: true
  /** the cluster's default log driver when the task was created; undefined if the spec names a log driver */
  readonly logDriver?: Driver
  /** How the scheduler chose the task's node; undefined if there was no choice, as for tasks of global services. */
  readonly placement?: TaskPlacement
  /**
   * The task reuses the resources that the other tasks of its slot have reserved on the node, so it must not start before these tasks have
   * ended.
   */
  readonly sharesRoom?: true
  /** The nodes that had rejected the spec when the task was created (placement/rejections.ts). */
  readonly rejections?: {
    /** the ids of at most 32 nodes; the one that rejected most recently is last */
    readonly nodeIds: readonly string[]
    /** how many of the slot's tasks in a row were rejected by a node that was already in `nodeIds` */
    readonly repeats: number
    /** Raft index at which a node last accepted the spec after rejecting it, or 0. Rejections before this index no longer count. */
    readonly since: number
  }
  /** a copy of `Service.httpRole` from the time when the task was created */
  readonly httpRole?: HttpRole
  /** a copy of `Service.plainVolumes` */
  readonly plainVolumes?: readonly string[]
  /** The worker rejects the task if one of these volumes is missing, because the engine would silently create an empty volume. */
  readonly requiredVolumes?: readonly RequiredVolume[]
  /** The host name that the task has from its replica (manager/tasks/kept-hostname.ts). It never changes. */
  readonly keptHostname?: string
  /** names of the volumes that no other task may write to while this one runs */
  readonly soleWriterOf?: readonly string[]
  /** a notice for users, set if the task starts with data that is not the newest data of its slot */
  readonly volumeNotice?: string
  /**
   * The worker stops the task when no leader has answered it for this long, because managers then start a successor on a copy of its
   * volume. Otherwise both would write, each to its own copy. undefined: the task continues without a leader.
   */
  readonly stopAloneAfterMs?: number
}

/**
 * How the scheduler chose a task's node. This is stored for `swarmctl why`, because the nodes may have changed by the
 * time the user asks.
 */
export interface TaskPlacement {
  /** when the node was chosen (RFC 3339) */
  readonly at: string
  /** `nodes`: number of nodes that the scheduler considered; `fit`: number of those that could run the task */
  readonly nodes: number
  readonly fit: number
  /** why the other nodes could not run the task, in Swarm's words; at most 100 characters */
  readonly refused?: string
  /** how many tasks of the service were on the chosen node already */
  readonly there: number
}

/**
 * How long a slot uses up one of its service's turns (`Task.turn`).
 * - `until-up`: until the new task is up, even if it finds no node. Otherwise an update would stop one running replica after another for
 *   tasks that cannot be placed.
 * - `while-placed`: only while the new task starts on a node. As long as it finds none, other slots may go on. This is for a replica that
 *   had to go anyway, or was down already.
 */
export type Turn = 'until-up' | 'while-placed'

/** Why a task should leave, apart from an update. `detail` says it in words. */
export type MoveReason = { readonly detail: string } & (
  | {
      /**
       * - `drain`: its node is drained.
       * - `label`: its node no longer meets its constraints.
       * - `room`: its node no longer has the resources that the task has reserved.
       * - `joiner`: a service that shares its network namespace cannot run on its node.
       * - `release`: it has ended and would not be restarted, but a release starts its slot again.
       * - `step`: a step may start a database server on its data (`Task.serverStep`).
       */
      readonly kind: 'drain' | 'label' | 'room' | 'joiner' | 'release' | 'step'
    }
  | {
      readonly kind: 'volume'
      /** the move or restore that waits for the task's end; undefined if the data is elsewhere already */
      readonly moveId?: string
      /**
       * The task stops without waiting for a turn, and so do the other tasks of its move. The data moves only when all of them have ended,
       * so a replica that is already down for the move would otherwise hold the turn that the others wait for.
       */
      readonly isUrgent?: true
    }
  | { readonly kind: 'rebalance'; readonly rebalanceId: string; readonly toNodeId: string }
)

export type Leaving = MoveReason & {
  /** RFC 3339 */
  readonly since: string
  /** What keeps the task from stopping; undefined until the orchestrator has looked at it. */
  readonly waitsFor?: 'successor' | 'node' | 'turn'
}

/** Why managers created a task. The restart policy's limit of attempts counts only tasks with the kind `restart`. */
export interface TaskOrigin {
  readonly kind: 'replica' | 'node' | 'job' | 'restart' | 'update' | 'move' | 'volume'
  /** id of the task that this task replaces */
  readonly predecessorId?: string
  /**
   * id of the update to which this task belongs (`UpdateProgress.id`). During an update, restarts create such
   * tasks too.
   */
  readonly updateId?: string
  /** id of the rebalancing that created this task; the task replaces one on another node */
  readonly rebalanceId?: string
  /**
   * The predecessor had to go without a fault of its own, for example because its node is down, drained or removed. Except in a job, this
   * task is then no attempt of the restart policy, or reboots and drains would use up a service's attempts.
   */
  readonly isAfterLostNode?: true
  /**
   * The task may be one-shot work, and the slot's previous version had ended by itself or was failing. An exit with 0 then does not fail
   * the update. This is stored here, because a short task history deletes the predecessor as soon as it has a successor.
   */
  readonly followsEndedVersion?: true
  /** The predecessor is a database server that has stopped for a step (`Task.serverStep`). This task brings the server back. */
  readonly followsStep?: true
  /** why the task was created, as a text for users of at most 200 characters */
  readonly detail?: string
}

export interface Network extends Base {
  readonly kind: 'network'
  readonly spec: NetworkSpec
  /** the allocated VXLAN id and subnets; undefined before the allocation. A node-local network has the id 0 and no subnets. */
  readonly allocated:
    | {
        readonly vni: number
        readonly subnets: readonly AllocatedSubnet[]
      }
    | undefined
}

export interface AllocatedSubnet {
  /** CIDR of either family, with host bits zero */
  readonly subnet: string
  readonly gateway: string
  /** CIDR from which addresses are allocated; empty: the whole subnet */
  readonly ipRange: string
  /** addresses that the allocator never gives out; the keys are the names that the user gave them */
  readonly auxiliary?: Labels
}

export interface Secret extends Base {
  readonly kind: 'secret'
  readonly spec: SecretSpec
}

export interface Config extends Base {
  readonly kind: 'config'
  readonly spec: ConfigSpec
}

/**
 * A private key for HTTPS with its certificate. The id is `host:NAME` for a host, `root` for the authority that signs
 * without ACME, or `account` for the ACME account, which has only a key. All times are wall times.
 */
export interface Certificate extends Base {
  readonly kind: 'certificate'
  readonly keyPem: string
  /** the certificate, followed by its intermediates */
  readonly certPem: string
  /** URL of the ACME directory that issued the certificate; empty if the cluster signed it */
  readonly issuer: string
  readonly expiresMs: number
  readonly renewMs: number
  /** the unfinished ACME order, which the next leader continues */
  readonly order?: { readonly directory: string; readonly url: string; readonly keyPem: string } | undefined
  /** why the last order failed */
  readonly failure?: OrderFailure | undefined
}

export interface OrderFailure {
  readonly message: string
  /** how many orders have failed in a row */
  readonly count: number
  readonly retryMs: number
  /** wall time of the failure; a stored failure may lack it */
  readonly atMs?: number
  /** digest of the cluster's ACME settings at the time; if the settings change, the retry delay ends */
  readonly settings: string
}

export interface Volume extends Base, VolumeRecord {
  readonly kind: 'volume'
}

export interface User extends Base, UserRecord {
  readonly kind: 'user'
}

/** A stack is defined by the labels of its objects. This record exists only if the stack has further data, such as RBAC exceptions. */
export interface Stack extends Base, StackRecord {
  readonly kind: 'stack'
}

export interface Audit extends Base, StoredRecord {
  readonly kind: 'audit'
}

export interface Release extends Base, ReleaseRecord {
  readonly kind: 'release'
}

export interface Revision extends Base, RevisionRecord {
  readonly kind: 'revision'
}

export interface Channel extends Base, ChannelRecord {
  readonly kind: 'channel'
}

export interface Repository extends Base, RepositoryRecord {
  readonly kind: 'repository'
}

/** Each kind has a row in `kinds/kinds.ts`. */
export interface ObjectsByKind {
  readonly cluster: Cluster
  readonly node: Node
  readonly service: Service
  readonly task: Task
  readonly network: Network
  readonly secret: Secret
  readonly config: Config
  readonly certificate: Certificate
  readonly volume: Volume
  readonly user: User
  readonly stack: Stack
  readonly audit: Audit
  readonly release: Release
  readonly revision: Revision
  readonly channel: Channel
  readonly repository: Repository
}

export type ObjectKind = keyof ObjectsByKind
export type StoreObject = ObjectsByKind[ObjectKind]

/** The name of the task and of its container: `service.slot.taskid`, or `service.nodeid.taskid` for global services. */
export function taskName(task: Pick<Task, 'id' | 'serviceName' | 'slot' | 'nodeId'>): string {
  return `${task.serviceName}.${task.slot > 0 ? task.slot : task.nodeId}.${task.id}`
}
