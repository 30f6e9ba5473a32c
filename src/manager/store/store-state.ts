// The cluster's state: all objects with their indexes. This class only keeps objects and indexes consistent; `Store` decides which changes
// are allowed.

import { hash as digest } from 'node:crypto'
import type { Claim } from '../../api/kinds/claims.ts'
import { KINDS, kindOf, OBJECT_KINDS } from '../../api/kinds/kinds.ts'
import { subnetsOf } from '../../api/object-facts.ts'
import type { ObjectKind, ObjectsByKind, StoreObject, Task } from '../../api/objects.ts'
import { encodeTransient } from '../../lib/encoding/codec.ts'
import { CidrTree } from '../../lib/ip/cidr-tree.ts'
import { objectBytes } from './object-size.ts'
import { Reservations } from './reservations.ts'
import { GroupedObjects, LogTable, ObjectTable, type Table } from './sorted-objects.ts'
import { storedForm } from './stored-forms.ts'

type Tables = { readonly [K in ObjectKind]: Table<ObjectsByKind[K]> }
type Groups = { readonly [K in ObjectKind]: GroupedObjects<ObjectsByKind[K]> }

export class StoreState {
  readonly tables = forEachKind((kind) => (KINDS[kind].isLog ? new LogTable() : new ObjectTable())) as Tables
  readonly groups = forEachKind(() => new GroupedObjects()) as Groups
  /** by the key of a claim: the id of the object that holds it */
  readonly claims = new Map<string, string>()
  readonly reservations = new Reservations()
  /** the subnets of all networks, each with its network's id */
  readonly subnets = new CidrTree<string>()
  readonly hash = new StateHash()
  readonly sizeBytes = forEachKind(() => 0) as Record<ObjectKind, number>

  /**
   * Stores the object.
   * @param old its stored version, if it has one
   */
  put(object: StoreObject, old?: StoreObject, claimed: readonly Claim[] = kindOf(object).claims(object)): void {
    const table: Table<StoreObject> = this.tables[object.kind]
    const groups: GroupedObjects<StoreObject> = this.groups[object.kind]
    const keys = kindOf(object).groups(object)
    if (old) this.#release(old, keys, claimed)
    for (const claim of claimed) this.claims.set(claim.key, object.id)
    if (kindOf(object).isLog) this.hash.add(object.meta.version)
    else this.hash.insert(object)
    table.put(object)
    this.sizeBytes[object.kind] += objectBytes(object)
    for (const key of keys) groups.put(key, object)
    if (object.kind === 'task') this.reservations.add(object)
    if (object.kind === 'network') for (const cidr of subnetsOf(object)) this.subnets.add(cidr, object.id)
  }

  /** A faster `put` for a task whose groups, claims and reservations stay the same, as with most status changes. */
  swap(old: Task, next: Task): void {
    this.hash.delete(old)
    this.hash.insert(next)
    this.tables.task.put(next)
    for (const key of KINDS.task.groups(next)) this.groups.task.swap(key, old, next)
  }

  delete(object: StoreObject): void {
    this.#release(object, [], [])
    this.tables[object.kind].delete(object.id)
  }

  /** Saves memory: returns a copy of a task that reuses the equal fields of its old version, or of another task with the same spec. */
  sharing(object: StoreObject, old?: StoreObject): StoreObject {
    if (object.kind !== 'task') return object
    const isSibling = ({ specVersion }: Task): boolean => specVersion === object.specVersion
    const model = old ?? this.groups.task.find(`service/${object.serviceId}`, isSibling)
    return model ? withPartsOf(model, object) : object
  }

  /**
   * Takes the object out of the indexes, the size and the hash. Groups and claims that its next version keeps are left in place, because
   * replacing an entry of a large map is cheaper than deleting and adding it.
   */
  #release(object: StoreObject, keptGroups: readonly string[], keptClaims: readonly Claim[]): void {
    const kind = kindOf(object)
    this.sizeBytes[object.kind] -= objectBytes(object)
    for (const [at, { key }] of kind.claims(object).entries()) {
      if (key !== keptClaims[at]?.key && this.claims.get(key) === object.id) this.claims.delete(key)
    }
    for (const [at, key] of kind.groups(object).entries()) {
      if (key !== keptGroups[at]) this.groups[object.kind].delete(key, object.id)
    }
    if (kind.isLog) this.hash.add(-object.meta.version)
    else this.hash.delete(object)
    if (object.kind === 'task') this.reservations.subtract(object)
    if (object.kind === 'network') for (const cidr of subnetsOf(object)) this.subnets.delete(cidr, object.id)
  }
}

function forEachKind(create: (kind: ObjectKind) => unknown): Readonly<Record<string, unknown>> {
  return Object.fromEntries(OBJECT_KINDS.map((kind) => [kind, create(kind)]))
}

// Each task arrives with its own copy of its spec, labels and names. Objects never change, so equal parts can be one object in memory.

/** A copy of `object` with the model's value in each field that is equal. Its encoding, and so the state's hash, stays the same. */
function withPartsOf<T extends object>(model: T, object: T): T {
  const copy = { ...object }
  for (const field of Object.keys(copy) as (keyof T)[])
    if (hasSameEncoding(copy[field], model[field])) copy[field] = model[field]
  return copy
}

/** Whether both values encode to the same bytes. Unlike with `isDeepStrictEqual`, the order of fields matters. */
function hasSameEncoding(a: unknown, b: unknown): boolean {
  if (a === b) return true
  if (Array.isArray(a))
    return Array.isArray(b) && a.length === b.length && a.every((x, at) => hasSameEncoding(x, b[at]))
  if (!isRecord(a) || !isRecord(b)) return false
  // Avoid `for … in`: it gives V8 too little type feedback, so V8 would deoptimize this function again and again.
  const [fields, others] = [Object.keys(a), Object.keys(b)]
  return (
    fields.length === others.length &&
    fields.every((field, at) => field === others[at] && hasSameEncoding(a[field], b[field]))
  )
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}

function objectHash(object: StoreObject): bigint {
  // A digest as a string is faster than a Buffer, which needs its own allocation outside the heap.
  return Buffer.from(digest('sha1', encodeTransient(storedForm(object)), 'binary'), 'binary').readBigUInt64LE(0)
}

/**
 * A hash of the whole state: the sum (mod 2^64) of the objects' hashes, so that after a change only the changed objects have to be hashed.
 * Managers compare their hashes at the same Raft index, to detect a manager whose state differs.
 */
class StateHash {
  readonly #hashes = new Map<StoreObject, bigint>()
  /** The objects that have been unchanged longest come first, because they are the least likely to change again. */
  readonly #unhashed = new Set<StoreObject>()
  #sum = 0n

  /** number of objects whose hash has not been computed yet */
  get pending(): number {
    return this.#unhashed.size
  }

  /** The object's hash is computed later, and not at all if it is deleted before. */
  insert(object: StoreObject): void {
    this.#unhashed.add(object)
  }

  delete(object: StoreObject): void {
    if (this.#unhashed.delete(object)) return
    this.#sum -= this.#hashes.get(object) ?? 0n
    this.#hashes.delete(object)
  }

  /**
   * Adds a number to the hash. Objects of log kinds, such as audit records, are not hashed, and add only their version. To remove it, add
   * the negated number.
   */
  add(number: number): void {
    this.#sum += BigInt(number)
  }

  /** Computes up to `limit` hashes, so that `value` has little left to do. */
  work(limit: number): void {
    let left = limit
    for (const object of this.#unhashed) {
      if (left-- <= 0) return
      const hash = objectHash(object)
      this.#unhashed.delete(object)
      this.#hashes.set(object, hash)
      this.#sum += hash
    }
  }

  /** 16 hexadecimal digits */
  value(): string {
    this.work(Number.POSITIVE_INFINITY)
    this.#sum = BigInt.asUintN(64, this.#sum)
    return this.#sum.toString(16).padStart(16, '0')
  }
}
