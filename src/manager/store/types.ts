// The store's vocabulary: changes, refusals, views and events.

import type { ClaimCode, NamedKind } from '../../api/kinds/claims.ts'
import type { Audit, ObjectKind, ObjectsByKind, StoreObject, Task, TaskStatus } from '../../api/objects.ts'
import type { AssignmentMarks, WorkerNotes } from '../../api/worker-task.ts'
import type { ReadonlyCidrTree } from '../../lib/ip/cidr-tree.ts'

/** Forbids the fields of `T`. To leave them out is not enough, because a value may have more fields than its type. */
type Without<T> = { readonly [Field in keyof T]?: never }

export type StorableStatus = TaskStatus & Without<WorkerNotes>

/**
 * An object that may be written to the store. The compiler refuses a task with a field of api/worker-task.ts. It cannot see such a field in
 * a value that is declared as a plain `Task`, so managers compute those fields apart from the task, and add them only where they use them.
 */
export type Storable =
  | Exclude<StoreObject, Task>
  | (Task & Without<AssignmentMarks> & { readonly status: StorableStatus })

/**
 * One change of one object. `expectedVersion` is the `meta.version` that the proposer has read; the transaction is refused if the object
 * has changed since.
 */
export type Change =
  /**
   * Refused if an object with this id exists (EXISTS), or if another object already has something that must be unique,
   * such as the name. `apply` sets `meta.version`.
   */
  | { readonly kind: 'create'; readonly object: Storable }
  /** Replaces the object, except a task's `status`, which only `task-status` changes. */
  | { readonly kind: 'update'; readonly object: Storable; readonly expectedVersion: number }
  | { readonly kind: 'remove'; readonly objectKind: ObjectKind; readonly id: string; readonly expectedVersion?: number }
  /**
   * Sets a task's observed state, which can only advance. A status with an earlier state is ignored without an error,
   * and so is the status of a removed task.
   */
  | { readonly kind: 'task-status'; readonly taskId: string; readonly status: StorableStatus }
  /**
   * Changes nothing. Refuses the transaction if the object was changed or removed since `expectedVersion`, for example
   * a network that a new service uses.
   */
  | { readonly kind: 'check'; readonly objectKind: ObjectKind; readonly id: string; readonly expectedVersion: number }

/** Changes that are applied together or not at all: at most 200, optionally followed by the creation of their audit record. */
export type Transaction = readonly Change[]

export const MAX_CHANGES_PER_ENTRY = 200

/** The change that stores `object`, an edited copy of a stored object. It is refused if the stored object has changed since it was read. */
export function updateTo(object: Storable): Change {
  return { kind: 'update', object, expectedVersion: object.meta.version }
}

export function auditRecordOf(transaction: Transaction): Audit | undefined {
  const last = transaction.at(-1)
  return last?.kind === 'create' && last.object.kind === 'audit' ? last.object : undefined
}

export type RefusalCode = 'OUT_OF_SEQUENCE' | 'NOT_FOUND' | ClaimCode | 'RESOURCES_CONFLICT' | 'IN_USE' | 'MALFORMED'

export type TransactionResult =
  | { readonly kind: 'applied'; readonly index: number }
  | {
      readonly kind: 'refused'
      readonly code: RefusalCode
      readonly message: string
      readonly objectKind: ObjectKind | undefined
      readonly id: string | undefined
    }

/**
 * One change of an object, by an entry or by loading a snapshot. Subscribers get one event for each change, in order.
 */
export interface StoreEvent {
  readonly index: number
  readonly kind: 'create' | 'update' | 'remove'
  readonly objectKind: ObjectKind
  readonly id: string
  /** the object before the change; undefined for `create` */
  readonly old: StoreObject | undefined
  /** the object after the change; undefined for `remove` */
  readonly new: StoreObject | undefined
  /** the user who made the change, from the transaction's audit record; undefined for the managers' own changes and for snapshots */
  readonly user?: string
}

/** The event's object before and after the change; both are undefined if it is of another kind. */
export function objectsOf<K extends ObjectKind>(
  event: StoreEvent,
  kind: K,
): { readonly old?: ObjectsByKind[K]; readonly next?: ObjectsByKind[K] } {
  return event.objectKind === kind ? { old: event.old as ObjectsByKind[K], next: event.new as ObjectsByKind[K] } : {}
}

/**
 * A read-only view of the applied state. Synchronous code sees a single consistent version, and objects never change after they were read.
 * Lists are sorted by id unless noted otherwise, so that decisions are deterministic.
 */
export interface StoreView {
  /** index of the last applied entry */
  readonly index: number
  get<K extends ObjectKind>(kind: K, id: string): ObjectsByKind[K] | undefined
  /** all objects of a kind, sorted by id; audit records in the order of their arrival */
  list<K extends ObjectKind>(kind: K): readonly ObjectsByKind[K][]
  count(kind: ObjectKind): number
  /** approximate size of all objects of the kind in a backup, including those that the caller's rights hide */
  sizeBytes(kind: ObjectKind): number
  /**
   * The version of the node's record at which its spec last changed. The result may differ between managers, because a manager knows no
   * versions from before the snapshot that it has loaded.
   */
  specUnchangedSince(node: ObjectsByKind['node']): number
  /** finds an object by its unique name; case matters only for users and stacks */
  byName<K extends NamedKind>(kind: K, name: string): ObjectsByKind[K] | undefined
  /** the services that the HTTP proxy sends requests to */
  httpBackends(): readonly ObjectsByKind['service'][]
  cluster(): ObjectsByKind['cluster'] | undefined
  tasksOfService(serviceId: string): readonly ObjectsByKind['task'][]
  tasksOfNode(nodeId: string): readonly ObjectsByKind['task'][]
  tasksOfSlot(serviceId: string, slot: number): readonly ObjectsByKind['task'][]
  /** tasks without a node whose status says that they wait for a volume's move, which may be over */
  tasksAwaitingMove(): readonly ObjectsByKind['task'][]
  servicesUsingSecret(secretId: string): readonly ObjectsByKind['service'][]
  servicesUsingConfig(configId: string): readonly ObjectsByKind['service'][]
  servicesUsingNetwork(networkId: string): readonly ObjectsByKind['service'][]
  /** The nodes with this host name. There may be several, for example if a machine has left and joined again. */
  nodesNamed(hostname: string): readonly ObjectsByKind['node'][]
  /** nodes that are managers by their spec, their role or their membership; the three differ while a role changes */
  managers(): readonly ObjectsByKind['node'][]
  /** services with a mount of this source, before templates are expanded */
  servicesMounting(source: string): readonly ObjectsByKind['service'][]
  servicesOfStack(stack: string): readonly ObjectsByKind['service'][]
  /** the stack's releases, sorted by release number */
  releasesOf(stack: string): readonly ObjectsByKind['release'][]
  revisionsOf(stack: string): readonly ObjectsByKind['revision'][]
  /** services whose current or previous spec mounts a volume of this name, followed by all services with a template in a volume's name */
  servicesThatMayMount(volumeName: string): readonly ObjectsByKind['service'][]
  /** services that ask for this published port or have it, in any mode */
  servicesWithPort(protocol: string, publishedPort: number): readonly ObjectsByKind['service'][]
  /** tasks with an attachment to the network, including tasks that have ended */
  tasksUsingNetwork(networkId: string): readonly ObjectsByKind['task'][]
  ingressNetwork(): ObjectsByKind['network'] | undefined
  networkWithVni(vni: number): ObjectsByKind['network'] | undefined
  /** the subnets of all networks with the networks' ids, including networks that the caller's rights hide */
  subnets(): ReadonlyCidrTree<string>
  /** the service that publishes this port in ingress mode */
  servicePublishing(protocol: string, publishedPort: number): ObjectsByKind['service'] | undefined
  volumeAt(nodeId: string, name: string): ObjectsByKind['volume'] | undefined
  volumesNamed(name: string): readonly ObjectsByKind['volume'][]
  volumesKeptFrom(name: string): readonly ObjectsByKind['volume'][]
  volumesOfNode(nodeId: string): readonly ObjectsByKind['volume'][]
  volumesCopiedTo(nodeId: string): readonly ObjectsByKind['volume'][]
  volumesOfService(name: string): readonly ObjectsByKind['volume'][]
  volumesOfSlot(serviceName: string, slot: number): readonly ObjectsByKind['volume'][]
  /** the folders that a slot of the service had to leave */
  volumesLeftBy(serviceName: string): readonly ObjectsByKind['volume'][]
  /** volumes that are being moved or restored */
  movingVolumes(): readonly ObjectsByKind['volume'][]
}

/** The only way to change the store, for the leader's control loops and for API requests. */
export interface Proposer {
  /**
   * Commits the transaction and applies it on this manager, completely or not at all.
   * @returns index of the entry
   * @throws {CodedError} a RefusalCode if `apply` refused the transaction; NOT_LEADER, NO_LEADER, PROPOSAL_DROPPED, PROPOSAL_QUEUE_FULL
   *   (retryable, not applied); PROPOSAL_UNKNOWN (may still be applied); TRANSACTION_TOO_LARGE
   */
  propose(transaction: Transaction): Promise<number>
}
