// The data plane records that nodes with a session need. The records are grouped in scopes: one for each network, and
// one for all nodes. A scope is built from the store for the first node that follows it, and is then kept up to date
// with events. So a change causes work only for the nodes that it concerns. Each record is encoded once for all nodes.

import type { DataPlaneKey } from '../../api/data-plane.ts'
import type { Node, StoreObject } from '../../api/objects.ts'
import { encode } from '../../lib/codec.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { deriveRecord, EVERYWHERE, networksOfService } from './data-plane-records.ts'

export interface RecordEntry {
  readonly key: DataPlaneKey
  /** the encoded record */
  readonly bytes: Uint8Array
}

export interface ChangedRecord {
  readonly scope: string
  readonly key: DataPlaneKey
  /** the result of `recordKeyText` */
  readonly text: string
  /** number of nodes that get this change */
  readonly followers: number
}

export interface RecordFollower {
  /** A record in a followed scope was added, changed or removed. */
  recordChanged(change: ChangedRecord): void
}

interface ScopeRecords {
  readonly entries: Map<string, RecordEntry>
  readonly followers: Set<RecordFollower>
}

export function recordKeyText({ kind, id }: DataPlaneKey): string {
  return `${kind}/${id}`
}

export class DataPlaneIndex {
  readonly #view: StoreView
  readonly #scopes = new Map<string, ScopeRecords>()

  constructor(view: StoreView) {
    this.#view = view
  }

  /** Returns the records of the scope, and tells the follower of all later changes. */
  join(scope: string, follower: RecordFollower): Iterable<RecordEntry> {
    let records = this.#scopes.get(scope)
    if (!records) {
      records = { entries: new Map(), followers: new Set() }
      for (const key of this.#keys(scope)) {
        const record = deriveRecord(this.#view, key)
        if (record) records.entries.set(recordKeyText(key), { key, bytes: encode(record) })
      }
      this.#scopes.set(scope, records)
    }
    records.followers.add(follower)
    return records.entries.values()
  }

  leave(scope: string, follower: RecordFollower): void {
    const records = this.#scopes.get(scope)
    records?.followers.delete(follower)
    if (records?.followers.size === 0) this.#scopes.delete(scope)
  }

  /** The scope's records; empty if the scope has no followers. */
  entries(scope: string): Iterable<RecordEntry> {
    return this.#scopes.get(scope)?.entries.values() ?? []
  }

  get({ scope, text }: ChangedRecord): RecordEntry | undefined {
    return this.#scopes.get(scope)?.entries.get(text)
  }

  /** Updates the records after a change of the store. The view must already contain the change. */
  observe(event: StoreEvent): void {
    switch (event.objectKind) {
      case 'node':
        this.#nodeChanged(event)
        break
      case 'network':
        this.#refresh(event.id, { kind: 'overlay-network', id: event.id })
        break
      case 'service':
        for (const networkId of concerned(event, (object) =>
          object.kind === 'service' ? networksOfService(object) : [],
        ))
          this.#refresh(networkId, { kind: 'overlay-service', id: `${event.id}/${networkId}` })
        break
      case 'task':
        for (const networkId of concerned(event, attachedTo)) this.#refreshEndpoint(event.id, networkId)
        break
      case 'cluster':
      case 'secret':
      case 'config':
      case 'volume':
      case 'certificate':
      case 'user':
      case 'stack':
      case 'release':
      case 'revision':
      case 'audit':
      case 'channel':
        break
    }
  }

  /**
   * End point records contain some data of their node (`factsOf`), so they are refreshed when this data changes. All
   * other data of the node is only in its peer record.
   */
  #nodeChanged({ id, old, new: next }: StoreEvent): void {
    this.#refresh(EVERYWHERE, { kind: 'peer', id })
    const before = old?.kind === 'node' ? factsOf(old) : ''
    const after = next?.kind === 'node' ? factsOf(next) : ''
    if (before === after) return
    for (const task of this.#view.tasksOfNode(id))
      for (const networkId of attachedTo(task)) this.#refreshEndpoint(task.id, networkId)
  }

  #refreshEndpoint(taskId: string, networkId: string): void {
    this.#refresh(networkId, { kind: 'end-point', id: `${taskId}/${networkId}` })
  }

  #refresh(scope: string, key: DataPlaneKey): void {
    const records = this.#scopes.get(scope)
    if (!records) return
    const text = recordKeyText(key)
    const before = records.entries.get(text)
    const record = deriveRecord(this.#view, key)
    const after = record && { key, bytes: encode(record) }
    if (before && after ? Buffer.compare(before.bytes, after.bytes) === 0 : before === after) return
    if (after) records.entries.set(text, after)
    else records.entries.delete(text)
    const change = { scope, key, text, followers: records.followers.size }
    for (const follower of records.followers) follower.recordChanged(change)
  }

  #keys(scope: string): readonly DataPlaneKey[] {
    if (scope === EVERYWHERE) return this.#view.list('node').map(({ id }) => ({ kind: 'peer', id }))
    return [
      { kind: 'overlay-network', id: scope },
      ...this.#view
        .servicesUsingNetwork(scope)
        .map(({ id }) => ({ kind: 'overlay-service', id: `${id}/${scope}` }) as const),
      ...this.#view.tasksUsingNetwork(scope).map(({ id }) => ({ kind: 'end-point', id: `${id}/${scope}` }) as const),
    ]
  }
}

/** The node's data that its end points contain. */
function factsOf({ number, status, awayUntil, description: { Hostname, Platform } }: Node): string {
  return JSON.stringify([number, status.state === 'down', awayUntil !== undefined, Hostname, Platform])
}

function attachedTo(object: StoreObject): readonly string[] {
  return object.kind === 'task' ? object.attachments.map(({ networkId }) => networkId) : []
}

function concerned(
  { old, new: next }: StoreEvent,
  networks: (object: StoreObject) => readonly string[],
): ReadonlySet<string> {
  return new Set([...(old ? networks(old) : []), ...(next ? networks(next) : [])])
}
