// The cluster's state: all objects with their indexes. This class only keeps objects and indexes consistent; `Store` decides which changes
// are allowed.

import type { Claim } from '../../api/kinds/claims.ts'
import { KINDS, kindOf, OBJECT_KINDS } from '../../api/kinds/kinds.ts'
import { subnetsOf } from '../../api/object-facts.ts'
import type { ObjectKind, ObjectsByKind, StoreObject } from '../../api/objects.ts'
import { CidrTree } from '../../lib/cidr-tree.ts'
import { Reservations } from './reservations.ts'
import { GroupedObjects, LogTable, ObjectTable, type Table } from './sorted-objects.ts'
import { StateHash } from './state-hash.ts'

type Tables = { readonly [K in ObjectKind]: Table<ObjectsByKind[K]> }
type Groups = { readonly [K in ObjectKind]: GroupedObjects<ObjectsByKind[K]> }

export class StoreState {
  readonly tables = forEachKind((kind) => (KINDS[kind].isLog ? new LogTable() : new ObjectTable())) as Tables
  readonly groups = forEachKind(() => new GroupedObjects()) as Groups
  /** by the key of a claim: the object that holds it */
  readonly claims = new Map<string, StoreObject>()
  readonly reservations = new Reservations()
  /** the holders are ids of networks */
  readonly subnets = new CidrTree<string>()
  readonly hash = new StateHash()

  insert(object: StoreObject, claimed: readonly Claim[] = kindOf(object).claims(object)): void {
    const table: Table<StoreObject> = this.tables[object.kind]
    const groups: GroupedObjects<StoreObject> = this.groups[object.kind]
    for (const claim of claimed) this.claims.set(claim.key, object)
    if (kindOf(object).isLog) this.hash.add(object.meta.version)
    else this.hash.changed(keyOf(object), object)
    table.put(object)
    for (const key of kindOf(object).groups(object)) groups.put(key, object)
    if (object.kind === 'task') this.reservations.add(object)
    if (object.kind === 'network') for (const cidr of subnetsOf(object)) this.subnets.add(cidr, object.id)
  }

  delete(object: StoreObject): void {
    const kind = kindOf(object)
    const groups = this.groups[object.kind]
    for (const claim of kind.claims(object)) {
      if (this.claims.get(claim.key)?.id === object.id) this.claims.delete(claim.key)
    }
    if (kind.isLog) this.hash.add(-object.meta.version)
    else this.hash.changed(keyOf(object), undefined)
    this.tables[object.kind].delete(object.id)
    for (const key of kind.groups(object)) groups.delete(key, object.id)
    if (object.kind === 'task') this.reservations.subtract(object)
    if (object.kind === 'network') for (const cidr of subnetsOf(object)) this.subnets.delete(cidr, object.id)
  }
}

function forEachKind(create: (kind: ObjectKind) => unknown): Readonly<Record<string, unknown>> {
  return Object.fromEntries(OBJECT_KINDS.map((kind) => [kind, create(kind)]))
}

function keyOf(object: StoreObject): string {
  return `${object.kind}/${object.id}`
}
