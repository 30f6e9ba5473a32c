// The data plane records that nodes with a session need. The records are grouped in scopes: one for each network, which also has the peer
// records of the nodes on it, and three kinds of scopes with only peer records. A peer record says how to reach one node. A scope is built
// from the store when the first node follows (subscribes to) it, and is then kept up to date with events. So a change causes work only for
// the nodes that it concerns.

import { isDeepStrictEqual } from 'node:util'
import { withMember } from '../../api/messages/resumption.ts'
import type { ConnectionHold, DataPlaneKey } from '../../api/networks/data-plane.ts'
import { hasLimitedPorts } from '../../api/networks/ports-on-node.ts'
import { isUnknown } from '../../api/object-facts.ts'
import type { Node, StoreObject, Task } from '../../api/objects.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { SetMap } from '../../lib/collections/set-map.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { type Concession, concessions } from '../tasks/contests.ts'
import { isBypassed } from '../tasks/missing-node.ts'
import { getsTraffic, hasEndpoints } from '../tasks/serving.ts'
import { isDown } from '../tasks/slots.ts'
import { isSameEntry, type RecordEntry, recordEntry } from './assignments-frame.ts'
import { deriveRecord, networksOfService, type RoutePortsOf } from './data-plane-records.ts'
import { PeerDirectory } from './peer-directory.ts'

/**
 * The names of the scopes that have only peer records: of all nodes, of the hubs (peer-directory.ts), and of one node (`ownScope`). Every
 * other scope is named by a network's id.
 */
export const ALL_PEERS = '/all'
export const HUBS = '/hubs'
export function ownScope(nodeId: string): string {
  return `/node/${nodeId}`
}

export interface ChangedRecord {
  readonly scope: string
  readonly key: DataPlaneKey
  /** number of nodes that the change concerns */
  readonly reach: number
  /** True if the record is an end point on a node that is down. Until other nodes learn this, the connections that they send to it fail. */
  readonly isUrgent: boolean
}

export interface RecordFollower {
  readonly nodeId: string
  /** A record in a followed scope was added, changed or removed. */
  recordChanged(change: ChangedRecord): void
}

/** The digests of a scope's peer records, and of all its other records. */
interface ScopeDigests {
  peers: number
  others: number
}

/** A scope as its followers read it. The index keeps it up to date until its last follower leaves. */
export interface FollowedScope {
  /** The scope's records, by `key.id`. */
  readonly entries: ReadonlyMap<string, RecordEntry>
  readonly digests: Readonly<ScopeDigests>
}

interface Scope extends FollowedScope {
  readonly name: string
  readonly entries: Map<string, RecordEntry>
  /** For each node id, the number of end points that the node has in this scope. */
  readonly nodes: Map<string, number>
  readonly followers: Set<RecordFollower>
  readonly digests: ScopeDigests
}

export class DataPlaneIndex {
  readonly #view: StoreView
  readonly #peers: PeerDirectory
  readonly #scopes = new Map<string, Scope>()
  readonly #routePortsOf: RoutePortsOf | undefined
  /** The ids of the services that have `liveSpecs`. Only their ports and aliases can be contested. */
  readonly #changing = new Set<string>()
  #concessions: ReadonlyMap<string, readonly Concession[]> = new Map()
  /** by service id */
  readonly #holds = new Map<string, ConnectionHold>()
  /** The ids of the tasks whose records depend on the other tasks of their slot (silent-task.ts), by `slotKey`. */
  readonly #silent = new SetMap()
  /** The ids of the services whose records name the nodes of a port. */
  readonly #limited = new Set<string>()

  constructor(view: StoreView, smallUpTo?: number, routePortsOf?: RoutePortsOf) {
    this.#routePortsOf = routePortsOf
    this.#view = view
    this.#peers = new PeerDirectory(view, smallUpTo)
  }

  /** Call this before the first `join`, and pass all later events to `observe`. */
  load(): void {
    this.#peers.load()
    for (const { id, liveSpecs } of this.#view.list('service')) if (liveSpecs) this.#changing.add(id)
    this.#settleContests()
  }

  clear(): void {
    this.#peers.clear()
    this.#changing.clear()
    this.#holds.clear()
    this.#silent.clear()
    this.#limited.clear()
  }

  setHold(serviceId: string, hold: ConnectionHold | undefined): void {
    if (isDeepStrictEqual(hold, this.#holds.get(serviceId))) return
    if (hold) this.#holds.set(serviceId, hold)
    else this.#holds.delete(serviceId)
    this.#refreshService(serviceId)
  }

  #refreshService(serviceId: string): void {
    const service = this.#view.get('service', serviceId)
    for (const networkId of [this.#view.ingressNetwork()?.id ?? '', ...(service ? networksOfService(service) : [])])
      this.#refresh(networkId, { kind: 'overlay-service', id: `${serviceId}/${networkId}` })
  }

  isHub(nodeId: string): boolean {
    return this.#peers.isHub(nodeId)
  }

  /** Returns the scope, and tells the follower of all later changes. */
  join(name: string, follower: RecordFollower): FollowedScope {
    const scope = this.#scopes.get(name) ?? this.#build(name, follower.nodeId)
    scope.followers.add(follower)
    return scope
  }

  leave(name: string, follower: RecordFollower): void {
    const scope = this.#scopes.get(name)
    scope?.followers.delete(follower)
    if (scope?.followers.size === 0) this.#scopes.delete(name)
  }

  /** The nodes that follow any of these scopes. */
  followers(names: readonly string[]): ReadonlySet<string> {
    return new Set(names.flatMap((name) => [...(this.#scopes.get(name)?.followers ?? [])].map(({ nodeId }) => nodeId)))
  }

  /** Updates the records after a change of the store. The view must already contain the change. */
  observe(event: StoreEvent): void {
    switch (event.objectKind) {
      case 'node':
        this.#nodeChanged(event)
        break
      case 'network':
        this.#refresh(event.id, { kind: 'overlay-network', id: event.id })
        // Tasks that are still stopping can outlive their network, but their end points must not.
        if (!event.new) for (const { id } of this.#view.tasksUsingNetwork(event.id)) this.#refreshEndpoint(id, event.id)
        for (const id of this.#externalBackends()) this.#refreshService(id)
        break
      case 'service':
        if (this.#view.get('service', event.id)?.liveSpecs) this.#changing.add(event.id)
        else this.#changing.delete(event.id)
        this.#settleContests()
        for (const networkId of concerned(event, (object) =>
          object.kind === 'service' ? networksOfService(object) : [],
        ))
          this.#refresh(networkId, { kind: 'overlay-service', id: `${event.id}/${networkId}` })
        if (isExternal(event.old) || isExternal(event.new)) this.#refreshService(event.id)
        this.#backendChanged(event)
        if (replicasOf(event.old) !== replicasOf(event.new))
          for (const slot of new Set(this.#view.tasksOfService(event.id).map(slotKey))) this.#refreshSilent(slot)
        break
      case 'task':
        for (const networkId of concerned(event, attachedTo)) this.#refreshEndpoint(event.id, networkId)
        this.#slotChanged(event)
        this.#externalTaskChanged(event)
        if (isServed(event.old) !== isServed(event.new)) this.#settleContests()
        break
      case 'cluster':
        if (encryptionOf(event.old) !== encryptionOf(event.new))
          for (const { id } of this.#view.list('node')) this.#peerChanged(id)
        break
      case 'volume':
        if (hasCopies(event.old) !== hasCopies(event.new)) this.#claimantsChanged(event.new ?? event.old)
        break
      case 'stack':
        for (const stack of new Set([event.old, event.new].flatMap((one) => (one?.kind === 'stack' ? one.name : []))))
          for (const { id } of this.#view.servicesOfStack(stack)) this.#refreshService(id)
        if (allowsOutside(event.old) !== allowsOutside(event.new)) this.#copyChanged(event.new ?? event.old)
        break
      case 'secret':
      case 'config':
      case 'certificate':
      case 'user':
      case 'release':
      case 'revision':
      case 'audit':
      case 'channel':
      case 'repository':
        break
    }
  }

  /**
   * End point records contain some data of their node (`factsOf`), so they are refreshed when this data changes. All
   * other data of the node is only in its peer record.
   */
  #nodeChanged({ id, old, new: next }: StoreEvent): void {
    this.#peerChanged(id)
    if (identityOf(old) !== identityOf(next)) for (const one of [...this.#limited]) this.#refreshService(one)
    const before = old?.kind === 'node' ? factsOf(old) : ''
    const after = next?.kind === 'node' ? factsOf(next) : ''
    if (before === after) return
    const tasks = this.#view.tasksOfNode(id)
    for (const task of tasks) for (const networkId of attachedTo(task)) this.#refreshEndpoint(task.id, networkId)
    for (const slot of new Set(tasks.filter(getsTraffic).map(slotKey))) this.#refreshSilent(slot)
  }

  #peerChanged(id: string): void {
    for (const nodeId of this.#peers.refresh(id)) {
      const networks = new Set(this.#view.tasksOfNode(nodeId).flatMap(attachedTo))
      for (const name of [ALL_PEERS, HUBS, ownScope(nodeId), ...networks]) {
        const scope = this.#scopes.get(name)
        if (scope) this.#refreshPeer(scope, nodeId)
      }
    }
  }

  #slotChanged({ id, old, new: next }: StoreEvent): void {
    const task = next ?? old
    if (task?.kind !== 'task') return
    if (task.joinedTaskId !== undefined) this.#refreshTask(task.joinedTaskId)
    if (!next) this.#silent.delete(slotKey(task), id)
    if (siblingState(old) !== siblingState(next)) this.#refreshSilent(slotKey(task))
  }

  /** The names of an external service change when its last task has ended. */
  #externalTaskChanged({ old, new: next }: StoreEvent): void {
    const task = next ?? old
    if (task?.kind !== 'task' || isReachable(old) === isReachable(next)) return
    if (isExternal(this.#view.get('service', task.serviceId))) this.#refreshService(task.serviceId)
  }

  /** The ids of the services whose records on the ingress network list the subnets of all networks. */
  #externalBackends(): readonly string[] {
    return this.#view.httpBackends().flatMap((service) => (isExternal(service) ? service.id : []))
  }

  /** A silent task whose volume has copies gets no connections. */
  #claimantsChanged(volume: StoreEvent['old']): void {
    for (const { serviceId, slot } of volume?.kind === 'volume' ? volume.slots : [])
      for (const key of new Set(this.#view.tasksOfSlot(serviceId, slot).map(slotKey))) this.#refreshSilent(key)
  }

  /** Reads all tasks, because those of a removed service may still run. */
  #copyChanged(stack: StoreEvent['old']): void {
    if (stack?.kind !== 'stack') return
    for (const { id, serviceLabels } of this.#view.list('task'))
      if (serviceLabels[STACK_LABEL] === stack.name) this.#refreshTask(id)
  }

  #refreshSilent(slot: string): void {
    for (const id of [...this.#silent.of(slot)]) this.#refreshTask(id)
  }

  #refreshTask(id: string): void {
    for (const { networkId } of this.#view.get('task', id)?.attachments ?? []) this.#refreshEndpoint(id, networkId)
  }

  #settleContests(): void {
    const before = this.#concessions
    this.#concessions = concessions(
      this.#view,
      [...this.#changing].flatMap((id) => this.#view.get('service', id) ?? []),
    )
    for (const id of new Set([...this.#concessions.keys(), ...before.keys()])) {
      const service = this.#view.get('service', id)
      if (!service || isDeepStrictEqual(before.get(id), this.#concessions.get(id))) continue
      for (const networkId of networksOfService(service))
        this.#refresh(networkId, { kind: 'overlay-service', id: `${id}/${networkId}` })
    }
  }

  /** The end points of a back end contain the ports of its routes. */
  #backendChanged({ id, old, new: next }: StoreEvent): void {
    if (old?.kind !== 'service' || next?.kind !== 'service' || ![old.httpRole, next.httpRole].includes('backend'))
      return
    if (old.specVersion === next.specVersion && isDeepStrictEqual(old.liveSpecs, next.liveSpecs)) return
    const ingressId = this.#view.ingressNetwork()?.id ?? ''
    for (const task of this.#view.tasksOfService(id)) this.#refreshEndpoint(task.id, ingressId)
  }

  #build(name: string, nodeId: string): Scope {
    const scope: Scope = {
      name,
      entries: new Map(),
      nodes: new Map(),
      followers: new Set(),
      digests: { peers: 0, others: 0 },
    }
    this.#scopes.set(name, scope)
    if (name === ALL_PEERS || name === HUBS) for (const id of this.#peers.nodeIds()) this.#refreshPeer(scope, id)
    else if (name === ownScope(nodeId)) this.#refreshPeer(scope, nodeId)
    else {
      this.#refresh(name, { kind: 'overlay-network', id: name })
      const users = this.#view.servicesUsingNetwork(name).map((service) => service.id)
      for (const id of [...users, ...this.#holds.keys(), ...this.#externalBackends()])
        this.#refresh(name, { kind: 'overlay-service', id: `${id}/${name}` })
      for (const { id } of this.#view.tasksUsingNetwork(name)) this.#refreshEndpoint(id, name)
    }
    return scope
  }

  #refresh(name: string, key: DataPlaneKey): void {
    const scope = this.#scopes.get(name)
    if (!scope) return
    const record = deriveRecord(this.#view, key, { concessions: this.#concessions, holds: this.#holds })
    if (key.kind === 'overlay-service' && name === this.#view.ingressNetwork()?.id) {
      const [serviceId = ''] = key.id.split('/')
      if (record?.kind === 'overlay-service' && hasLimitedPorts(record.service)) this.#limited.add(serviceId)
      else this.#limited.delete(serviceId)
    }
    this.#put(scope, key, record && recordEntry(record, ''))
  }

  /** A node's peer record is added with its first end point on the network, and removed with its last. */
  #refreshEndpoint(taskId: string, networkId: string): void {
    const scope = this.#scopes.get(networkId)
    if (!scope) return
    const key: DataPlaneKey = { kind: 'end-point', id: `${taskId}/${networkId}` }
    const record = deriveRecord(this.#view, key, { routePortsOf: this.#routePortsOf })
    const before = scope.entries.get(key.id)
    const task = this.#view.get('task', taskId)
    const after = record && recordEntry(record, task?.nodeId ?? '')
    if (task) this.#noteSilence(task)
    this.#put(scope, key, after, record?.kind === 'end-point' && record.endpoint.lost === true)
    if (before?.nodeId === after?.nodeId) return
    if (before) this.#countEndpoint(scope, before.nodeId, -1)
    if (after) this.#countEndpoint(scope, after.nodeId, 1)
  }

  #noteSilence(task: Task): void {
    const isSilent = hasEndpoints(task) && (isUnknown(task) || isDown(this.#view.get('node', task.nodeId)))
    if (isSilent) this.#silent.add(slotKey(task), task.id)
    else this.#silent.delete(slotKey(task), task.id)
  }

  #countEndpoint(scope: Scope, nodeId: string, change: 1 | -1): void {
    const count = (scope.nodes.get(nodeId) ?? 0) + change
    if (count > 0) scope.nodes.set(nodeId, count)
    else scope.nodes.delete(nodeId)
    this.#refreshPeer(scope, nodeId)
  }

  #refreshPeer(scope: Scope, nodeId: string): void {
    const { name, nodes } = scope
    const belongs =
      nodes.has(nodeId) || name === ALL_PEERS || (name === HUBS ? this.isHub(nodeId) : name === ownScope(nodeId))
    this.#put(scope, { kind: 'peer', id: nodeId }, belongs ? this.#peers.entry(nodeId) : undefined)
  }

  #put(scope: Scope, key: DataPlaneKey, entry: RecordEntry | undefined, isUrgent = false): void {
    const { name, entries, followers, digests } = scope
    const before = entries.get(key.id)
    if (isSameEntry(before, entry)) return
    const sum = key.kind === 'peer' ? 'peers' : 'others'
    digests[sum] = withMember(digests[sum], entry?.digest ?? 0, before?.digest)
    if (entry) entries.set(entry.key.id, entry)
    else entries.delete(key.id)
    // `reach` sets how long a change may be delayed. Few nodes follow ALL_PEERS, but every node that joins the cluster makes them reprogram
    // their kernels, so for that scope it is the number of peers and not of followers.
    const reach = name === ALL_PEERS ? entries.size : followers.size
    const change = { scope: name, key: entry?.key ?? key, reach, isUrgent }
    for (const follower of followers) follower.recordChanged(change)
  }
}

/** The facts about a node that are copied into the records of its end points, as a text for comparison. */
function factsOf(node: Node): string {
  const { Hostname, Platform } = node.description
  return JSON.stringify([node.number, node.status.state === 'down', isBypassed(node), Hostname, Platform])
}

/** The facts that decide whether a limited port is open on the node, as a text for comparison. */
function identityOf(node: StoreEvent['old']): string {
  if (node?.kind !== 'node') return ''
  return JSON.stringify([node.description.Hostname, node.status.address, node.pinMarks, node.olderLevel])
}

function slotKey({ serviceId, slot }: Task): string {
  return `${serviceId}/${slot}`
}

/** What the records of a silent task need to know about another task of its slot, as a text for comparison. */
function siblingState(task: StoreObject | undefined): string {
  if (task?.kind !== 'task') return ''
  return `${getsTraffic(task)} ${task.status.state === 'complete'} ${task.desiredState === 'remove'} ${task.nodeId}`
}

function isExternal(object: StoreObject | undefined): boolean {
  return object?.kind === 'service' && externalHost(object.spec) !== undefined
}

function isReachable(object: StoreObject | undefined): boolean {
  return object?.kind === 'task' && hasEndpoints(object)
}

function isServed(object: StoreObject | undefined): boolean {
  return object?.kind === 'task' && getsTraffic(object)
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

function encryptionOf(object: StoreObject | undefined): string | undefined {
  return object?.kind === 'cluster' ? object.encryption : undefined
}

/** The end point of a silent task says whether its service has other replicas. */
function replicasOf(object: StoreEvent['old']): number | undefined {
  return object?.kind === 'service' ? object.spec.Mode?.Replicated?.Replicas : undefined
}

/** undefined for a stack that is no copy */
function allowsOutside(object: StoreEvent['old']): boolean | undefined {
  return object?.kind === 'stack' ? object.copy?.AllowsOutside : undefined
}

function hasCopies(object: StoreEvent['old']): boolean {
  return object?.kind === 'volume' && object.copies.length > 0
}
