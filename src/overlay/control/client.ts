// Interface through which swarmd controls its node's data plane, which runs in another process (swarmd-net). The
// class NetClient implements it.

import type { WitnessCommand } from '../../api/messages/witness.ts'
import type { DataPlaneProblem, DataPlaneReport } from '../../api/networks/data-plane.ts'
import type { ProbeAnswer, ProbeRequest } from '../../api/networks/network-check.ts'
import type { TlsCredentials } from '../../lib/net/tls.ts'
import type { EngineLocation } from '../driver/engine-api.ts'
import type { DesiredChange } from '../records/desired-state.ts'
import type { KernelCounters } from '../report/statistics.ts'

/** Statistics of the data plane. The counters can restart at 0, for example when swarmd-net restarts. */
export interface DataPlaneStatistics {
  /** Number of differences between the kernel and the desired state that swarmd-net has repaired since it started. */
  readonly repairs: number
  /** The counters of the data plane's nftables rules; `undefined` if the caller did not ask for them. */
  readonly kernel: KernelCounters | undefined
  readonly problems: readonly DataPlaneProblem[]
}

export interface WitnessCall {
  readonly order: WitnessCommand
  /** The node's certificate and key. swarmd-net keeps them in memory only. */
  readonly credentials: TlsCredentials
  readonly engine: EngineLocation
  readonly hasLiveRestore: boolean
}

/** What swarmd must know about the data plane when it creates containers and networks on the engine. */
export interface DataPlaneFacts {
  /** Name of the engine's network driver and IPAM driver: `swarmctl`, or `swarmctlN` for further nodes on one machine. */
  readonly driver: string
  /**
   * Address of the name server for containers. Containers that are only on internal networks use their
   * network's gateway address instead.
   */
  readonly dnsAddress: string
  /**
   * Subnet of the node's egress network, in CIDR notation. Containers without published ports reach the
   * outside through this network.
   */
  readonly egressSubnet: string
  readonly egressGateway: string
  /**
   * True if the egress network still has its old subnet, although the cluster's setting for this subnet has changed. The network gets the
   * new subnet when it is removed from the engine and created again.
   */
  readonly isEgressFormer?: boolean
}

export interface DrainOptions {
  readonly taskId: string
  /** A task counts as idle after this time without a packet. */
  readonly quietMs: number
  readonly maxMs: number
  /** A client that has taken none of its data for this long no longer counts. undefined: it counts until `maxMs`. */
  readonly pauseMaxMs?: number
}

export interface DataPlane {
  /**
   * Sends a change to the data plane, and resolves when the kernel has been updated. Starts swarmd-net if
   * necessary, and retries after errors. Overlapping calls take effect in the order of the calls. The first
   * change after a start of swarmd must contain the complete state.
   * @throws {CodedError} DATA_PLANE_UNAVAILABLE: this machine can't have a data plane; DATA_PLANE_CLOSED after `close`
   */
  apply(change: DesiredChange): Promise<void>

  /**
   * The complete state that the data plane has got last, also from an earlier swarmd or before a boot. Starts swarmd-net if necessary.
   * @throws {CodedError} DATA_PLANE_UNAVAILABLE, DATA_PLANE_DOWN
   */
  records(): Promise<DesiredChange>

  /**
   * Waits while the data plane is still starting.
   * @throws {CodedError} DATA_PLANE_UNAVAILABLE with the reason
   */
  facts(): Promise<DataPlaneFacts>

  /**
   * Waits until the data plane has the records of these networks, so that containers can join them.
   * @throws {CodedError} NETWORK_UNKNOWN after some seconds; DATA_PLANE_FAILED with the kernel's reason; DATA_PLANE_DOWN
   */
  received(networkIds: readonly string[], signal: AbortSignal): Promise<void>

  /** The node's current report. If the data plane does not work, `problems` in the report says why. */
  report(): Promise<DataPlaneReport>

  /** Calls `listener` with the current report and after each change, until the signal aborts. Never throws. */
  watch(listener: (report: DataPlaneReport) => void, signal: AbortSignal): Promise<void>

  /**
   * Waits until a task's connections are idle: the task has no connections, or it has answered all requests, its clients have
   * acknowledged all data, and no packet has come for `quietMs`. The wait ends after `maxMs` at the latest, but that limit is raised to
   * 10 s while the task has a request that it has not begun to answer. Never throws.
   */
  drained(options: DrainOptions, signal: AbortSignal): Promise<void>

  /**
   * Tests the connections to other nodes; this takes some seconds.
   * @throws {CodedError} DATA_PLANE_UNAVAILABLE, DATA_PLANE_DOWN
   */
  probe(request: ProbeRequest, signal: AbortSignal): Promise<ProbeAnswer>

  /**
   * Replaces the WireGuard keys of all nodes: this node creates a new key, then every other node does the same.
   * @throws {CodedError} DATA_PLANE_UNAVAILABLE, DATA_PLANE_DOWN, ENCRYPTION_UNAVAILABLE, ROTATION_UNDER_WAY
   */
  rotateKeys(): Promise<void>
}

/**
 * Controls the witness: the part of swarmd-net that watches the node's containers and reports to the leader while swarmd is stopped
 * (api/messages/witness.ts). No method throws, and no method starts swarmd-net.
 */
export interface WitnessControl {
  /** @returns whether the witness has reached a leader */
  beginWitness(call: WitnessCall): Promise<boolean>
  dismissWitness(): Promise<void>
  /** Ids of the tasks that the witness saw exit on their own while swarmd was stopped. */
  endedTasks(): Promise<readonly string[]>
}

/** The report of a node without a working data plane. */
export function reportOf(problem: DataPlaneProblem): DataPlaneReport {
  return { port: 0, mtu: 0, encryptionKeys: [], encryptionProblem: problem.message, routes: [], problems: [problem] }
}
