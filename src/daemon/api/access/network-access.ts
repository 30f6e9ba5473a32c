// Access to the cluster's networks on this node, and to the connectivity check between nodes.

import type { AttachmentRequest } from '../../../api/dispatcher.ts'
import type { ProbeAnswer, ProbeRequest } from '../../../api/network-check.ts'
import type { DesiredState } from '../../../overlay/records/desired-state.ts'
import type { ContainerNetworks, NetworkNeeds } from '../../../worker/docker/task-networks.ts'
import type { Attached } from '../../../worker/network/attachments.ts'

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
  hold(holder: string, needs: NetworkNeeds): Promise<ContainerNetworks>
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
}
