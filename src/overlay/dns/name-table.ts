// Maps names to addresses on each network; docs/reference/networks.md lists all forms of names. Only changed records are
// updated, so that the cost of a change does not depend on the number of records.

import {
  BACKEND_SUFFIX,
  backendAddress,
  HELD_ADDRESS,
  HELD_PREFIX,
  parseExternalBackend,
} from '../../api/networks/backend-address.ts'
import {
  balancedOver,
  type DataPlaneKey,
  leastSuspected,
  mayServe,
  type OverlayEndpoint,
  type OverlayNetwork,
  type OverlayService,
} from '../../api/networks/data-plane.ts'
import { completeRanges, DEFAULT_NODE_RANGES } from '../../api/networks/node-ranges.ts'
import { type Cidr, containsAddress, formatAddress, parseAddress, parseCidr } from '../../lib/ip/cidr.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { DesiredState } from '../records/desired-state.ts'
import { nameKey } from '../records/name-key.ts'
import { encodeRecord, TYPE } from './message.ts'

/** The time to live of a task's address. Clients must not cache it, because a task that is about to stop must get no new connections. */
const TASK_TTL_SECONDS = 0
/**
 * A service keeps its virtual address when its tasks change, so clients may cache the address. They may do so only
 * briefly, since the service can be removed.
 */
export const VIRTUAL_TTL_SECONDS = 1

export interface NamedAddress {
  readonly text: string
  readonly type: typeof TYPE.A | typeof TYPE.AAAA
  /** The encoded DNS record. */
  readonly record: Buffer
}

/** The host outside the cluster to which a name leads. */
export interface ExternalHost {
  readonly host: string
  readonly service: OverlayService
  /** Set if the HTTP proxy asks: the port to which it wants to connect. */
  readonly port?: number
}

export type Found =
  /** No network of the client has this name, so the query is forwarded. */
  | { readonly kind: 'unknown' }
  /** The name looks like one of the cluster but does not exist, such as `9.web` if the service `web` has three replicas. */
  | { readonly kind: 'nonexistent' }
  /** `addresses` is empty while no task with this name can take connections. */
  | { readonly kind: 'addresses'; readonly addresses: readonly NamedAddress[] }
  | { readonly kind: 'external'; readonly target: ExternalHost }

interface EndpointNode {
  readonly record: OverlayEndpoint
  readonly names: readonly string[]
  readonly addresses: readonly NamedAddress[]
}

interface ServiceNode {
  record: OverlayService | undefined
  names: readonly string[]
  virtual: readonly NamedAddress[]
  readonly tasks: Map<string, EndpointNode>
}

interface Zone {
  network: OverlayNetwork | undefined
  subnets: readonly Cidr[]
  /** The network's name after a dot, such as `.front`. */
  suffix: string
  readonly serviceNodes: Map<string, ServiceNode>
  /** Services by their names and aliases. */
  readonly services: Map<string, Set<ServiceNode>>
  /** Tasks and containers by container name, host name and alias. */
  readonly hosts: Map<string, Set<EndpointNode>>
  /** External services by the host name that their containers had. */
  readonly externalHosts: Map<string, Set<ServiceNode>>
  /** Services and tasks by their addresses, in the notation of formatAddress. */
  readonly owners: Map<string, Set<ServiceNode | EndpointNode>>
}

const UNKNOWN: Found = { kind: 'unknown' }
const NONEXISTENT: Found = { kind: 'nonexistent' }
const NO_ADDRESSES: Found = { kind: 'addresses', addresses: [] }
const TASKS = 'tasks.'
const ALL_TASKS = 'all.tasks.'
const SLOT = /^([1-9]\d{0,8})\.(.+)$/

export class NameTable {
  readonly #zones = new Map<string, Zone>()
  /** End points by `taskId/networkId`. */
  readonly #endpoints = new Map<string, EndpointNode>()
  /** The hosts of external services, by `serviceId/networkId`. */
  readonly #externals = new Map<string, ExternalHost>()
  #version = 0
  #backendSubnet = DEFAULT_NODE_RANGES.backendSubnet

  /** A counter that rises with each update of the table. Results of `find` are outdated once it has changed. */
  get version(): number {
    return this.#version
  }

  get hasExternals(): boolean {
    return this.#externals.size > 0
  }

  /** Whether this service is the HTTP proxy. */
  isProxy(serviceId = ''): boolean {
    return isProxy(this.#ingress(), serviceId)
  }

  /** The hosts that a client can ask for. */
  externalsOf(networkIds: readonly string[], serviceId = ''): readonly ExternalHost[] {
    return [...this.#externals.values()].flatMap((target) => {
      const { networkId, externalRoutes } = target.service
      if (networkIds.includes(networkId)) return [target]
      if (!externalRoutes || !isProxy(this.#zones.get(networkId), serviceId)) return []
      // A server for forward auth may have no route of its own.
      return (externalRoutes.ports.length > 0 ? externalRoutes.ports : [0]).map((port) => ({ ...target, port }))
    })
  }

  /** @param changed keys of the changed records; `undefined`: any record may have changed */
  update(state: DesiredState, changed: readonly DataPlaneKey[] | undefined): void {
    this.#version++
    this.#backendSubnet = completeRanges(state.self?.ranges).backendSubnet
    if (!changed) {
      this.#zones.clear()
      this.#endpoints.clear()
      this.#externals.clear()
      for (const id of state.networks.keys()) this.#network(id, state.networks.get(id))
      for (const [id, record] of state.services) this.#service(id, record)
      for (const [id, record] of state.endpoints) this.#endpoint(id, record)
      return
    }
    for (const { kind, id } of changed) {
      if (kind === 'overlay-network') this.#network(id, state.networks.get(id))
      else if (kind === 'overlay-service') this.#service(id, state.services.get(id))
      else if (kind === 'end-point') this.#endpoint(id, state.endpoints.get(id))
    }
  }

  /**
   * Looks up a name on the networks of a client.
   * @param networkIds networks of the client; if several of them have the name, the first one is used
   * @param name in the notation of Query.name
   * @param stack the client's stack; the short names of its services take precedence over equal names outside the stack
   * @param serviceId the client's service
   */
  find(networkIds: readonly string[], name: string, stack = '', serviceId = ''): Found {
    if (name.endsWith(BACKEND_SUFFIX)) return this.#backends(name.slice(0, -BACKEND_SUFFIX.length), serviceId)
    const zones = networkIds.flatMap((id) => this.#zones.get(id) ?? [])
    const own = zones
      .map((zone) => findAmong((short) => ofStack(zone, short, stack), name, serviceId))
      .reduce(better, UNKNOWN)
    if (own.kind !== 'unknown') return own
    let best: Found = UNKNOWN
    for (const zone of zones) {
      best = better(best, findIn(zone, name, serviceId, stack))
      if (leadsSomewhere(best)) return best
    }
    if (best.kind !== 'unknown') return best
    for (const zone of zones) {
      if (zone.suffix !== '' && name.endsWith(zone.suffix)) {
        best = better(best, findIn(zone, name.slice(0, -zone.suffix.length), serviceId, stack))
      }
    }
    return best.kind === 'unknown' ? findExternalHost(zones, name) : best
  }

  /**
   * Resolves a name of a starting task's own service to that task, because the service's address leads only to ready tasks, and so a health
   * check by that name could never pass. undefined if `find` must answer: for any other name, and while another replica serves, which the
   * task may be looking for to join it. But a health check that is known to use the name must not pass by another replica.
   */
  findItself(taskId: string, networkIds: readonly string[], name: string, stack: string): Found | undefined {
    for (const networkId of networkIds) {
      const zone = this.#zones.get(networkId)
      const task = this.#endpoints.get(`${taskId}/${networkId}`)
      if (!zone || !task) continue
      const short = zone.suffix !== '' && name.endsWith(zone.suffix) ? name.slice(0, -zone.suffix.length) : name
      const services = [...(ofStack(zone, name, stack) ?? zone.services.get(name) ?? zone.services.get(short) ?? [])]
      if (!services.some(({ tasks }) => tasks.has(taskId))) continue
      const hasPeer = services.some(({ tasks }) =>
        [...tasks.values()].some(({ record }) => mayServe(record) && !isSameSlot(record, task.record)),
      )
      return hasPeer && !task.record.checksOwnName ? undefined : { kind: 'addresses', addresses: task.addresses }
    }
    return undefined
  }

  /**
   * Returns the names of an address, such as `web.1.ID.front`. Empty: nothing has the address; `undefined`: the
   * address is outside the client's networks.
   */
  findNames(networkIds: readonly string[], address: string): readonly string[] | undefined {
    const parsed = parseAddress(address)
    if (!parsed) return undefined
    const key = formatAddress(parsed)
    let inside = false
    for (const id of networkIds) {
      const zone = this.#zones.get(id)
      if (!zone?.network) continue
      inside ||= zone.subnets.some((subnet) => containsAddress(subnet, parsed))
      const owners = [...(zone.owners.get(key) ?? [])]
      // an address can briefly belong to a stopping task and to a new one: then only the new task's name is returned
      const live = owners.filter((owner) => 'tasks' in owner || owner.record.serving)
      const suffix = `.${zone.network.name}`
      const names = (live.length > 0 ? live : owners).flatMap(({ record }) =>
        record ? [`${record.name}${suffix}`] : [],
      )
      if (names.length > 0) return names
    }
    return inside ? [] : undefined
  }

  /**
   * Returns the addresses to which a query is forwarded if a container's name server is `address`. For the virtual address of a service,
   * these are the addresses of its tasks; any other address is returned unchanged. `undefined`: the address is outside the client's
   * networks.
   */
  findServers(networkIds: readonly string[], address: string): readonly string[] | undefined {
    const parsed = parseAddress(address)
    const zone = networkIds
      .map((id) => this.#zones.get(id))
      .find((each) => parsed && each?.subnets.some((subnet) => containsAddress(subnet, parsed)))
    if (!parsed || !zone) return undefined
    const services = [...(zone.owners.get(formatAddress(parsed)) ?? [])].filter((owner) => 'tasks' in owner)
    if (services.length === 0) return [address]
    const tasks = serving(services.flatMap(balanced)).addresses
    return tasks.filter(({ type }) => (type === TYPE.A) === (parsed.family === 4)).map(({ text }) => text)
  }

  /**
   * Returns the addresses at which the HTTP proxy reaches the tasks of a service. Any container that knows the service's id can look these
   * addresses up, but only the proxy can connect to them. The host of an external service is told to the proxy alone.
   */
  #backends(serviceId: string, askerId: string): Found {
    const ingress = this.#ingress()
    const asked = parseExternalBackend(serviceId)
    const target = asked && this.#externals.get(`${asked.serviceId}/${ingress?.network?.id}`)
    if (asked && target?.service.externalRoutes && isProxy(ingress, askerId))
      return { kind: 'external', target: { ...target, port: asked.port } }
    if (
      serviceId.startsWith(HELD_PREFIX) &&
      ingress?.serviceNodes.get(serviceId.slice(HELD_PREFIX.length))?.record?.hold
    )
      return { kind: 'addresses', addresses: named([HELD_ADDRESS], TASK_TTL_SECONDS) }
    const service = ingress?.serviceNodes.get(serviceId)
    const tasks = service ? balanced(service) : []
    const { addresses } = serving(tasks.filter(({ record }) => record.httpRole === 'backend'))
    const virtual = addresses.flatMap(({ type, text }) =>
      type === TYPE.A ? [backendAddress(this.#backendSubnet, text)] : [],
    )
    return { kind: 'addresses', addresses: named(virtual, TASK_TTL_SECONDS) }
  }

  #ingress(): Zone | undefined {
    return [...this.#zones.values()].find(({ network }) => network?.ingress)
  }

  #network(id: string, record: OverlayNetwork | undefined): void {
    const zone = this.#zone(id)
    zone.network = record
    zone.suffix = record ? `.${nameKey(record.name)}` : ''
    zone.subnets = (record?.subnets ?? []).flatMap(({ subnet }) => parseCidr(subnet) ?? [])
    this.#tidyZone(id, zone)
  }

  #service(key: string, record: OverlayService | undefined): void {
    const { ownerId, networkId } = splitKey(key)
    const zone = this.#zone(networkId)
    const node = serviceNode(zone, ownerId)
    for (const name of node.names) drop(zone.services, name, node)
    for (const name of distinct([node.record?.hostname ?? ''])) drop(zone.externalHosts, name, node)
    for (const { text } of node.virtual) drop(zone.owners, text, node)
    node.record = record
    if (record?.external === undefined) this.#externals.delete(key)
    else this.#externals.set(key, { host: record.external, service: record })
    node.names = record ? distinct([record.name, ...record.aliases]) : []
    node.virtual = named(record?.virtualIps ?? [], VIRTUAL_TTL_SECONDS)
    for (const name of node.names) add(zone.services, name, node)
    for (const name of distinct([record?.hostname ?? ''])) add(zone.externalHosts, name, node)
    for (const { text } of node.virtual) add(zone.owners, text, node)
    tidyService(zone, ownerId, node)
    this.#tidyZone(networkId, zone)
  }

  #endpoint(key: string, record: OverlayEndpoint | undefined): void {
    const { ownerId, networkId } = splitKey(key)
    const zone = this.#zone(networkId)
    const old = this.#endpoints.get(key)
    if (old) {
      for (const name of old.names) drop(zone.hosts, name, old)
      for (const { text } of old.addresses) drop(zone.owners, text, old)
      if (old.record.serviceId !== '' && old.record.serviceId !== record?.serviceId) {
        const service = serviceNode(zone, old.record.serviceId)
        service.tasks.delete(ownerId)
        tidyService(zone, old.record.serviceId, service)
      }
    }
    if (record) {
      const names = distinct([record.name, record.hostname, ...record.aliases])
      const node: EndpointNode = { record, names, addresses: named(record.addresses, TASK_TTL_SECONDS) }
      this.#endpoints.set(key, node)
      for (const name of names) add(zone.hosts, name, node)
      for (const { text } of node.addresses) add(zone.owners, text, node)
      if (record.serviceId !== '') serviceNode(zone, record.serviceId).tasks.set(ownerId, node)
    } else {
      this.#endpoints.delete(key)
      this.#tidyZone(networkId, zone)
    }
  }

  #zone(id: string): Zone {
    const known = this.#zones.get(id)
    if (known) return known
    const zone: Zone = {
      network: undefined,
      subnets: [],
      suffix: '',
      serviceNodes: new Map(),
      services: new Map(),
      hosts: new Map(),
      externalHosts: new Map(),
      owners: new Map(),
    }
    this.#zones.set(id, zone)
    return zone
  }

  #tidyZone(id: string, zone: Zone): void {
    if (!zone.network && zone.serviceNodes.size === 0 && zone.hosts.size === 0 && zone.owners.size === 0) {
      this.#zones.delete(id)
    }
  }
}

export function leadsSomewhere(found: Found): boolean {
  return found.kind === 'addresses' ? found.addresses.length > 0 : found.kind === 'external'
}

function isProxy(ingress: Zone | undefined, serviceId: string): boolean {
  const tasks = ingress?.serviceNodes.get(serviceId)?.tasks.values() ?? []
  return [...tasks].some(({ record }) => record.httpRole === 'proxy')
}

function isInside({ record }: ServiceNode): boolean {
  return record?.external === undefined
}

/** The host of the first of these services by name, so that all nodes choose the same; undefined unless all of them are external. */
function externalAmong(services: readonly ServiceNode[]): Found | undefined {
  if (services.some(isInside)) return undefined
  const [service] = services.flatMap(({ record }) => record ?? []).sort((a, b) => compareText(a.name, b.name))
  return service?.external === undefined ? undefined : { kind: 'external', target: { host: service.external, service } }
}

function findIn(zone: Zone, name: string, askerId: string, stack: string): Found {
  const found = findAmong((each) => apartFromCopies(zone.services.get(each), stack), name, askerId)
  const hosts = leadsSomewhere(found) ? undefined : apartFromCopies(zone.hosts.get(name), stack)
  return hosts ? member(hosts) : found
}

/**
 * A copy of a stack cannot take another stack's name, but another stack can take one of the copy's later. The name then means the copy
 * only to the copy's own tasks.
 */
function apartFromCopies<T extends ServiceNode | EndpointNode>(
  owners: ReadonlySet<T> | undefined,
  stack: string,
): readonly T[] | undefined {
  if (!owners) return undefined
  const all = [...owners]
  const of = (copy: string | undefined): readonly T[] => all.filter(({ record }) => record?.copy === copy)
  return [of(stack), of(undefined)].find(({ length }) => length > 0) ?? all
}

/** The host name of an external service counts last, so that it takes no client from anything inside the cluster. */
function findExternalHost(zones: readonly Zone[], name: string): Found {
  const services = zones.flatMap(({ externalHosts, suffix }) => {
    const short = suffix !== '' && name.endsWith(suffix) ? name.slice(0, -suffix.length) : name
    return [...(externalHosts.get(name) ?? externalHosts.get(short) ?? [])]
  })
  return externalAmong(services) ?? UNKNOWN
}

/** Finds a stack's service by its short name, which is its name in the Compose file. */
function ofStack(zone: Zone, short: string, stack: string): Iterable<ServiceNode> | undefined {
  if (stack === '') return undefined
  const services = [...(zone.services.get(`${nameKey(stack)}_${short}`) ?? [])]
  const own = services.filter(({ record, names }) => record?.stack === stack && names.includes(short))
  return own.length > 0 ? own : undefined
}

/**
 * Resolves the names `SERVICE`, `tasks.SERVICE`, `all.tasks.SERVICE` and `SLOT.SERVICE`.
 * @param askerId the client's service
 */
function findAmong(
  servicesOf: (name: string) => Iterable<ServiceNode> | undefined,
  name: string,
  askerId: string,
): Found {
  // As on Docker, replicas resolve each other before they listen, because some listen only after finding their peers.
  const peers = (nodes: readonly EndpointNode[]): readonly NamedAddress[] =>
    nodes.flatMap(({ record, addresses }) => (record.awaitsPorts && record.serviceId === askerId ? addresses : []))
  const services = [...(servicesOf(name) ?? [])]
  if (services.length > 0) {
    const external = externalAmong(services)
    if (external) return external
    // Several services can share an alias. Services without a virtual address contribute the addresses of their tasks.
    const direct = services.filter(({ virtual }) => virtual.length === 0)
    const others = [
      ...serving(direct.flatMap(balanced)).addresses,
      ...peers(direct.flatMap(({ tasks }) => [...tasks.values()])),
    ]
    const virtual = services.flatMap((service) => (isInside(service) ? service.virtual : []))
    return { kind: 'addresses', addresses: [...virtual, ...others] }
  }
  const externalAfter = (prefix: string): Found | undefined =>
    externalAmong([...(servicesOf(name.slice(prefix.length)) ?? [])])
  const tasksAfter = (prefix: string) => {
    const found = name.startsWith(prefix) ? servicesOf(name.slice(prefix.length)) : undefined
    return found && [...found].flatMap(({ tasks }) => [...tasks.values()])
  }
  const tasks = tasksAfter(TASKS)
  if (tasks?.length === 0) return externalAfter(TASKS) ?? NO_ADDRESSES
  if (tasks) return { kind: 'addresses', addresses: [...serving(tasks).addresses, ...peers(tasks)] }
  const all = tasksAfter(ALL_TASKS)?.filter(({ record }) => mayServe(record) || record.starting)
  if (all?.length === 0) return externalAfter(ALL_TASKS) ?? NO_ADDRESSES
  if (all) return { kind: 'addresses', addresses: all.flatMap(({ addresses }) => addresses) }
  const slot = SLOT.exec(name)?.[1]
  const inSlot = slot === undefined ? undefined : tasksAfter(`${slot}.`)?.filter((n) => n.record.slot === Number(slot))
  if (!inSlot) return UNKNOWN
  return inSlot.length > 0 ? member(inSlot) : (externalAfter(`${slot}.`) ?? NONEXISTENT)
}

function isSameSlot(a: OverlayEndpoint, b: OverlayEndpoint): boolean {
  return a.serviceId === b.serviceId && a.slot === b.slot && (a.slot > 0 || a.nodeNumber === b.nodeNumber)
}

/** The tasks that get the service's new connections. */
function balanced({ record, tasks }: ServiceNode): readonly EndpointNode[] {
  const endpoints = [...tasks.values()].map((task) => task.record)
  return balancedOver(endpoints, record?.affinity ?? false).flatMap(({ taskId }) => tasks.get(taskId) ?? [])
}

function serving(nodes: readonly EndpointNode[]): Extract<Found, { kind: 'addresses' }> {
  const chosen = new Set(leastSuspected(nodes.map(({ record }) => record)))
  const addresses = nodes.flatMap((node) => (chosen.has(node.record) ? node.addresses : []))
  return { kind: 'addresses', addresses }
}

/**
 * The answer for a name that means one member, such as a host name. There is no other replica to choose, and peers may need the member
 * before it can become healthy, so a starting task has the name unless a serving one has it too.
 */
function member(nodes: readonly EndpointNode[]): Found {
  const found = serving(nodes)
  if (found.addresses.length > 0) return found
  const starting = nodes.filter(({ record }) => record.starting && record.serviceId !== '')
  return { kind: 'addresses', addresses: starting.flatMap(({ addresses }) => addresses) }
}

const RANK: Readonly<Record<Found['kind'], number>> = { unknown: 0, nonexistent: 1, addresses: 2, external: 2 }

/** Returns `next` if it contains more information than `best`, else `best`. */
function better(best: Found, next: Found): Found {
  const fuller = RANK[next.kind] === RANK.addresses && best.kind === 'addresses' && best.addresses.length === 0
  return fuller || RANK[next.kind] > RANK[best.kind] ? next : best
}

function splitKey(key: string): { readonly ownerId: string; readonly networkId: string } {
  const slash = key.indexOf('/')
  return { ownerId: key.slice(0, slash), networkId: key.slice(slash + 1) }
}

function serviceNode(zone: Zone, id: string): ServiceNode {
  const known = zone.serviceNodes.get(id)
  if (known) return known
  const node: ServiceNode = { record: undefined, names: [], virtual: [], tasks: new Map() }
  zone.serviceNodes.set(id, node)
  return node
}

function tidyService(zone: Zone, id: string, node: ServiceNode): void {
  if (!node.record && node.tasks.size === 0) zone.serviceNodes.delete(id)
}

function distinct(names: readonly string[]): readonly string[] {
  return [...new Set(names.filter((name) => name !== '').map(nameKey))]
}

export function named(addresses: readonly string[], ttlSeconds: number): readonly NamedAddress[] {
  return addresses.flatMap((text) => {
    const parsed = parseAddress(text)
    if (!parsed) return []
    const bytes = new Uint8Array(parsed.family === 4 ? 4 : 16)
    let rest = parsed.value
    for (let at = bytes.length - 1; at >= 0; at--) {
      bytes[at] = Number(rest & 0xffn)
      rest >>= 8n
    }
    const type = parsed.family === 4 ? TYPE.A : TYPE.AAAA
    return [{ text: formatAddress(parsed), type, record: encodeRecord(type, ttlSeconds, bytes) }]
  })
}

function add<T>(index: Map<string, Set<T>>, key: string, value: T): void {
  const known = index.get(key)
  if (known) known.add(value)
  else index.set(key, new Set([value]))
}

function drop<T>(index: Map<string, Set<T>>, key: string, value: T): void {
  const known = index.get(key)
  known?.delete(value)
  if (known?.size === 0) index.delete(key)
}
