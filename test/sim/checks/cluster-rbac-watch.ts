// Checks what users' requests commit. It knows nothing of the product's rules or records: each transaction begins by creating a marker
// and ends by removing it, so the events between the two are that request's.

import type { Service, Stack, User } from '../../../src/api/objects.ts'
import type { Rights } from '../../../src/api/rbac/rights.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import type { StoreEvent, StoreView, Transaction } from '../../../src/manager/store/types.ts'
import { aConfig } from '../../support/objects.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { type ClusterProperty, ClusterViolation } from '../world/cluster-violation.ts'
import { VolumeOwnerWatch } from './cluster-volume-owners.ts'

/** the smallest limit that a cluster can set */
export const AUDIT_RECORDS = 100

export interface WatchedRequest {
  readonly id: string
  readonly text: string
  /** as the audit log names the caller */
  readonly by: string
  /** the user whose rights count, and his certificate unless an admin tries them; undefined for a machine */
  readonly user?: { readonly name: string; readonly serial: string | undefined } | undefined
  /** the user whose access the request changes */
  readonly about?: string | undefined
}

interface Marked {
  readonly request: WatchedRequest
  readonly isRestricted: boolean
}

/** The state between two events. A restore or a forced cluster begins a new history. */
interface History {
  /** The state was taken from the store after this entry. */
  readonly loadedAt: number
  readonly users: Map<string, User>
  readonly stacks: Map<string, Stack>
  /** ids of requests */
  readonly committed: Set<string>
}

export class RbacWatch {
  readonly #cluster: SimulatedCluster
  readonly #owners: VolumeOwnerWatch
  readonly #marked = new Map<string, Marked>()
  readonly #histories: History[] = []
  #open: { readonly marked: Marked; readonly events: StoreEvent[] } | undefined

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
    this.#owners = new VolumeOwnerWatch(cluster)
    cluster.observers.add((event, view) => this.#observe(event, view))
  }

  mark(transaction: Transaction, request: WatchedRequest, rights: Rights): Transaction {
    const id = `marker-${this.#marked.size}`
    this.#marked.set(id, { request, isRestricted: rights.role !== 'admin' })
    return [{ kind: 'create', object: aConfig(id) }, ...transaction, { kind: 'remove', objectKind: 'config', id }]
  }

  /** The caller was told that the request is done, after it had proposed a change. */
  acknowledged({ id, text }: WatchedRequest): void {
    if (!this.#histories[this.#cluster.rewinds]?.committed.has(id))
      violate('a change has one record', `${text} is acknowledged and not committed`)
  }

  /** What must still settle when the faults are over. */
  complaints(): readonly string[] {
    const view = this.#cluster.leader()?.manager?.store
    const records = view?.count('audit') ?? 0
    return records > AUDIT_RECORDS ? [`the audit log has ${records} records`] : []
  }

  get #history(): History {
    return this.#histories[this.#cluster.rewinds]!
  }

  #observe(event: StoreEvent, view: StoreView): void {
    this.#histories[this.#cluster.rewinds] ??= historyFrom(view)
    const marked = this.#marked.get(event.id)
    if (marked && event.new) this.#open = { marked, events: [] }
    else if (this.#open && marked) {
      this.#checkRecord(this.#open.marked, this.#open.events)
      this.#open = undefined
    } else {
      this.#open?.events.push(event)
      if (event.index === this.#history.loadedAt) return
      if (this.#open?.marked.isRestricted) this.#checkRight(this.#open.marked.request, event)
      this.#owners.observe(event, this.#open?.marked.isRestricted === true, this.#history.stacks)
      this.#follow(event)
    }
    if (event.objectKind !== 'audit') return
    if (event.kind === 'remove') this.#cluster.mark('audit: a record is trimmed')
    if (view.count('audit') > 2 * AUDIT_RECORDS) violate('the audit log is bounded', `${view.count('audit')} records`)
  }

  #follow({ old, new: next }: StoreEvent): void {
    const history = this.#history
    const object = next ?? old
    if (object?.kind === 'stack') keep(history.stacks, object, next !== undefined)
    if (object?.kind !== 'user') return
    const before = accessesOf(history)
    keep(history.users, object, next !== undefined)
    const after = accessesOf(history)
    for (const name of new Set([...before.keys(), ...after.keys()])) {
      if (before.get(name) !== after.get(name) && name !== this.#open?.marked.request.about)
        violate('an access changes only on request', `${name}: ${before.get(name)} → ${after.get(name)}`)
    }
  }

  /** Checks by the rights and exceptions that the store has at the moment of the change. */
  #checkRight({ text, user: caller }: WatchedRequest, { objectKind, old, new: next }: StoreEvent): void {
    if (objectKind === 'audit') return
    const exceeds = (why: string): never => violate('a user stays within his rights', `${text}: ${why}`)
    const user = this.#history.users.get(caller?.name ?? '') ?? exceeds('he is removed')
    if (caller?.serial !== undefined && caller.serial !== user.certificate?.serial) exceeds('his certificate has ended')
    const { role, stacks } = user.rights
    const [before, after] = [old, next].map((one) => (!one || one.kind === 'service' ? one : exceeds(`a ${one.kind}`)))
    for (const service of [before, after]) {
      if (service && stacks && !stacks.includes(stackOf(service))) exceeds(`${stackOf(service)} is not his stack`)
    }
    if (before && after && stackOf(before) !== stackOf(after)) exceeds('the service changes its stack')
    const known = before ? [before, { ...before, spec: before.previousSpec ?? before.spec }] : []
    const scalesOrRollsBack =
      after && known.some((one) => imageOf(one) === imageOf(after) && portOf(one) === portOf(after))
    if (role === 'viewer' || (role === 'operator' && !scalesOrRollsBack)) exceeds(`his role is ${role}`)
    const port = portOf(after)
    if (after && port !== undefined && port !== portOf(before)) {
      if (!this.#history.stacks.get(stackOf(after))?.exceptions.ports.includes(`${port}/tcp`))
        exceeds(`the stack may not publish ${port}`)
      this.#cluster.mark('rbac: a change needs an exception')
    }
    this.#cluster.mark(`rbac: a change by a restricted ${role}`)
  }

  #checkRecord({ request: { id, text, by } }: Marked, events: readonly StoreEvent[]): void {
    const wrong = (why: string): never => violate('a change has one record', `${text}: ${why}`)
    const { committed } = this.#history
    if (committed.has(id)) wrong('it is committed twice')
    committed.add(id)
    const records = events.flatMap(({ new: next }) => (next?.kind === 'audit' ? [next] : []))
    if (records.length !== 1) wrong(`it has ${records.length} records`)
    for (const { user, json } of records) {
      if (user !== by) wrong(`its record names ${user}`)
      const unnamed = events.find((event) => event.objectKind !== 'audit' && !json.includes(event.id))
      if (unnamed) wrong(`its record lacks the ${unnamed.objectKind} ${unnamed.id}`)
    }
  }
}

function historyFrom(view: StoreView): History {
  return {
    loadedAt: view.index,
    users: new Map(view.list('user').map((user) => [user.name, user])),
    stacks: new Map(view.list('stack').map((stack) => [stack.name, stack])),
    committed: new Set(),
  }
}

/** By name: the certificate and the rights of each user. */
function accessesOf({ users }: History): ReadonlyMap<string, string> {
  const accesses = new Map<string, string>()
  for (const { name, certificate, rights } of users.values())
    accesses.set(name, `${certificate?.serial} ${rights.role} ${rights.stacks?.join() ?? 'all'}`)
  return accesses
}

function keep<T extends User | Stack>(byName: Map<string, T>, object: T, exists: boolean): void {
  if (exists) byName.set(object.name, object)
  else byName.delete(object.name)
}

function stackOf({ spec }: Service): string {
  return spec.Labels?.[STACK_LABEL] ?? ''
}

function imageOf({ spec }: Service): string | undefined {
  return spec.TaskTemplate?.ContainerSpec?.Image
}

function portOf(service: Service | undefined): number | undefined {
  return service?.spec.EndpointSpec?.Ports?.[0]?.PublishedPort
}

function violate(property: ClusterProperty, detail: string): never {
  throw new ClusterViolation(property, detail)
}
