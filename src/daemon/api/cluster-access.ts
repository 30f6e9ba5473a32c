// All that the API server needs from the rest of the daemon. Each group of routes names only the parts that it uses.
//
// Errors are CodedErrors, whose codes src/api/responses/error-status.ts maps to HTTP statuses. Users see the message, so it is Docker's text if
// Docker has one.

import type { ClientRequest, RequestOptions } from 'node:http'
import type { Duplex } from 'node:stream'
import type { AccessQuery } from '../../api/http/access-log.ts'
import type { LogOptions } from '../../api/logs/log-options.ts'
import type { AttachmentRequest, KeptLogsRequest } from '../../api/messages/dispatcher.ts'
import type { NodeEncryptionJson } from '../../api/networks/cluster-encryption.ts'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import type { ProbeAnswer, ProbeRequest } from '../../api/networks/network-check.ts'
import type { DiskPressure } from '../../api/nodes/disk-pressure.ts'
import type { Task } from '../../api/objects.ts'
import type { NodeStatusJson } from '../../api/observe/own-restarts.ts'
import type { UsageQuery } from '../../api/observe/usage-report.ts'
import type { BlockerJson } from '../../api/volumes/retirement.ts'
import type { ExternalSigner } from '../../manager/ca/external-ca.ts'
import type { VolumeLoops } from '../../manager/control/volumes/volume-maintenance.ts'
import type { StoreView } from '../../manager/store/types.ts'
import type { DesiredState } from '../../overlay/records/desired-state.ts'
import type { StoredSnapshot } from '../../raft/raft-storage.ts'
import type { NodeBackups } from '../../worker/backups/node-backups.ts'
import type { ContainerNetworks, NetworkNeeds } from '../../worker/docker/task-networks.ts'
import type { Attached } from '../../worker/network/attachments.ts'
import type { OwnData } from '../../worker/tasks/own-data.ts'
import type { EngineVolumes } from '../../worker/volumes/engine-volumes.ts'
import type { InitRequest, JoinRequest, RestoreRequest } from '../membership-requests.ts'
import type { ClusterState } from './node-state.ts'

export interface ClusterAccess
  extends StateAccess,
    MembershipAccess,
    RetirementAccess,
    NetworkAccess,
    StreamAccess,
    VolumeAccess,
    ResticAccess,
    WorkerAccess,
    DiskAccess {}

export interface WorkerAccess {
  /** What this node's worker knows about its leader and its tasks. @throws {CodedError} NOT_IN_SWARM */
  nodeStatus(): NodeStatusJson
}

export interface StateAccess {
  state(): ClusterState
  /**
   * Resolves when this manager's `view` shows every write that any manager acknowledged before this call.
   * @throws {CodedError} NO_LEADER
   */
  readIndex(): Promise<void>
  /**
   * Opens a request to the leader's control port over mutual TLS. Host, port, certificates and the check of the server's identity are
   * filled in; the caller sets method, headers and a path that begins with FORWARD_PREFIX.
   */
  requestLeader(leader: ManagerAddress, options: RequestOptions): ClientRequest
}

/** Path prefix of forwarded requests on the control port. Pass such requests to `ApiServer.handleForwarded`. */
export const FORWARD_PREFIX = '/forwarded'

/** How this machine creates or joins a cluster, and the tokens and keys that a cluster needs for that. */
export interface MembershipAccess {
  /**
   * Creates a cluster. The caller has checked the spec, and that this node is in no cluster unless forceNewCluster is set.
   * @returns this node's id
   */
  init(request: InitRequest): Promise<string>
  /**
   * Restores the cluster in a backup, with this machine as its only manager. The machine must be in no cluster.
   * @returns this node's id
   */
  restore(request: RestoreRequest): Promise<string>
  join(request: JoinRequest): Promise<void>
  /**
   * Connects this node to a manager of its cluster at a new address. Resolves when the manager has accepted the node.
   * @throws {CodedError} with the reason if the manager does not accept the node; the node then continues with the old addresses
   */
  rejoin(address: string): Promise<void>
  /** @throws {CodedError} INVALID_UNLOCK_KEY, INVALID_PARAMETER (empty key), NOT_LOCKED */
  unlock(key: string): Promise<void>
  /** Creates a join token with a new secret, `SWMTKN-1-<digest>-<secret>`. The caller writes it to the store. */
  newJoinToken(rootDigest: string): string
  /** Sends requests to external CAs with this manager's certificate. */
  externalSigner(): ExternalSigner
}

/** How this machine leaves its cluster, and which volumes prevent it from leaving. */
export interface RetirementAccess {
  leave(force: boolean): Promise<void>
  /**
   * Asks the managers for this node's blockers: its volumes that services still need.
   * @throws {CodedError} NO_MANAGER (retryable), NOT_IN_SWARM
   */
  ownBlockers(): Promise<readonly BlockerJson[]>
  /** Like `ownBlockers`, but asks the leader, which also reports the progress of volume moves. */
  ownProgress(): Promise<readonly BlockerJson[]>
  /**
   * The volumes and bind mounts on this node that services may still need, as estimated from the node's own tasks without a manager.
   * @throws {CodedError} NOT_IN_SWARM
   */
  ownData(): Promise<readonly OwnData[]>
}

/** Attaches plain containers (`docker run --network`, not tasks of services) to the cluster's networks. */
export interface AttachmentAccess {
  /**
   * Attaches a container to an attachable network. The container need not exist yet: the attachment is kept until `settled` or `detach` is
   * called with the attachment's id.
   * @throws {CodedError} NO_MANAGER; NO_SUCH_OBJECT, PERMISSION_DENIED, INVALID_PARAMETER, NO_ADDRESS with Docker's texts
   */
  attach(request: AttachmentRequest): Promise<Attached>
  /** Call this when the container has been created. From then on, the attachment is released when the container is removed. */
  settled(attachmentId: string): void
  /** Releases the attachment. Never throws. */
  detach(attachmentId: string): Promise<void>
  /** Resolves when the attachments of all removed containers are released. Never throws. */
  tidy(): Promise<void>
  /**
   * Creates the networks on this node's engine that a container needs. They are removed when no container uses them any
   * more, but never before `release` is called with the same `holder`.
   * @throws {CodedError} TASK_FAILED with the reason
   */
  lease(holder: string, needs: NetworkNeeds): Promise<ContainerNetworks>
  release(holder: string): void
  /** Recreates those networks of a stopped container that the engine has pruned. Never throws. */
  prepareStart(containerId: string): Promise<void>
}

export interface NetworkAccess {
  /** Attaches plain containers to the cluster's networks; undefined if this machine is in no cluster. */
  attachments(): AttachmentAccess | undefined
  /** The leader's records about nodes, networks and services, which this node's data plane applies; undefined outside a cluster. */
  records(): DesiredState | undefined
  /** On the leader: asks a node to test its connections to the other nodes. Rejects with the node's error, or when `signal` aborts. */
  probe(nodeId: string, request: ProbeRequest, signal: AbortSignal): Promise<ProbeAnswer>
  /**
   * Replaces the keys of encrypted networks on all nodes: this node creates a new key, then every other node does the
   * same.
   * @throws {CodedError} DATA_PLANE_UNAVAILABLE, DATA_PLANE_DOWN, ENCRYPTION_UNAVAILABLE, ROTATION_UNDER_WAY
   */
  rotateNetworkKeys(): Promise<void>
  nodeEncryption(): Promise<NodeEncryptionJson>
}

/** Streams from other nodes: logs, usage, and tunnels to their APIs. */
export interface StreamAccess {
  /**
   * On the leader: the logs of one task, as the engine's multiplexed frames, until `signal` aborts. Each frame's payload begins with the
   * engine's RFC 3339 timestamp and a space; the API server removes the timestamp if the client did not ask for it.
   */
  taskLogs(task: Task, options: LogOptions, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** On the leader: asks a node to send or delete the task logs that it keeps, and returns its answer. Throws like `taskLogs`. */
  keptLogs(nodeId: string, request: KeptLogsRequest, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** On the leader: the requests that a proxy's task has served. Throws like `taskLogs`. */
  accessLog(task: Task, query: AccessQuery, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** On the leader: a node's UsageReport, encoded. Throws like `taskLogs`. */
  usage(nodeId: string, query: UsageQuery, signal: AbortSignal): AsyncIterable<Uint8Array>
  /**
   * On a manager: connects to the Docker API of swarmd on any node, including this one.
   * @throws {CodedError} NODE_UNREACHABLE, NO_LEADER, STREAM_TIMEOUT, NOT_MANAGER
   */
  dialNode(nodeId: string): Promise<Duplex>
  /**
   * On the leader: tells a node to open a tunnel to `manager`, which waits for the tunnel.
   * @throws {CodedError} NODE_UNREACHABLE
   */
  requestTunnel(nodeId: string, streamId: string, manager: ManagerAddress): void
}

/** The leader's volume controllers, and this node's own volumes. */
export interface VolumeAccess {
  /** @throws {CodedError} NOT_LEADER */
  volumeLoops(): VolumeLoops
  /** @throws {CodedError} NOT_IN_SWARM */
  nodeVolumes(): EngineVolumes['archives']
  /** undefined on a machine that is in no cluster */
  pauseGate?(): EngineVolumes['pauseGate'] | undefined
  /** undefined on a machine that is in no cluster */
  removedVolumes?(): EngineVolumes['removed'] | undefined
}

/** restic on this machine, also while it is in no cluster. */
export interface ResticAccess {
  restic(): Pick<NodeBackups, 'open' | 'probe' | 'list' | 'fetchFile'>
}

/** This machine's disks: how full they are, and the snapshots of the cluster's state on them. */
export interface DiskAccess {
  /** The file systems of this machine that are nearly full. */
  diskPressure(): readonly DiskPressure[]
  /** The snapshots of the cluster's state on this manager's disk, newest first. */
  snapshots(): readonly StoredSnapshot[]
  /** The cluster's state in the snapshot with this index. @throws {CodedError} RAFT_SNAPSHOT_UNKNOWN, NOT_MANAGER */
  snapshotState(index: number): Promise<StoreView>
}
