// The peer records of all nodes, and which nodes are hubs. A hub knows every node, and every node knows it. In a small cluster all nodes
// are hubs. In a large cluster, a node that is no hub knows only the hubs and the nodes with which it shares a network.

import type { Peer } from '../../api/networks/data-plane.ts'
import { DEFAULT_DATA_PATH_PORT } from '../../api/validation/defaults.ts'
import type { StoreView } from '../store/types.ts'
import { isSameEntry, type RecordEntry, recordEntry } from './assignments-frame.ts'
import { peerOf } from './data-plane-records.ts'

/** A cluster with up to this many nodes counts as small. */
export const SMALL_UP_TO = 100

interface Listed {
  readonly peer: Peer
  readonly entry: RecordEntry
  /** True if the node is a hub in a cluster of any size, for example because it is a manager. */
  readonly isAlwaysHub: boolean
}

export class PeerDirectory {
  readonly #view: StoreView
  readonly #smallUpTo: number
  readonly #listed = new Map<string, Listed>()
  /** The node with the smallest MTU is a hub, because all nodes derive the MTU of overlays from it. */
  #lowestMtuPeer: Peer | undefined
  #isSparse = false

  constructor(view: StoreView, smallUpTo = SMALL_UP_TO) {
    this.#view = view
    this.#smallUpTo = smallUpTo
  }

  load(): void {
    this.clear()
    this.#isSparse = this.#view.count('node') > this.#smallUpTo
    for (const { id } of this.#view.list('node')) this.#list(id)
    this.#findLowestMtuPeer()
  }

  clear(): void {
    this.#listed.clear()
    this.#lowestMtuPeer = undefined
  }

  nodeIds(): Iterable<string> {
    return this.#listed.keys()
  }

  /** The node's peer record; undefined if the node is unknown or has no address yet. */
  entry(nodeId: string): RecordEntry | undefined {
    return this.#listed.get(nodeId)?.entry
  }

  isHub(nodeId: string): boolean {
    return !this.#isSparse || this.#lowestMtuPeer?.nodeId === nodeId || this.#listed.get(nodeId)?.isAlwaysHub === true
  }

  /**
   * Call this when a node has changed in the store.
   * @returns the nodes for which `entry` or `isHub` may have another result now
   */
  refresh(nodeId: string): readonly string[] {
    if (this.#isSparse !== this.#view.count('node') > this.#smallUpTo) {
      const before = [...this.#listed.keys()]
      this.load()
      return [...new Set([...before, ...this.#listed.keys()])]
    }
    const before = this.#listed.get(nodeId)
    const after = this.#list(nodeId)
    if (isSameEntry(before?.entry, after?.entry) && before?.isAlwaysHub === after?.isAlwaysHub) return []
    const former = this.#lowestMtuPeer
    if (former?.nodeId === nodeId) this.#findLowestMtuPeer()
    else if (after && hasLowerMtu(after.peer, former)) this.#lowestMtuPeer = after.peer
    if (former === this.#lowestMtuPeer) return [nodeId]
    return [nodeId, ...[former, this.#lowestMtuPeer].flatMap((peer) => peer?.nodeId ?? [])]
  }

  #list(nodeId: string): Listed | undefined {
    const node = this.#view.get('node', nodeId)
    const plain = node && peerOf(this.#view, node)
    if (!node || !plain) {
      this.#listed.delete(nodeId)
      return undefined
    }
    const peer: Peer = this.#isSparse ? { ...plain, sparse: true } : plain
    // A node with its own tunnel port is a hub, because every node blocks its containers from all control and tunnel ports and must know
    // them. Managers are hubs for their control ports, and because new generations of WireGuard keys spread from them.
    const hasOwnPort = peer.port !== (this.#view.cluster()?.dataPathPort || DEFAULT_DATA_PATH_PORT)
    const isAlwaysHub = node.role === 'manager' || node.manager !== undefined || hasOwnPort
    const listed = { peer, entry: recordEntry({ kind: 'peer', peer }, nodeId), isAlwaysHub }
    this.#listed.set(nodeId, listed)
    return listed
  }

  #findLowestMtuPeer(): void {
    this.#lowestMtuPeer = undefined
    for (const { peer } of this.#listed.values()) if (hasLowerMtu(peer, this.#lowestMtuPeer)) this.#lowestMtuPeer = peer
  }
}

/**
 * Whether `peer` has a smaller MTU than `other`. With equal MTUs, the lower node number wins, so that all managers choose the same node.
 */
function hasLowerMtu(peer: Peer, other: Peer | undefined): boolean {
  if (peer.mtu === 0) return false
  return !other || peer.mtu < other.mtu || (peer.mtu === other.mtu && peer.number < other.number)
}
