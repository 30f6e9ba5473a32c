// The desired state of this node's data plane: records that swarmd sends to swarmd-net, first all of them, then increments. swarmd-net
// keeps them on disk (StateFile), so that it can start without swarmd.

import type { EncryptionStage } from '../../api/networks/cluster-encryption.ts'
import {
  type DataPlaneKey,
  type DataPlaneRecord,
  dataPlaneKey,
  type OverlayEndpoint,
  type OverlayNetwork,
  type OverlayService,
  type Peer,
} from '../../api/networks/data-plane.ts'
import type { NodeRanges } from '../../api/networks/node-ranges.ts'

/** This node's own data; undefined in DesiredState while the node is in no cluster. */
export interface Self {
  readonly nodeId: string
  readonly number: number
  /** Address at which other nodes' tunnels reach this node. */
  readonly address: string
  /** The cluster's default UDP port for unencrypted VXLANs. */
  readonly dataPathPort: number
  /** The address ranges that the data plane uses for itself. If absent, DEFAULT_NODE_RANGES applies. */
  readonly ranges?: NodeRanges
  /** true: the node resumes its tasks after a boot without a leader, so the saved state must survive a power loss. */
  readonly resumes?: true
}

export interface DesiredChange {
  readonly self: Self | undefined
  /** The number of this change. It rises with each change that swarmd sends, and swarmd-net acknowledges a change by this number. */
  readonly revision: number
  /** If true, `set` is the whole state, so all other records are removed. */
  readonly complete: boolean
  readonly set: readonly DataPlaneRecord[]
  readonly removed: readonly DataPlaneKey[]
}

export interface DesiredState {
  readonly self: Self | undefined
  readonly revision: number
  /** The nodes that this node knows, including itself, by node id. */
  readonly peers: ReadonlyMap<string, Peer>
  /** The overlay networks, by id. */
  readonly networks: ReadonlyMap<string, OverlayNetwork>
  /** The end points of tasks, by `taskId/networkId`. */
  readonly endpoints: ReadonlyMap<string, OverlayEndpoint>
  /** One record for each service on each of its networks, by `serviceId/networkId`. */
  readonly services: ReadonlyMap<string, OverlayService>
  /** The ids of this node's last tasks that were not closed when their records went. Their containers may still be stopping. */
  readonly leftOpen?: ReadonlySet<string> | undefined
}

export interface HostModePort {
  readonly protocol: 'tcp' | 'udp' | 'sctp'
  readonly published: number
  readonly target: number
  /**
   * Addresses, subnets and interfaces on which the port is open, see api/networks/publish-addresses.ts; absent: all addresses.
   */
  readonly addresses?: readonly string[]
}

/** A container's attachment to a network on this node. It exists from the engine's Join call until its Leave call. */
export interface LocalAttachment {
  /** The engine's ids of the end point and of its network, with 64 hexadecimal digits each. */
  readonly endpointId: string
  readonly engineNetworkId: string
  /** Id of the cluster's network, or EGRESS_NETWORK_ID. */
  readonly networkId: string
  readonly mac: string
  readonly addresses: readonly string[]
  /** Path of the container's network namespace, from the engine's Join call; the same for all its attachments. */
  readonly sandbox?: string
  /** The container's host-mode ports. Only its attachment to the gateway network has them. */
  readonly ports?: readonly HostModePort[]
  /** Name servers for names outside the cluster (the driver option ENDPOINT_DNS_KEY); absent: the name servers of the host. */
  readonly nameServers?: readonly string[]
  /** Set for a task that is also on networks which the engine manages itself. `gateway` means that one of them has the default route. */
  readonly others?: OtherNetworks
  /** The id of the container's task, if its stack was a copy when the container was created (copy-closure.ts). */
  readonly copyTaskId?: string
}

export type OtherNetworks = 'gateway' | 'internal'

/** Id of the egress network. Each node has its own, for containers that need access to the outside but publish no ports. */
export const EGRESS_NETWORK_ID = 'egress'

const MAX_LEFT_OPEN = 1_000

export const EMPTY_STATE: DesiredState = {
  self: undefined,
  revision: 0,
  peers: new Map(),
  networks: new Map(),
  endpoints: new Map(),
  services: new Map(),
}

/** The cluster's stage of encryption, from this node's own record. */
export function encryptionStage({ self, peers }: Pick<DesiredState, 'self' | 'peers'>): EncryptionStage {
  return peers.get(self?.nodeId ?? '')?.encryption ?? 'off'
}

/** The stage of encryption if the records of all peers have it; undefined while a change has reached only some of them. */
export function settledStage(state: Pick<DesiredState, 'self' | 'peers'>): EncryptionStage | undefined {
  const stage = encryptionStage(state)
  return [...state.peers.values()].every(({ encryption = 'off' }) => encryption === stage) ? stage : undefined
}

/** Stores the desired state. It changes its maps in place, so that the cost of a change does not depend on the size of the state. */
export class DesiredStore {
  #self: Self | undefined
  #revision = 0
  readonly #peers = new Map<string, Peer>()
  readonly #networks = new Map<string, OverlayNetwork>()
  readonly #endpoints = new Map<string, OverlayEndpoint>()
  readonly #services = new Map<string, OverlayService>()
  readonly #leftOpen = new Set<string>()

  /** The current state. It is a live view, not a copy: `apply` changes its maps. */
  get state(): DesiredState {
    return {
      self: this.#self,
      revision: this.#revision,
      peers: this.#peers,
      networks: this.#networks,
      endpoints: this.#endpoints,
      services: this.#services,
      leftOpen: this.#leftOpen,
    }
  }

  /** Returns the keys of all records that were set or removed. */
  apply(change: DesiredChange): readonly DataPlaneKey[] {
    this.#self = change.self
    this.#revision = change.revision
    const named = change.set.map(dataPlaneKey)
    const removed = change.complete ? this.#keysExcept(named) : change.removed
    for (const { kind, id } of removed) {
      if (kind === 'end-point') this.#noteLeaving(this.#endpoints.get(id))
      this.#mapOf(kind).delete(id)
    }
    for (const [at, record] of change.set.entries()) this.#put(named[at]!.id, record)
    return [...removed, ...named]
  }

  /** The change that gives an empty store this state. */
  whole(): DesiredChange {
    return { self: this.#self, revision: this.#revision, complete: true, set: this.records(), removed: [] }
  }

  records(): readonly DataPlaneRecord[] {
    return [
      ...[...this.#peers.values()].map((peer) => ({ kind: 'peer', peer }) as const),
      ...[...this.#networks.values()].map((network) => ({ kind: 'overlay-network', network }) as const),
      ...[...this.#endpoints.values()].map((endpoint) => ({ kind: 'end-point', endpoint }) as const),
      ...[...this.#services.values()].map((service) => ({ kind: 'overlay-service', service }) as const),
    ]
  }

  #noteLeaving(endpoint: OverlayEndpoint | undefined): void {
    if (!endpoint || endpoint.nodeNumber !== this.#self?.number) return
    this.#leftOpen.delete(endpoint.taskId)
    if (!endpoint.closed) this.#leftOpen.add(endpoint.taskId)
    const [oldest] = this.#leftOpen
    if (this.#leftOpen.size > MAX_LEFT_OPEN) this.#leftOpen.delete(oldest!)
  }

  #keysExcept(keys: readonly DataPlaneKey[]): readonly DataPlaneKey[] {
    const kept = new Set(keys.map(({ kind, id }) => `${kind}/${id}`))
    return this.records()
      .map(dataPlaneKey)
      .filter(({ kind, id }) => !kept.has(`${kind}/${id}`))
  }

  #put(id: string, record: DataPlaneRecord): void {
    switch (record.kind) {
      case 'peer':
        this.#peers.set(id, record.peer)
        break
      case 'overlay-network':
        this.#networks.set(id, record.network)
        break
      case 'end-point':
        this.#endpoints.set(id, record.endpoint)
        break
      case 'overlay-service':
        this.#services.set(id, record.service)
        break
    }
  }

  #mapOf(kind: DataPlaneKey['kind']): Map<string, unknown> {
    switch (kind) {
      case 'peer':
        return this.#peers
      case 'overlay-network':
        return this.#networks
      case 'end-point':
        return this.#endpoints
      case 'overlay-service':
        return this.#services
    }
  }
}

/** Whether this node has an encrypted network, or forwards published ports to tasks on such a network. */
export function hasEncryptedNetwork(state: DesiredState): boolean {
  for (const network of state.networks.values()) if (network.encrypted) return true
  for (const endpoint of state.endpoints.values()) if (endpoint.encrypted) return true
  return false
}

export function usesWireguard(state: DesiredState): boolean {
  return encryptionStage(state) !== 'off' || hasEncryptedNetwork(state)
}
