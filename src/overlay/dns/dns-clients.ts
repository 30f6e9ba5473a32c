// Finds out which container sent a DNS query, and on which networks this container may resolve names. The
// query's source address identifies the container. Containers cannot fake this address: the data plane's
// rules drop such packets.

import type { OverlayEndpoint } from '../../api/networks/data-plane.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { formatAddress, parseAddress } from '../../lib/ip/cidr.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { EngineContainers } from '../driver/engine-containers.ts'
import { type EngineContainer, type EngineNames, parseLink } from '../driver/engine-names.ts'
import { RESOLVER_ADDRESS } from '../kernel/container-resolver.ts'
import { type Closure, closureOf } from '../records/copy-closure.ts'
import { DNS_ADDRESS } from '../records/data-plane-config.ts'
import { type DesiredState, EGRESS_NETWORK_ID, type LocalAttachment } from '../records/desired-state.ts'
import type { Link, NameScope, OwnAnswer } from './answer.ts'

/** What the name server knows of the engine's containers. */
export type EngineView = Pick<EngineContainers, 'names' | 'settling'>

/** A container as the name server sees it. Containers with the same service, networks and name servers share one object. */
export interface DnsClient extends NameScope {
  /** True for a task that is only on cluster networks: the cluster's records describe it, and the engine is not asked. */
  readonly isKnownByRecords: boolean
  /** The engine's id of the container. Empty if swarmd-net has not inspected the container, which is the case for most tasks. */
  readonly containerId: string
  /** Whether queries for names outside the cluster are forwarded. False for containers that cannot reach the outside. */
  readonly forwards: boolean
  /** Set for a task of a closed copy of a stack. */
  readonly closure?: Closure | undefined
  /** Name servers for names outside the cluster; empty: the host's name servers. */
  readonly nameServers: readonly string[]
  /** Cached answers for names of the cluster, by query. Cleared when the name table changes. */
  readonly answers: Map<string, KeptAnswer>
}

export interface KeptAnswer extends OwnAnswer {
  /** Counts the uses of this answer. Each use starts with the next record, which spreads clients over the addresses. */
  turn: number
}

export interface DnsClientsOptions {
  readonly state: () => DesiredState
  readonly locals: () => Iterable<LocalAttachment>
  readonly engine: Pick<EngineView, 'names'>
}

export class DnsClients {
  readonly #options: DnsClientsOptions
  #byAddress: Map<string, DnsClient> | undefined
  #sandboxes = new Map<string, string>()
  /** The value of `engine.names` from which `#byAddress` was built. When that value changes, the map is built again. */
  #names: EngineNames | undefined

  constructor(options: DnsClientsOptions) {
    this.#options = options
  }

  /** Must be called after a change of the networks or of this node's tasks, and after a container has joined or left a network. */
  invalidate(): void {
    this.#byAddress = undefined
  }

  /** Returns the container on this node that has this IP address, or `undefined` if there is none. */
  find(address: string): DnsClient | undefined {
    const byAddress = this.current()
    return byAddress.get(address) ?? byAddress.get(plainAddress(address))
  }

  /** The containers on this node, by their addresses. */
  current(): ReadonlyMap<string, DnsClient> {
    const { names } = this.#options.engine
    if (names !== this.#names) this.invalidate()
    this.#names = names
    this.#byAddress ??= this.#build(names)
    return this.#byAddress
  }

  /** The network namespace of the container that `find` has returned for this address; empty if it has none yet. */
  sandboxOf(address: string): string {
    return this.#sandboxes.get(address) ?? this.#sandboxes.get(plainAddress(address)) ?? ''
  }

  all(): Iterable<DnsClient> {
    return new Set(this.#byAddress?.values())
  }

  #build(names: EngineNames): Map<string, DnsClient> {
    const state = this.#options.state()
    const containers = groupBy(this.#options.locals(), (local) => local.sandbox || local.endpointId)
    const own = [...state.endpoints.values()].filter(({ nodeNumber }) => nodeNumber === state.self?.number)
    const tasks = localTasks(own, state)
    const recordsOf = groupBy(own, ({ taskId }) => taskId)
    const alike = new Map<string, DnsClient>()
    const byAddress = new Map<string, DnsClient>()
    this.#sandboxes = new Map()
    for (const attachments of containers.values()) {
      const addresses = attachments.flatMap((local) => local.addresses.map(plainAddress))
      const task = addresses.map((address) => tasks.get(address)).find((one) => one !== undefined)
      const isKnownByRecords = task !== undefined && attachments.every(({ others }) => others === undefined)
      const closure = attachments.map((local) => closureOf(local, (id) => recordsOf.get(id) ?? [], state)).find(Boolean)
      // A query is a datagram to the outside too, and its name can carry data.
      const closed = closure && { closure, forwards: false }
      const made = { ...clientOf(attachments, state, names), isKnownByRecords, stack: '', ...task, ...closed }
      const key = JSON.stringify(made)
      const client = alike.get(key) ?? { ...made, answers: new Map() }
      alike.set(key, client)
      for (const address of addresses) {
        byAddress.set(address, client)
        this.#sandboxes.set(address, attachments[0]?.sandbox ?? '')
      }
    }
    return byAddress
  }
}

type LocalTask = Pick<NameScope, 'stack' | 'serviceId' | 'startingTaskId'>

/** The tasks on this node, by their addresses. */
function localTasks(own: readonly OverlayEndpoint[], { services }: DesiredState): ReadonlyMap<string, LocalTask> {
  const tasks = new Map<string, LocalTask>()
  for (const { taskId, serviceId, networkId, addresses, starting } of own) {
    if (serviceId === '') continue
    const stack = services.get(`${serviceId}/${networkId}`)?.stack ?? ''
    for (const address of addresses)
      tasks.set(plainAddress(address), { stack, serviceId, startingTaskId: starting ? taskId : undefined })
  }
  return tasks
}

function clientOf(
  attachments: readonly LocalAttachment[],
  { networks }: DesiredState,
  names: EngineNames,
): Omit<DnsClient, 'isKnownByRecords' | 'stack' | 'answers'> {
  const container = attachments.map(({ endpointId }) => names.containerOf(endpointId)).find(Boolean)
  const isGateway = ({ networkId }: LocalAttachment) =>
    networkId === EGRESS_NETWORK_ID || networks.get(networkId)?.ingress === true
  const networkName = ({ networkId }: LocalAttachment) => networks.get(networkId)?.name ?? ''
  const overlays = attachments
    .filter((local) => !isGateway(local))
    .sort((a, b) => compareText(networkName(a), networkName(b)))
  const others = (container?.attachments ?? [])
    .filter(({ kind }) => kind !== 'cluster')
    .sort((a, b) => compareText(a.networkName, b.networkName))
  // A container on a network that is not internal can reach the outside even if `attachments` has no egress network: a container with
  // host-mode ports uses a bridge network of the engine instead.
  const hasEgress = (local: LocalAttachment) =>
    isGateway(local) || local.others === 'gateway' || networks.get(local.networkId)?.internal === false
  // Our own addresses are removed from the container's name servers, so that this server never forwards a query to itself. swarmd puts one
  // of these addresses into the DNS settings of most containers.
  const gateways = overlays.flatMap(({ networkId }) => networks.get(networkId)?.subnets ?? [])
  const ours = new Set([DNS_ADDRESS, RESOLVER_ADDRESS, ...gateways.map(({ gateway }) => gateway)])
  const asked = [...attachments.flatMap((local) => local.nameServers ?? []), ...(container?.nameServers ?? [])]
  const requested = [asked, names.nameServers].map((list) => list.filter((server) => !ours.has(server)))
  // A name server on localhost runs in the container itself. This process reaches it at the container's overlay address.
  const itself = overlays.flatMap(({ addresses }) => addresses).find((address) => !address.includes(':'))
  const nameServers = (requested.find((list) => list.length > 0) ?? []).map((server) =>
    server === '127.0.0.1' || server === '::1' ? (itself ?? server) : server,
  )
  return {
    containerId: container?.id ?? '',
    networkIds: overlays.map(({ networkId }) => networkId),
    engineNetworkIds: others.flatMap(({ kind, networkId }) => (kind === 'own' ? [networkId] : [])),
    links: container ? linksOf(container, attachments) : [],
    forwards: attachments.some(hasEgress) || others.some(({ isInternal }) => !isInternal),
    nameServers: [...new Set(nameServers)],
  }
}

function linksOf(container: EngineContainer, locals: readonly LocalAttachment[]): readonly Link[] {
  return container.attachments.flatMap(({ endpointId, networkId, links }) => {
    const clusterId = locals.find((local) => local.endpointId === endpointId)?.networkId
    return links.map((link) => ({ ...parseLink(link), networkId: clusterId ?? networkId }))
  })
}

const MAPPED = '::ffff:'

/** Returns the address in the notation of formatAddress. IPv4-mapped IPv6 addresses become IPv4 addresses. */
export function plainAddress(address: string): string {
  const text = address.startsWith(MAPPED) && address.includes('.') ? address.slice(MAPPED.length) : address
  const parsed = parseAddress(text)
  return parsed ? formatAddress(parsed) : text
}

/** Limits how much of a resource each owner uses at the same time, for example how many TCP connections a container has. */
export class Shares {
  readonly #max: number
  readonly #used = new Map<string, number>()

  constructor(max: number) {
    this.#max = max
  }

  /** Returns false if the owner has reached the limit. After each `take` that returned true, `release` must be called once. */
  take(owner: string): boolean {
    const used = this.#used.get(owner) ?? 0
    if (used >= this.#max) return false
    this.#used.set(owner, used + 1)
    return true
  }

  release(owner: string): void {
    const used = this.#used.get(owner) ?? 0
    if (used > 1) this.#used.set(owner, used - 1)
    else this.#used.delete(owner)
  }
}
