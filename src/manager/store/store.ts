// The replicated state in memory. Apart from loading a snapshot, only `apply` changes it. The same entries give the same state and the same
// results on every manager. Invalid changes do not throw errors: they are refused in the results.

import { isDeepStrictEqual } from 'node:util'
import {
  holdsTheSame,
  INGRESS_NETWORK_KEY,
  type NamedKind,
  nameKey,
  vniKey,
  volumeKey,
} from '../../api/kinds/claims.ts'
import { awaitsMove, MANAGERS, MOVING, slotsGroup, VOLUME_TEMPLATES } from '../../api/kinds/groups.ts'
import { kindOf, OBJECT_KINDS } from '../../api/kinds/kinds.ts'
import { occupiesNode, portKey, subnetsOf } from '../../api/object-facts.ts'
import type { ObjectKind, ObjectsByKind, StoreObject, Task, TaskStatus, Volume } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { atOnce, type Steps } from '../../lib/async/slices.ts'
import type { ReadonlyCidrTree } from '../../lib/ip/cidr-tree.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { overlappingNetworks } from './lookup.ts'
import { portInUse, reservationOf, reservedBeside } from './reservations.ts'
import { StoreState } from './store-state.ts'
import { currentForm } from './stored-forms.ts'
import {
  auditRecordOf,
  type Change,
  type RefusalCode,
  type StoreEvent,
  type StoreView,
  type Transaction,
  type TransactionResult,
} from './types.ts'

interface Refusal {
  readonly code: RefusalCode
  readonly message: string
  readonly objectKind: ObjectKind
  readonly id: string
}

/** A new status replaces the current status if its state is further advanced, or if the state is the same and the new status is later. */
function supersedes(next: TaskStatus, current: TaskStatus): boolean {
  const order = compareTaskStates(next.state, current.state)
  return order > 0 || (order === 0 && next.timestamp > current.timestamp)
}

export class Store implements StoreView {
  #index = 0
  #state = new StoreState()
  readonly #specUnchangedSince = new WeakMap<StoreObject, number>()
  readonly #listeners = new Set<(events: readonly StoreEvent[]) => void>()

  get index(): number {
    return this.#index
  }

  get<K extends ObjectKind>(kind: K, id: string): ObjectsByKind[K] | undefined {
    return this.#state.tables[kind].get(id)
  }

  list<K extends ObjectKind>(kind: K): readonly ObjectsByKind[K][] {
    return this.#state.tables[kind].toArray()
  }

  count(kind: ObjectKind): number {
    return this.#state.tables[kind].size
  }

  sizeBytes(kind: ObjectKind): number {
    return this.#state.sizeBytes[kind]
  }

  specUnchangedSince(node: ObjectsByKind['node']): number {
    return this.#specUnchangedSince.get(node) ?? node.meta.version
  }

  byName<K extends NamedKind>(kind: K, name: string): ObjectsByKind[K] | undefined {
    return this.#owner(kind, nameKey(kind, name))
  }

  cluster(): ObjectsByKind['cluster'] | undefined {
    return this.#state.tables.cluster.toArray()[0]
  }

  tasksOfService(serviceId: string): readonly Task[] {
    return this.#state.groups.task.get(`service/${serviceId}`)
  }

  tasksOfNode(nodeId: string): readonly Task[] {
    return this.#state.groups.task.get(`node/${nodeId}`)
  }

  tasksOfSlot(serviceId: string, slot: number): readonly Task[] {
    return this.#state.groups.task.filter(slotsGroup(serviceId, slot), (task) => task.slot === slot)
  }

  tasksAwaitingMove(): readonly Task[] {
    return this.#state.groups.task.get(MOVING)
  }

  servicesUsingSecret(secretId: string): readonly ObjectsByKind['service'][] {
    return this.#state.groups.service.get(`secret/${secretId}`)
  }

  servicesUsingConfig(configId: string): readonly ObjectsByKind['service'][] {
    return this.#state.groups.service.get(`config/${configId}`)
  }

  nodesNamed(hostname: string): readonly ObjectsByKind['node'][] {
    return this.#state.groups.node.get(`name/${hostname}`)
  }

  managers(): readonly ObjectsByKind['node'][] {
    return this.#state.groups.node.get(MANAGERS)
  }

  servicesOfStack(stack: string): readonly ObjectsByKind['service'][] {
    return this.#state.groups.service.get(`stack/${stack}`)
  }

  releasesOf(stack: string): readonly ObjectsByKind['release'][] {
    return this.#state.groups.release.get(stack).toSorted((a, b) => a.number - b.number)
  }

  revisionsOf(stack: string): readonly ObjectsByKind['revision'][] {
    return this.#state.groups.revision.get(stack)
  }

  servicesMounting(source: string): readonly ObjectsByKind['service'][] {
    return this.#state.groups.service.get(`mount/${source}`)
  }

  servicesThatMayMount(volumeName: string): readonly ObjectsByKind['service'][] {
    const groups = this.#state.groups.service
    return [...new Set([...groups.get(`volume/${volumeName}`), ...groups.get(VOLUME_TEMPLATES)])]
  }

  servicesWithPort(protocol: string, publishedPort: number): readonly ObjectsByKind['service'][] {
    return this.#state.groups.service.get(`port/${portKey(protocol, publishedPort)}`)
  }

  servicesUsingNetwork(networkId: string): readonly ObjectsByKind['service'][] {
    return this.#state.groups.service.get(`network/${networkId}`)
  }

  httpBackends(): readonly ObjectsByKind['service'][] {
    return this.#state.groups.service.get('http/backend')
  }

  tasksUsingNetwork(networkId: string): readonly Task[] {
    return this.#state.groups.task.get(`network/${networkId}`)
  }

  ingressNetwork(): ObjectsByKind['network'] | undefined {
    return this.#owner('network', INGRESS_NETWORK_KEY)
  }

  networkWithVni(vni: number): ObjectsByKind['network'] | undefined {
    return this.#owner('network', vniKey(vni))
  }

  subnets(): ReadonlyCidrTree<string> {
    return this.#state.subnets
  }

  servicePublishing(protocol: string, publishedPort: number): ObjectsByKind['service'] | undefined {
    return this.#owner('service', `port/${portKey(protocol, publishedPort)}`)
  }

  volumeAt(nodeId: string, name: string): Volume | undefined {
    return this.#owner('volume', volumeKey(nodeId, name))
  }

  volumesNamed(name: string): readonly Volume[] {
    return this.#state.groups.volume.get(`name/${name}`)
  }

  volumesKeptFrom(name: string): readonly Volume[] {
    return this.#state.groups.volume.get(`kept/${name}`)
  }

  volumesOfNode(nodeId: string): readonly Volume[] {
    return this.#state.groups.volume.get(`node/${nodeId}`)
  }

  volumesCopiedTo(nodeId: string): readonly Volume[] {
    return this.#state.groups.volume.get(`copy/${nodeId}`)
  }

  volumesLeftBy(serviceName: string): readonly Volume[] {
    return this.#state.groups.volume.get(`left/${serviceName}`)
  }

  movingVolumes(): readonly Volume[] {
    return this.#state.groups.volume.get(MOVING)
  }

  volumesOfService(name: string): readonly Volume[] {
    return this.#state.groups.volume.get(`service/${name}`)
  }

  volumesOfSlot(serviceName: string, slot: number): readonly Volume[] {
    return this.#state.groups.volume.get(`slot/${serviceName}/${slot}`)
  }

  /** Number of objects that `stateHash` still has to hash; a hundred objects take some milliseconds. */
  get unhashed(): number {
    return this.#state.hash.pending
  }

  /** Hashes up to `limit` objects ahead of `stateHash`. */
  prepareHash(limit: number): void {
    this.#state.hash.work(limit)
  }

  /** Hash of the whole state: equal on all managers at the same index. */
  stateHash(): string {
    return this.#state.hash.value()
  }

  /**
   * Calls the listener synchronously after each entry or snapshot that changes something, with all changes. Listeners
   * must not throw errors.
   */
  subscribe(listener: (events: readonly StoreEvent[]) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /**
   * Applies the transactions of one entry in order, each completely or not at all.
   * @param wallMs the proposer's time, stored as the objects' times
   */
  apply(index: number, wallMs: number, transactions: readonly Transaction[]): readonly TransactionResult[] {
    this.#index = index
    const time = formatTime(wallMs)
    const events: StoreEvent[] = []
    const results = transactions.map((transaction): TransactionResult => {
      const start = events.length
      for (const change of transaction) {
        const refusal = this.#change(index, time, change, events, transaction)
        if (refusal) {
          this.#undo(events.splice(start))
          return { kind: 'refused', ...refusal }
        }
      }
      const user = auditRecordOf(transaction)?.user
      if (user !== undefined) for (let at = start; at < events.length - 1; at++) Object.assign(events[at]!, { user })
      return { kind: 'applied', index }
    })
    this.#publish(events)
    return results
  }

  /** Replaces the whole state with a snapshot. Subscribers get the differences as events. */
  restore(index: number, objects: Iterable<StoreObject>): void {
    atOnce(this.restoring(index, objects))
  }

  /** Like `restore`, but in steps. Readers see the old state until the last step. The caller must not apply entries in the meantime. */
  *restoring(index: number, objects: Iterable<StoreObject>): Steps<void> {
    const next = new StoreState()
    for (const object of objects) {
      next.put(next.sharing(currentForm(object)))
      yield
    }
    const events = yield* differences(index, this.#state, next)
    this.#index = index
    this.#state = next
    this.#publish(events)
  }

  #owner<K extends ObjectKind>(kind: K, claimKey: string): ObjectsByKind[K] | undefined {
    const id = this.#state.claims.get(claimKey)
    return id === undefined ? undefined : this.get(kind, id)
  }

  #publish(events: readonly StoreEvent[]): void {
    if (events.length === 0) return
    for (const listener of [...this.#listeners]) listener(events)
  }

  #change(index: number, time: string, change: Change, events: StoreEvent[], all: Transaction): Refusal | undefined {
    switch (change.kind) {
      case 'create':
        return this.#create(index, time, change.object, events)
      case 'update':
        return this.#update(index, time, change.object, change.expectedVersion, events, all)
      case 'remove':
        return this.#remove(index, change, events)
      case 'task-status':
        return this.#mergeStatus(index, time, change.taskId, change.status, events)
      case 'check':
        return this.#expect(change.objectKind, change.id, change.expectedVersion)
    }
  }

  #create(index: number, time: string, object: StoreObject, events: StoreEvent[]): Refusal | undefined {
    if (this.get(object.kind, object.id)) {
      return { code: 'EXISTS', message: `${object.kind} ${object.id} exists`, objectKind: object.kind, id: object.id }
    }
    const created = withMeta(object, { version: index, createdAt: object.meta.createdAt || time, updatedAt: time })
    return this.#replace(index, undefined, this.#state.sharing(currentForm(created)), events)
  }

  #update(
    index: number,
    time: string,
    object: StoreObject,
    expectedVersion: number,
    events: StoreEvent[],
    all: Transaction,
  ): Refusal | undefined {
    const unexpected = this.#expect(object.kind, object.id, expectedVersion)
    if (unexpected) return unexpected
    const old: StoreObject = this.get(object.kind, object.id)!
    const merged: StoreObject =
      object.kind === 'task' && old.kind === 'task'
        ? { ...object, status: old.status, statusVersion: old.statusVersion }
        : object
    const updated = withMeta(merged, { version: index, createdAt: old.meta.createdAt, updatedAt: time })
    if (old.kind === 'node' && updated.kind === 'node' && isDeepStrictEqual(old.spec, updated.spec))
      this.#specUnchangedSince.set(updated, this.specUnchangedSince(old))
    return this.#replace(index, old, this.#state.sharing(currentForm(updated), old), events, all)
  }

  #remove(index: number, change: Extract<Change, { kind: 'remove' }>, events: StoreEvent[]): Refusal | undefined {
    const old: StoreObject | undefined = this.get(change.objectKind, change.id)
    if (!old) return notFound(change.objectKind, change.id)
    if (change.expectedVersion !== undefined && change.expectedVersion !== old.meta.version) {
      return outOfSequence(old, change.expectedVersion)
    }
    const user = this.#user(old)
    if (user) {
      const message = `${old.kind} '${nameOrId(old)}' is in use by service ${nameOrId(user)}`
      return { code: 'IN_USE', message, objectKind: old.kind, id: old.id }
    }
    this.#state.delete(old)
    events.push({ index, kind: 'remove', objectKind: old.kind, id: old.id, old, new: undefined })
    return undefined
  }

  #mergeStatus(
    index: number,
    time: string,
    taskId: string,
    status: TaskStatus,
    events: StoreEvent[],
  ): Refusal | undefined {
    const old = this.get('task', taskId)
    if (!old || !supersedes(status, old.status)) return undefined
    const updated: Task = { ...old, status, statusVersion: index, meta: { ...old.meta, updatedAt: time } }
    if (!holdsTheSame(old, updated) || awaitsMove(old) !== awaitsMove(updated))
      return this.#replace(index, old, updated, events)
    this.#state.swap(old, updated)
    events.push({ index, kind: 'update', objectKind: 'task', id: old.id, old, new: updated })
    return undefined
  }

  #expect(kind: ObjectKind, id: string, version: number): Refusal | undefined {
    const object: StoreObject | undefined = this.get(kind, id)
    if (!object) return notFound(kind, id)
    return object.meta.version === version ? undefined : outOfSequence(object, version)
  }

  /** Returns a service that uses the object, if any. An object that a service uses cannot be removed. */
  #user(object: StoreObject): StoreObject | undefined {
    if (object.kind === 'secret') return this.servicesUsingSecret(object.id)[0]
    if (object.kind === 'config') return this.servicesUsingConfig(object.id)[0]
    if (object.kind === 'network') return this.servicesUsingNetwork(object.id)[0]
    return undefined
  }

  #replace(
    index: number,
    old: StoreObject | undefined,
    next: StoreObject,
    events: StoreEvent[],
    all: Transaction = [],
  ): Refusal | undefined {
    const claimed = kindOf(next).claims(next)
    for (const claim of claimed) {
      const ownerId = this.#state.claims.get(claim.key)
      if (ownerId !== undefined && ownerId !== next.id && !givesUp(all, ownerId, claim.key)) {
        // A claim's owner normally has the same kind as `next`. The exception is addresses, which both services and tasks claim.
        const owner = this.get(next.kind, ownerId) ?? this.get('service', ownerId) ?? this.get('task', ownerId)!
        const message = `${claim.what} is already in use by ${owner.kind} '${nameOrId(owner)}' (${owner.id})`
        return { code: claim.code, message, objectKind: next.kind, id: next.id }
      }
    }
    const obstacle = this.#shortage(old, next) ?? this.#overlap(old, next)
    if (obstacle) return obstacle
    this.#state.put(next, old, claimed)
    const kind = old ? 'update' : 'create'
    events.push({ index, kind, objectKind: next.kind, id: next.id, old, new: next })
    return undefined
  }

  /** Refuses a new assignment if the node does not have enough free resources. Tasks that are already assigned may always stay. */
  #shortage(old: StoreObject | undefined, next: StoreObject): Refusal | undefined {
    if (next.kind !== 'task' || !occupiesNode(next)) return undefined
    if (old?.kind === 'task' && occupiesNode(old)) return undefined
    const inUse = portInUse(next, () => this.tasksOfNode(next.nodeId))
    if (inUse) return { code: 'PORT_CONFLICT', message: inUse, objectKind: 'task', id: next.id }
    const node = this.get('node', next.nodeId)
    const { reservations } = this.#state
    if (!node || reservations.fits(node, reservationOf(next))) return undefined
    if (reservations.fits(node, reservationOf(next), reservedBeside(next, this.tasksOfNode(node.id)))) return undefined
    const message = `insufficient resources on node ${node.id}`
    return { code: 'RESOURCES_CONFLICT', message, objectKind: 'task', id: next.id }
  }

  /** Refuses a network whose subnets overlap with another network's. This can happen if two networks are created at the same time. */
  #overlap(old: StoreObject | undefined, next: StoreObject): Refusal | undefined {
    if (next.kind !== 'network' || !next.allocated) return undefined
    if (old?.kind === 'network' && old.allocated === next.allocated) return undefined
    const other = overlappingNetworks(this, subnetsOf(next)).find(({ id }) => id !== next.id)
    if (!other) return undefined
    const message = `a subnet of network '${nameOrId(next)}' overlaps with network '${nameOrId(other)}' (${other.id})`
    return { code: 'ADDRESS_CONFLICT', message, objectKind: 'network', id: next.id }
  }

  #undo(events: readonly StoreEvent[]): void {
    for (const event of events.toReversed()) {
      if (event.new) this.#state.delete(event.new)
      if (event.old) this.#state.put(event.old)
    }
  }
}

/** Whether the transaction updates this service so that it no longer has the claim. That lets services swap their claims. */
function givesUp(transaction: Transaction, serviceId: string, claimKey: string): boolean {
  const update = transaction.findLast((change) => change.kind === 'update' && change.object.id === serviceId)
  const service = update?.kind === 'update' ? update.object : undefined
  return (
    service?.kind === 'service' &&
    kindOf(service)
      .claims(service)
      .every(({ key }) => key !== claimKey)
  )
}

/** Returns the events that turn the state `before` into the state `after`. */
function* differences(index: number, before: StoreState, after: StoreState): Steps<StoreEvent[]> {
  const events: StoreEvent[] = []
  for (const objectKind of OBJECT_KINDS) {
    const [old, present] = [before.tables[objectKind], after.tables[objectKind]]
    for (const object of present.toArray()) {
      yield
      const was: StoreObject | undefined = old.get(object.id)
      if (was && isSameVersion(was, object)) continue
      const { id } = object
      events.push({ index, kind: was ? 'update' : 'create', objectKind, id, old: was, new: object })
    }
  }
  for (const objectKind of OBJECT_KINDS) {
    for (const gone of before.tables[objectKind].toArray()) {
      yield
      const { id } = gone
      if (!after.tables[objectKind].get(id))
        events.push({ index, kind: 'remove', objectKind, id, old: gone, new: undefined })
    }
  }
  return events
}

function isSameVersion(a: StoreObject, b: StoreObject): boolean {
  const statusVersion = (object: StoreObject) => (object.kind === 'task' ? object.statusVersion : 0)
  return a.meta.version === b.meta.version && statusVersion(a) === statusVersion(b)
}

/** Returns the object with its new times and version. A spec version of 0 is replaced with the index of the current entry. */
function withMeta(object: StoreObject, meta: StoreObject['meta']): StoreObject {
  if (object.kind === 'service' && object.specVersion === 0) return { ...object, meta, specVersion: meta.version }
  return { ...object, meta }
}

function nameOrId(object: StoreObject): string {
  if ('name' in object) return object.name
  if (!('spec' in object) || object.kind === 'task') return object.id
  return ('Name' in object.spec && object.spec.Name) || object.id
}

function notFound(objectKind: ObjectKind, id: string): Refusal {
  return { code: 'NOT_FOUND', message: `${objectKind} ${id} not found`, objectKind, id }
}

function outOfSequence(object: StoreObject, expected: number): Refusal {
  const message = `update out of sequence (${object.kind} ${object.id} is at version ${object.meta.version}, not ${expected})`
  return { code: 'OUT_OF_SEQUENCE', message, objectKind: object.kind, id: object.id }
}
