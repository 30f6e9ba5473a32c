// The assignments of this node. The managers send a complete set first, then increments with consecutive numbers. Data plane records arrive
// in the same messages and are passed on to DataPlaneLink.

import { LIMITS } from '../../api/limits.ts'
import type { Assigned, AssignedKey, ManagerMessage } from '../../api/messages/dispatcher.ts'
import { type Digests, OBJECTS, type UpdateSummary } from '../../api/messages/resumption.ts'
import type { DataPlaneKey, DataPlaneRecord } from '../../api/networks/data-plane.ts'
import { isFenced } from '../../api/object-facts.ts'
import type { Config, Network, Secret, Task } from '../../api/objects.ts'
import type { NodeDescription } from '../../api/spec.ts'
import type { AssignedTask } from '../../api/worker-task.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { ResolvedTask } from '../executor.ts'

export type AssignmentsMessage = Extract<ManagerMessage, { kind: 'assignments' }>

/** An assigned task, secret, config, network or registry login: everything in the assignments except data plane records. */
export type AssignedObject = Exclude<Assigned, DataPlaneRecord>

export interface AssignmentChange {
  /** If true, the objects in `set` replace all earlier assignments. */
  readonly complete: boolean
  /**
   * The sections of the assignments (see api/messages/resumption.ts) that a complete set replaces when a session is resumed. undefined: a complete
   * set replaces all sections.
   */
  readonly outdated: ReadonlySet<string> | undefined
  /** the new and changed objects, sorted by kind and id */
  readonly set: readonly AssignedObject[]
  readonly removed: readonly AssignedKey[]
  readonly records: { readonly set: readonly DataPlaneRecord[]; readonly removed: readonly DataPlaneKey[] }
}

export function replacesObjects({ complete, outdated }: Pick<AssignmentChange, 'complete' | 'outdated'>): boolean {
  return complete && (outdated?.has(OBJECTS) ?? true)
}

function assignedKey(assigned: AssignedObject): AssignedKey {
  switch (assigned.kind) {
    case 'task':
      return { kind: 'task', id: assigned.task.id }
    case 'secret':
      return { kind: 'secret', id: assigned.secret.id }
    case 'config':
      return { kind: 'config', id: assigned.config.id }
    case 'network':
      return { kind: 'network', id: assigned.network.id }
    case 'registry-auth':
      return { kind: 'registry-auth', id: assigned.serviceId }
  }
}

function isRecord(assigned: Assigned): assigned is DataPlaneRecord {
  return isRecordKind(assigned.kind)
}

function isRecordKey(key: AssignedKey): key is DataPlaneKey {
  return isRecordKind(key.kind)
}

function isRecordKind(kind: Assigned['kind']): boolean {
  return kind === 'peer' || kind === 'overlay-network' || kind === 'end-point' || kind === 'overlay-service'
}

interface Parts {
  readonly complete: boolean
  readonly set: Assigned[]
  readonly removed: AssignedKey[]
}

export class AssignmentSet {
  readonly #objects = new Map<string, AssignedObject>()
  /**
   * The digest of each section of the assignments (see api/messages/resumption.ts). Digests are not stored on disk: a restarted worker has lost the
   * payloads of secrets and the data plane records, so it needs every section again.
   */
  readonly #digests = new Map<string, number>()
  #sequence: number | undefined
  /** parts of a change that the manager sends in several messages, until the last part has arrived */
  #parts: Parts | undefined

  /** Loads the assignments from before a restart. The next message must be a complete set. */
  restore(assigned: readonly Assigned[]): void {
    this.#digests.clear()
    for (const object of assigned) if (!isRecord(object)) this.#objects.set(keyText(assignedKey(object)), object)
  }

  /** Starts a new session, whose first message must be a complete set. */
  beginSession(): void {
    this.#sequence = undefined
    this.#parts = undefined
  }

  /**
   * Returns the change that the message completes. 'more': further messages with parts of the same change will follow. 'gap': an earlier
   * message is missing, so the caller must request a complete set.
   */
  apply(message: AssignmentsMessage): AssignmentChange | 'more' | 'gap' {
    if (!message.complete && (this.#sequence === undefined || message.sequence !== this.#sequence + 1)) {
      this.beginSession()
      return 'gap'
    }
    this.#sequence = message.sequence
    const before = message.complete ? undefined : this.#parts
    const parts: Parts = before ?? { complete: message.complete, set: [], removed: [] }
    parts.set.push(...message.set)
    parts.removed.push(...message.removed)
    this.#parts = message.more ? parts : undefined
    if (message.more) return 'more'
    if (message.summary?.kept?.some((section) => !this.#digests.has(section))) {
      this.beginSession()
      return 'gap'
    }
    return this.#change(parts, this.#noteDigests(parts.complete, message.summary))
  }

  /** Digests of the sections that this node has, so that the next leader need not send them again. */
  digests(): Digests {
    return [...this.#digests].slice(0, LIMITS.resumedSections)
  }

  /**
   * Stores the digests that a message carries.
   * @returns the sections that the message replaces, as in `AssignmentChange.outdated`
   */
  #noteDigests(complete: boolean, summary: UpdateSummary | undefined): ReadonlySet<string> | undefined {
    const kept = new Set(summary?.kept)
    const outdated = complete ? [...this.#digests.keys()].filter((section) => !kept.has(section)) : []
    for (const section of outdated) this.#digests.delete(section)
    for (const [section, digest] of summary?.digests ?? []) {
      if (digest === 0) this.#digests.delete(section)
      else this.#digests.set(section, digest)
    }
    return kept.size > 0 ? new Set(outdated) : undefined
  }

  #change(parts: Parts, outdated: ReadonlySet<string> | undefined): AssignmentChange {
    const { complete } = parts
    const set = parts.set.filter((one): one is AssignedObject => !isRecord(one))
    const removed = parts.removed.filter((key) => !isRecordKey(key))
    if (replacesObjects({ complete, outdated })) {
      const named = new Set(set.map((object) => keyText(assignedKey(object))))
      for (const [text, object] of this.#objects) if (!named.has(text)) removed.push(assignedKey(object))
    }
    for (const key of removed) this.#objects.delete(keyText(key))
    for (const object of set) this.#objects.set(keyText(assignedKey(object)), object)
    const order = (a: AssignedKey, b: AssignedKey) => compareText(keyText(a), keyText(b))
    return {
      complete,
      outdated,
      set: set.sort((a, b) => order(assignedKey(a), assignedKey(b))),
      removed: removed.sort(order),
      records: { set: parts.set.filter(isRecord), removed: parts.removed.filter(isRecordKey) },
    }
  }

  get(key: AssignedKey): AssignedObject | undefined {
    return this.#objects.get(keyText(key))
  }

  objects(): readonly AssignedObject[] {
    return [...this.#objects.values()]
  }

  task(id: string): AssignedTask | undefined {
    const object = this.get({ kind: 'task', id })
    return object?.kind === 'task' ? object.task : undefined
  }

  tasks(): readonly AssignedTask[] {
    const tasks = this.objects().flatMap((object) => (object.kind === 'task' ? [object.task] : []))
    return tasks.sort((a, b) => compareText(a.id, b.id))
  }

  /** Whether any task is fenced, which means that it must stop when this node loses contact with the leader. */
  hasFencedTask(): boolean {
    return this.objects().some((object) => object.kind === 'task' && isFenced(object.task))
  }

  /**
   * Collects all objects that the task's container needs; undefined while a config, a secret's payload or the registry login is missing.
   */
  resolve(task: Task, node: { readonly id: string; readonly description: NodeDescription }): ResolvedTask | undefined {
    const auth = this.get({ kind: 'registry-auth', id: task.serviceId })
    const registryAuth = auth?.kind === 'registry-auth' ? auth.auth : undefined
    const resolved = registryAuth === '' ? undefined : this.resolveWithoutLogin(task, node)
    return resolved && { ...resolved, registryAuth: registryAuth ?? '' }
  }

  /** As `resolve`, for a container that exists already and so needs no registry. */
  resolveWithoutLogin(
    task: Task,
    node: { readonly id: string; readonly description: NodeDescription },
  ): ResolvedTask | undefined {
    const secrets = new Map<string, Secret>()
    const configs = new Map<string, Config>()
    const networks = new Map<string, Network>()
    for (const { SecretID: id = '' } of task.spec.ContainerSpec?.Secrets ?? []) {
      // For a secret from a driver, managers send a copy for each task. The copy's id ends with the task's id.
      const found = this.get({ kind: 'secret', id: `${id}.${task.id}` }) ?? this.get({ kind: 'secret', id })
      if (found?.kind !== 'secret' || (found.secret.spec.Data === undefined && !found.secret.spec.Driver))
        return undefined
      secrets.set(id, found.secret)
    }
    for (const { ConfigID: id = '' } of task.spec.ContainerSpec?.Configs ?? []) {
      const found = this.get({ kind: 'config', id })
      if (found?.kind !== 'config') return undefined
      configs.set(id, found.config)
    }
    const networkIds = [
      ...(task.spec.Networks ?? []).map(({ Target }) => Target ?? ''),
      ...task.attachments.map(({ networkId }) => networkId),
    ]
    for (const id of networkIds) {
      const found = this.get({ kind: 'network', id })
      if (found?.kind === 'network') networks.set(id, found.network)
    }
    return {
      task,
      node: {
        id: node.id,
        hostname: node.description.Hostname ?? '',
        platform: node.description.Platform ?? {},
      },
      secrets,
      configs,
      networks,
      registryAuth: '',
    }
  }
}

function keyText(key: AssignedKey): string {
  return `${key.kind}/${key.id}`
}
