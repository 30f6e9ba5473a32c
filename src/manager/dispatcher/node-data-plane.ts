// The data plane records that one node needs: those for all nodes, those of the ingress network, and those of the
// networks that its tasks use. The node's session asks for the differences and sends them.

import type { DataPlaneKey } from '../../api/data-plane.ts'
import type { StoreView } from '../store/types.ts'
import {
  type ChangedRecord,
  type DataPlaneIndex,
  type RecordEntry,
  type RecordFollower,
  recordKeyText,
} from './data-plane-index.ts'
import { EVERYWHERE, hasEndpoints } from './data-plane-records.ts'

export interface RecordDifference {
  /** encoded records */
  readonly set: readonly Uint8Array[]
  readonly removed: readonly DataPlaneKey[]
}

export class NodeDataPlane implements RecordFollower {
  readonly #nodeId: string
  readonly #view: StoreView
  readonly #index: DataPlaneIndex
  readonly #changed: (followers: number) => void
  /** `#networks` holds the networks of each task on this node, `#users` the number of tasks that need each network. */
  readonly #networks = new Map<string, readonly string[]>()
  readonly #users = new Map<string, number>()
  readonly #followed = new Set<string>()
  readonly #dirty = new Map<string, ChangedRecord>()

  /** @param changed called when there is a difference to send, with the number of nodes that get it */
  constructor(options: {
    readonly nodeId: string
    readonly view: StoreView
    readonly index: DataPlaneIndex
    readonly changed: (followers: number) => void
  }) {
    this.#nodeId = options.nodeId
    this.#view = options.view
    this.#index = options.index
    this.#changed = options.changed
  }

  recordChanged(change: ChangedRecord): void {
    this.#dirty.set(change.text, change)
    this.#changed(change.followers)
  }

  /** Whether the node's kernel may have end points of the network. */
  follows(networkId: string): boolean {
    return this.#followed.has(networkId)
  }

  /** All records that the node needs. Call this when the node has none yet. */
  complete(): RecordDifference {
    this.close()
    const tasks = this.#view.tasksOfNode(this.#nodeId).map(({ id }) => id)
    return this.difference(tasks)
  }

  /**
   * The records that have changed since the last call.
   * @param taskIds tasks that have changed; they may have left the node
   */
  difference(taskIds: Iterable<string>): RecordDifference {
    for (const id of taskIds) this.#count(id)
    const wanted = this.#wanted()
    const removed: DataPlaneKey[] = []
    for (const scope of this.#followed) {
      if (wanted.has(scope)) continue
      for (const { key } of this.#index.entries(scope)) removed.push(key)
      this.#index.leave(scope, this)
      this.#followed.delete(scope)
    }
    const set: RecordEntry[] = []
    for (const scope of wanted) {
      if (this.#followed.has(scope)) continue
      this.#followed.add(scope)
      set.push(...this.#index.join(scope, this))
    }
    const joined = new Set(this.#dirty.size > 0 ? set : [])
    for (const change of this.#dirty.values()) {
      const entry = this.#followed.has(change.scope) ? this.#index.get(change) : undefined
      if (!entry) removed.push(change.key)
      else if (!joined.has(entry)) set.push(entry)
    }
    this.#dirty.clear()
    return { set: set.map(({ bytes }) => bytes), removed: distinct(removed) }
  }

  /** Stops following all scopes. */
  close(): void {
    for (const scope of this.#followed) this.#index.leave(scope, this)
    this.#followed.clear()
    this.#networks.clear()
    this.#users.clear()
    this.#dirty.clear()
  }

  #wanted(): ReadonlySet<string> {
    const ingress = this.#view.ingressNetwork()
    return new Set([EVERYWHERE, ...(ingress ? [ingress.id] : []), ...this.#users.keys()])
  }

  #count(taskId: string): void {
    const task = this.#view.get('task', taskId)
    const isHere = task?.nodeId === this.#nodeId && hasEndpoints(task)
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

/** A record may be removed twice: by its own change and together with its network. */
function distinct(keys: readonly DataPlaneKey[]): readonly DataPlaneKey[] {
  return [...new Map(keys.map((key) => [recordKeyText(key), key])).values()]
}
