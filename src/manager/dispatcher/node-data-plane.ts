// The data plane records that one node needs: its own peer record, those of the hubs (peer-directory.ts), and those of the ingress network
// and of the networks that its tasks use. The node's session asks for the differences and sends them.

import { PEERS, withMember } from '../../api/messages/resumption.ts'
import type { DataPlaneKey } from '../../api/networks/data-plane.ts'
import type { StoreView } from '../store/types.ts'
import { hasEndpoints } from '../tasks/serving.ts'
import type { RecordEntry } from './assignments-frame.ts'
import {
  ALL_PEERS,
  type ChangedRecord,
  type DataPlaneIndex,
  type FollowedScope,
  HUBS,
  ownScope,
  type RecordFollower,
} from './data-plane-index.ts'

export interface RecordDifference {
  readonly set: readonly RecordEntry[]
  readonly removed: readonly DataPlaneKey[]
}

export class NodeDataPlane implements RecordFollower {
  readonly nodeId: string
  readonly #view: StoreView
  readonly #index: DataPlaneIndex
  readonly #changed: (change: ChangedRecord) => void
  /** `#networks` holds the networks of each task on this node, `#users` the number of tasks that need each network. */
  readonly #networks = new Map<string, readonly string[]>()
  readonly #users = new Map<string, number>()
  readonly #followed = new Map<string, FollowedScope>()
  /** The records that have changed since the last `difference`, by `key.id`, which is unique across all kinds of records. */
  readonly #dirty = new Map<string, ChangedRecord>()
  /** whether the node follows ALL_PEERS, and so already has the peer records of all other scopes */
  #hasAllPeers = false

  /** @param options.changed called when there may be a difference to send */
  constructor(options: {
    readonly nodeId: string
    readonly view: StoreView
    readonly index: DataPlaneIndex
    readonly changed: (change: ChangedRecord) => void
  }) {
    this.nodeId = options.nodeId
    this.#view = options.view
    this.#index = options.index
    this.#changed = options.changed
  }

  recordChanged(change: ChangedRecord): void {
    const { scope, key } = change
    const isNews = key.kind !== 'peer' || !this.#hasAllPeers || scope === ALL_PEERS
    if (isNews) this.#dirty.set(key.id, change)
    // A node that stops being a hub must follow different scopes.
    if (isNews || (scope === HUBS && key.id === this.nodeId)) this.#changed(change)
  }

  /** Follows the scopes that the node needs now. Call `complete` next, in the same turn of the event loop. */
  begin(): void {
    this.close()
    for (const { id } of this.#view.tasksOfNode(this.nodeId)) this.#count(id)
    for (const name of this.#wanted()) this.#followed.set(name, this.#index.join(name, this))
    this.#hasAllPeers = this.#followed.has(ALL_PEERS)
  }

  /** All records that the node needs, except those in the `kept` sections, which the worker already has (api/messages/resumption.ts). */
  complete(kept: ReadonlySet<string>): RecordDifference {
    const set = new Map<string, RecordEntry>()
    for (const [name, { entries, digests }] of this.#followed) {
      if (kept.has(PEERS) && (kept.has(name) || digests.others === 0)) continue
      for (const [id, entry] of entries) if (!kept.has(entry.key.kind === 'peer' ? PEERS : name)) set.set(id, entry)
    }
    return { set: [...set.values()], removed: [] }
  }

  /** The digest of each section of records (api/messages/resumption.ts), as the node has them after `complete` or `difference`. */
  digests(): Map<string, number> {
    const digests = new Map<string, number>()
    let allPeers = 0
    for (const [name, scope] of this.#followed) {
      const { peers, others } = scope.digests
      if (others !== 0) digests.set(name, others)
      if (!this.#hasAllPeers || name === ALL_PEERS) allPeers = withMember(allPeers, peers)
    }
    return digests.set(PEERS, allPeers)
  }

  /** Call this for changed tasks, including those that have left the node. The next `difference` updates the followed networks. */
  tasksChanged(taskIds: Iterable<string>): void {
    for (const id of taskIds) this.#count(id)
  }

  /** The records that have changed since the last call. */
  difference(): RecordDifference {
    const wanted = this.#wanted()
    const hadAllPeers = this.#hasAllPeers
    this.#hasAllPeers = wanted.has(ALL_PEERS)
    const set = new Map<string, RecordEntry>()
    const gone = new Map<string, DataPlaneKey>()
    for (const [name, { entries }] of this.#followed) {
      if (wanted.has(name)) continue
      for (const [id, { key }] of entries) gone.set(id, key)
      this.#index.leave(name, this)
      this.#followed.delete(name)
    }
    for (const name of wanted) {
      if (this.#followed.has(name)) continue
      const scope = this.#index.join(name, this)
      this.#followed.set(name, scope)
      for (const [id, entry] of scope.entries) if (!hadAllPeers || entry.key.kind !== 'peer') set.set(id, entry)
    }
    for (const { scope, key } of this.#dirty.values()) {
      const entry = this.#entry(scope, key)
      if (entry) set.set(key.id, entry)
      else gone.set(key.id, key)
    }
    this.#dirty.clear()
    const removed = [...gone.values()].filter((key) => key.kind !== 'peer' || !this.#peer(key.id))
    return { set: [...set.values()], removed }
  }

  /** Stops following all scopes. */
  close(): void {
    for (const name of this.#followed.keys()) this.#index.leave(name, this)
    this.#followed.clear()
    this.#networks.clear()
    this.#users.clear()
    this.#dirty.clear()
    this.#hasAllPeers = false
  }

  /** Finds the current record. A peer record that has left `scope` may still be in another scope that the node follows. */
  #entry(scope: string, { kind, id }: DataPlaneKey): RecordEntry | undefined {
    return this.#followed.get(scope)?.entries.get(id) ?? (kind === 'peer' ? this.#peer(id) : undefined)
  }

  #peer(nodeId: string): RecordEntry | undefined {
    for (const { entries } of this.#followed.values()) {
      const entry = entries.get(nodeId)
      if (entry) return entry
    }
    return undefined
  }

  /**
   * The scopes that the node must follow. A node with a task on the ingress network needs all peers, because any node may forward
   * connections to that task.
   */
  #wanted(): ReadonlySet<string> {
    const wanted = new Set([ownScope(this.nodeId), HUBS])
    const ingress = this.#view.ingressNetwork()
    if (this.#index.isHub(this.nodeId) || (ingress && this.#users.has(ingress.id))) wanted.add(ALL_PEERS)
    if (ingress) wanted.add(ingress.id)
    for (const networkId of this.#users.keys()) wanted.add(networkId)
    return wanted
  }

  #count(taskId: string): void {
    const task = this.#view.get('task', taskId)
    const isHere = task?.nodeId === this.nodeId && hasEndpoints(task)
    const now = isHere ? task.attachments.map(({ networkId }) => networkId) : []
    for (const id of now) this.#users.set(id, (this.#users.get(id) ?? 0) + 1)
    for (const id of this.#networks.get(taskId) ?? []) {
      const left = (this.#users.get(id) ?? 0) - 1
      if (left > 0) this.#users.set(id, left)
      else this.#users.delete(id)
    }
    if (now.length > 0) this.#networks.set(taskId, now)
    else this.#networks.delete(taskId)
  }
}
