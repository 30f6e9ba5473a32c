// Derives a node's nftables scripts from its desired state: scripts for the complete ruleset, or only for the difference after a change of
// some records. RuleKeeper runs the scripts. The fragments of the last state are kept, so that a change derives only the affected fragments
// again.

import { isDeepStrictEqual } from 'node:util'
import type { DataPlaneKey, OverlayEndpoint, OverlayNetwork, OverlayService } from '../../api/networks/data-plane.ts'
import { atOnce, type Steps } from '../../lib/async/slices.ts'
import { SetMap } from '../../lib/collections/set-map.ts'
import { closureOf } from '../records/copy-closure.ts'
import { type DataPlaneConfig, gatewayIpv6, gatewayNetwork } from '../records/data-plane-config.ts'
import { type DesiredState, EGRESS_NETWORK_ID, type LocalAttachment } from '../records/desired-state.ts'
import { clientsFragment } from './client-rules.ts'
import { closedFragment } from './closed-rules.ts'
import { dataPlaneTables } from './data-plane-tables.ts'
import { endingOf, isGone } from './ending.ts'
import { endedFlows, flowsAfterChange, staleFlows, targets } from './flows-to-flush.ts'
import { additions, addressFragment, difference, EMPTY_FRAGMENT, type Fragment, type Scripts } from './fragment.ts'
import { type FragmentId, FragmentMap } from './fragment-map.ts'
import { type HostLinks, hostLinksFragment, hostTable, NO_HOST_LINKS } from './host-table.ts'
import { MemberNumbers } from './members.ts'
import { networksFragment } from './network-rules.ts'
import { peerFragment, peersFragment, sealedFragment, unusedPortFragment } from './peer-rules.ts'
import { portSecurityFragment } from './port-security.ts'
import { proxyFragment } from './proxy-rules.ts'
import { ALL_PORTS_SERVED, hostPortsFragment, isPublishedElement, type ServedPorts } from './published-ports.ts'
import { addressesIn, serviceFragment } from './service-rules.ts'
import type { FlowFlush } from './stale-flows.ts'
import { type TunnelWay, trackingFragment } from './tunnel-tracking.ts'

export interface RuleSetOptions {
  readonly config: DataPlaneConfig
  /** TCP ports that containers may not reach on any node. */
  readonly controlPorts: readonly number[]
  /** The published ports that this node serves until `setServedPorts` is called. */
  readonly servedPorts?: ServedPorts | undefined
}

/** Scripts for `nft -f`, and the connections to delete from conntrack after the scripts have run. */
export interface RuleChange extends Scripts {
  /**
   * The script that must have ended before the other begins. The host may redirect a port only while the data plane forwards it, so a new
   * port goes to the data plane first, and a removed one leaves the host first. In the other order, the data plane would for a moment
   * refuse connections that a container with this port in host mode can take.
   */
  readonly first?: keyof Scripts
  readonly flows: readonly FlowFlush[]
}

export interface TaskAddresses {
  /** Addresses on the gateway network, where conntrack tracks connections. */
  readonly routed: readonly string[]
  /** Addresses on overlays, where connections are not tracked. */
  readonly bridged: readonly string[]
}

/**
 * Each method returns a script for `nft`. Call `full` first, and again after a script has failed or the kernel's tables were damaged.
 * The other methods return only the difference to the previous script. No script interrupts a connection.
 */
export class RuleSet {
  readonly #options: RuleSetOptions
  readonly #fragments = new FragmentMap()
  readonly #locals = new Map<string, LocalAttachment>()
  /** Addresses on the gateway network of tasks that are about to stop, by task id. The packets of their connections are counted. */
  readonly #draining = new Map<string, readonly string[]>()
  readonly #numbers = new MemberNumbers()
  #served: ServedPorts
  #hostLinks = NO_HOST_LINKS
  #tracked: readonly TunnelWay[] = []
  #gateway: OverlayNetwork | undefined
  #ipv4Only: ReadonlySet<number> = new Set()
  /** The records as of the last call. When a record was removed, its old version shows which fragments depended on it. */
  readonly #endpoints = new Map<string, OverlayEndpoint>()
  readonly #services = new Map<string, OverlayService>()
  readonly #endpointsOfService = new SetMap()
  /** End points by task, only for tasks on this node. */
  readonly #endpointsOfTask = new SetMap()
  /** End points of the tasks of copies, by `copyKey`. */
  readonly #endpointsOfCopy = new SetMap()
  readonly #servicesOfNetwork = new SetMap()

  constructor(options: RuleSetOptions) {
    this.#options = options
    this.#served = options.servedPorts ?? ALL_PORTS_SERVED
  }

  /** Scripts that replace all tables, in one transaction for each namespace. */
  full(state: DesiredState, locals: Iterable<LocalAttachment>): RuleChange {
    return atOnce(this.fullSteps(state, locals))
  }

  /**
   * Does the work of `full` in small steps. Call no other method before the last step. Records may change between the steps; pass their
   * keys to the next call of `change`.
   */
  *fullSteps(state: DesiredState, locals: Iterable<LocalAttachment>): Steps<RuleChange> {
    const { config } = this.#options
    this.#reset(locals)
    for (const [key, endpoint] of state.endpoints) this.#indexEndpoint(state, key, endpoint)
    for (const [key, service] of state.services) this.#indexService(key, service)
    this.#gateway = gatewayNetwork(state.networks.values())
    this.#followIpv4Only(state)
    const ids = new Set([
      'peers',
      'networks',
      'links',
      'tracking',
      'closed',
      'unused-port',
      ...[...state.peers.keys()].map(peerId),
    ])
    for (const key of state.services.keys()) ids.add(serviceId(key))
    for (const key of state.endpoints.keys()) for (const id of this.#idsOfEndpoint(state, key)) ids.add(id)
    for (const key of this.#locals.keys()) ids.add(localId(key))
    for (const key of this.#draining.keys()) ids.add(drainId(key))
    for (const id of ids) {
      this.#fragments.set(id, this.#derive(state, id))
      yield
    }
    const fragments = this.#fragments.values()
    const added = yield* additions(config, fragments)
    // Connections to a container's gateway are also translated, to the host's addresses. Listing these addresses keeps such connections
    // from being deleted as stale.
    const host = [config.hostLinkAddress, config.hostLinkAddressV6]
    return {
      host: `${hostTable(config)}${added.host}`,
      dataPlane: `${dataPlaneTables(config)}${added.dataPlane}`,
      flows: [
        {
          kind: 'others',
          addresses: [...targets(fragments), ...host],
          known: [...this.#knownAddresses(state), ...host],
          virtualIps: [...state.services.values()].flatMap(({ virtualIps }) => virtualIps),
        },
        ...[...this.#endpoints.values()].flatMap((endpoint) => endedFlows(config, state, endpoint, endingOf(endpoint))),
      ],
    }
  }

  /**
   * Returns the scripts for changed records. If `state.self` has changed, call `full` instead.
   * @param keys keys of the records that were set or removed
   */
  change(state: DesiredState, keys: readonly DataPlaneKey[]): RuleChange {
    const ids = new Set<FragmentId>()
    const known = keys.flatMap(({ kind, id }) => (kind === 'end-point' ? (this.#endpoints.get(id) ?? []) : []))
    for (const key of keys) for (const id of this.#concerned(state, key)) ids.add(id)
    if (ids.has('peers')) for (const id of this.#followIpv4Only(state)) ids.add(id)
    const unreachable = known.flatMap((before) =>
      flowsAfterChange(this.#options.config, state, before, this.#endpoints.get(endpointKey(before))),
    )
    const change = this.#update(state, ids)
    return unreachable.length === 0 ? change : { ...change, flows: [...change.flows, ...unreachable] }
  }

  attach(state: DesiredState, ...locals: readonly LocalAttachment[]): RuleChange {
    for (const local of locals) this.#locals.set(local.endpointId, local)
    return this.#update(state, locals.flatMap(idsOfLocal))
  }

  detach(state: DesiredState, endpointId: string): RuleChange {
    const local = this.#locals.get(endpointId)
    this.#locals.delete(endpointId)
    const change = this.#update(state, local ? idsOfLocal(local) : [localId(endpointId)])
    if (!local || state.networks.get(local.networkId)?.ingress === false) return change
    const left = this.#localAddresses(local).map((address): FlowFlush => ({ kind: 'left', address }))
    return { ...change, flows: [...change.flows, ...left] }
  }

  /** Sets the published ports that this node serves, and on which of its addresses. */
  setServedPorts(state: DesiredState, served: ServedPorts): RuleChange {
    this.#served = served
    const locals = [...this.#locals.values()].filter(({ ports }) => ports !== undefined)
    return this.#update(state, [
      ...[...this.#services.keys()].map(serviceId),
      ...locals.map(({ endpointId }) => localId(endpointId)),
    ])
  }

  setHostLinks(state: DesiredState, links: HostLinks): RuleChange {
    this.#hostLinks = links
    return this.#update(state, ['links'])
  }

  setTracked(state: DesiredState, ways: readonly TunnelWay[]): RuleChange {
    this.#tracked = ways
    return this.#update(state, ['tracking'])
  }

  /** Counts the packets of connections to the task's addresses on the gateway network, until `undrain`. */
  drain(state: DesiredState, taskId: string): RuleChange {
    this.#draining.set(taskId, this.addressesOf(state, taskId).routed)
    return this.#update(state, [drainId(taskId)])
  }

  undrain(state: DesiredState, taskId: string): RuleChange {
    this.#draining.delete(taskId)
    return this.#update(state, [drainId(taskId)])
  }

  addressesOf(state: DesiredState, taskId: string): TaskAddresses {
    const addresses = (ingress: boolean) =>
      [...this.#endpointsOfTask.of(taskId)].flatMap((key) => {
        const endpoint = this.#endpoints.get(key)
        const network = endpoint && state.networks.get(endpoint.networkId)
        return endpoint && network?.ingress === ingress ? addressesIn(this.#options.config, endpoint, network) : []
      })
    return { routed: addresses(true), bridged: addresses(false) }
  }

  /** Number of elements in each set of the host's table. */
  hostElements(): ReadonlyMap<string, number> {
    const keys = new Map<string, Set<string>>()
    for (const { elements } of this.#fragments.values()) {
      for (const { table, set, key } of elements) {
        if (table !== 'host') continue
        const known = keys.get(set)
        if (known) known.add(key)
        else keys.set(set, new Set([key]))
      }
    }
    return new Map([...keys].map(([set, { size }]) => [set, size]))
  }

  #reset(locals: Iterable<LocalAttachment>): void {
    this.#numbers.reset()
    this.#fragments.clear()
    this.#endpoints.clear()
    this.#services.clear()
    this.#locals.clear()
    for (const index of [
      this.#endpointsOfService,
      this.#endpointsOfTask,
      this.#endpointsOfCopy,
      this.#servicesOfNetwork,
    ])
      index.clear()
    for (const local of locals) this.#locals.set(local.endpointId, local)
  }

  /** Addresses of all end points to which connections may exist. */
  #knownAddresses({ networks }: DesiredState): readonly string[] {
    const known = [...this.#endpoints.values()].flatMap((endpoint) => {
      const network = networks.get(endpoint.networkId)
      return network && !isGone(endpoint) ? addressesIn(this.#options.config, endpoint, network) : []
    })
    return [...known, ...[...this.#locals.values()].flatMap((local) => this.#localAddresses(local))]
  }

  #localAddresses({ addresses }: LocalAttachment): readonly string[] {
    return addresses.flatMap((address) =>
      address.includes(':') ? [address] : [address, gatewayIpv6(this.#options.config, address)],
    )
  }

  #update(state: DesiredState, ids: Iterable<FragmentId>): RuleChange {
    if (!this.#numbers.enough) return this.full(state, [...this.#locals.values()])
    const { before, after } = this.#fragments.replace(new Map([...ids].map((id) => [id, this.#derive(state, id)])))
    return {
      ...difference(this.#options.config, before, after),
      ...orderOf(before, after),
      flows: staleFlows(before, after),
    }
  }

  /** Stores the current version of a record. Returns the ids of all fragments that depend on its old or its new version. */
  #concerned(state: DesiredState, key: DataPlaneKey): readonly FragmentId[] {
    switch (key.kind) {
      case 'peer':
        return ['peers', 'unused-port', peerId(key.id)]
      case 'overlay-network':
        return [
          ...this.#followGateway(state),
          'networks',
          'unused-port',
          ...[...this.#servicesOfNetwork.of(key.id)].map(serviceId),
          ...[...this.#endpoints].flatMap(([id, { networkId }]) =>
            networkId === key.id ? this.#idsOfEndpoint(state, id) : [],
          ),
          ...[...this.#locals.values()].filter(({ networkId }) => networkId === key.id).flatMap(idsOfLocal),
        ]
      case 'end-point': {
        const before = this.#idsOfEndpoint(state, key.id)
        this.#indexEndpoint(state, key.id, state.endpoints.get(key.id))
        return [...before, ...this.#idsOfEndpoint(state, key.id)]
      }
      case 'overlay-service':
        this.#indexService(key.id, state.services.get(key.id))
        return [serviceId(key.id)]
    }
  }

  /** Returns the ids of the fragments that depend on the gateway network, if that has changed. */
  #followGateway({ networks, peers }: DesiredState): readonly FragmentId[] {
    const before = this.#gateway
    this.#gateway = gatewayNetwork(networks.values())
    return before === this.#gateway ? [] : ['peers', ...[...peers.keys()].map(peerId)]
  }

  /** Returns the fragment ids of all services if the set of nodes without IPv6 has changed. */
  #followIpv4Only({ peers }: DesiredState): readonly FragmentId[] {
    const before = this.#ipv4Only
    this.#ipv4Only = new Set([...peers.values()].flatMap(({ ipv6, number }) => (ipv6 === 'disabled' ? [number] : [])))
    return isDeepStrictEqual(before, this.#ipv4Only) ? [] : [...this.#services.keys()].map(serviceId)
  }

  #idsOfEndpoint({ self }: DesiredState, key: string): readonly FragmentId[] {
    const endpoint = this.#endpoints.get(key)
    if (!endpoint) return []
    const ids = [serviceId(serviceKey(endpoint))]
    if (endpoint.httpRole) ids.push(`http ${key}`)
    if (endpoint.encrypted) ids.push(`sealed ${key}`, 'unused-port')
    if (endpoint.nodeNumber === self?.number) ids.push(`task ${endpoint.taskId}`)
    // The link of a task of a promoted copy still waits for the task's record.
    if (endpoint.copy !== undefined || endpoint.nodeNumber === self?.number) ids.push('closed')
    return ids
  }

  #indexEndpoint({ self }: DesiredState, key: string, endpoint: OverlayEndpoint | undefined): void {
    const old = this.#endpoints.get(key)
    if (old) {
      this.#endpointsOfService.delete(serviceKey(old), key)
      this.#endpointsOfTask.delete(old.taskId, key)
      if (old.copy !== undefined) this.#endpointsOfCopy.delete(copyKey(old.copy, old.networkId), key)
      this.#endpoints.delete(key)
    }
    if (!endpoint) return
    this.#endpoints.set(key, endpoint)
    this.#endpointsOfService.add(serviceKey(endpoint), key)
    if (endpoint.copy !== undefined) this.#endpointsOfCopy.add(copyKey(endpoint.copy, endpoint.networkId), key)
    if (endpoint.nodeNumber === self?.number) this.#endpointsOfTask.add(endpoint.taskId, key)
  }

  #indexService(key: string, service: OverlayService | undefined): void {
    const old = this.#services.get(key)
    if (old) this.#servicesOfNetwork.delete(old.networkId, key)
    this.#services.delete(key)
    if (!service) return
    this.#services.set(key, service)
    this.#servicesOfNetwork.add(service.networkId, key)
  }

  #derive(state: DesiredState, id: FragmentId): Fragment {
    const space = id.indexOf(' ')
    const key = id.slice(space + 1)
    switch (space < 0 ? id : id.slice(0, space)) {
      case 'peers':
        return peersFragment({
          config: this.#options.config,
          self: state.self,
          peers: state.peers.values(),
          gateway: this.#gateway,
          controlPorts: this.#options.controlPorts,
        })
      case 'peer': {
        const peer = state.peers.get(key)
        const view = { config: this.#options.config, self: state.self, gateway: this.#gateway }
        return peer ? peerFragment(view, peer) : EMPTY_FRAGMENT
      }
      case 'networks':
        return networksFragment(this.#options.config, state.networks.values())
      case 'unused-port':
        return unusedPortFragment(this.#options.config, state)
      case 'links':
        return hostLinksFragment(this.#options.config, this.#hostLinks)
      case 'tracking':
        return trackingFragment(this.#tracked)
      case 'service':
        return this.#deriveService(state, key)
      case 'sealed': {
        const endpoint = this.#endpoints.get(key)
        const network = endpoint && state.networks.get(endpoint.networkId)
        return endpoint?.encrypted && network?.ingress
          ? sealedFragment(this.#options.config, endpoint, network)
          : EMPTY_FRAGMENT
      }
      case 'http':
        return proxyFragment(this.#options.config.backendSubnet, this.#endpoints.get(key), state.self?.number)
      case 'task':
        return this.#deriveTask(state, key)
      case 'local': {
        const local = this.#locals.get(key)
        if (!local) return EMPTY_FRAGMENT
        const secured = portSecurityFragment(this.#options.config, local, state.networks.get(local.networkId))
        if (!local.ports) return secured
        const { chains, elements } = hostPortsFragment(this.#options.config, local, this.#served)
        return { ...secured, chains, elements: [...secured.elements, ...elements] }
      }
      case 'closed':
        return this.#deriveClosed(state)
      case 'drain':
        return addressFragment('draining', this.#draining.get(key) ?? [])
      default:
        return EMPTY_FRAGMENT
    }
  }

  #deriveService(state: DesiredState, key: string): Fragment {
    const service = this.#services.get(key)
    const network = service && state.networks.get(service.networkId)
    if (!service || !network) return EMPTY_FRAGMENT
    const endpoints = [...this.#endpointsOfService.of(key)].flatMap((id) => this.#endpoints.get(id) ?? [])
    return serviceFragment({
      ranges: this.#options.config,
      service,
      network,
      endpoints,
      selfNumber: state.self?.number ?? 0,
      hostAddresses: [this.#options.config.hostLinkAddress, ...(state.self ? [state.self.address] : [])],
      ipv4Only: this.#ipv4Only,
      served: this.#served,
      numbers: this.#numbers,
      before: this.#fragments.get(serviceId(key)),
    })
  }

  #deriveClosed({ networks, leftOpen }: DesiredState): Fragment {
    const records = (keys: Iterable<string>) => [...keys].flatMap((key) => this.#endpoints.get(key) ?? [])
    const links = [...this.#locals.values()].flatMap((local) => {
      const closure = closureOf(local, (taskId) => records(this.#endpointsOfTask.of(taskId)), { leftOpen })
      if (!closure) return []
      const isRouted = local.networkId === EGRESS_NETWORK_ID || networks.get(local.networkId)?.ingress
      return [{ ...closure, local, routed: isRouted ? this.#localAddresses(local) : undefined }]
    })
    return closedFragment(links, (copy, networkId) => records(this.#endpointsOfCopy.of(copyKey(copy, networkId))))
  }

  /** The rules that depend on all networks of a task. It cannot reach the outside if all of its overlays are internal. */
  #deriveTask(state: DesiredState, taskId: string): Fragment {
    const overlays = [...this.#endpointsOfTask.of(taskId)]
      .flatMap((key) => state.networks.get(this.#endpoints.get(key)?.networkId ?? '') ?? [])
      .filter(({ ingress }) => !ingress)
    const { routed } = this.addressesOf(state, taskId)
    const clients = clientsFragment(taskId, routed, overlays)
    if (overlays.length === 0 || overlays.some(({ internal }) => !internal)) return clients
    return { ...clients, elements: [...clients.elements, ...addressFragment('confined', routed).elements] }
  }
}

const endpointKey = ({ taskId, networkId }: OverlayEndpoint): string => `${taskId}/${networkId}`
const serviceKey = ({ serviceId, networkId }: OverlayEndpoint): string => `${serviceId}/${networkId}`
const copyKey = (copy: string, networkId: string): string => `${copy}/${networkId}`
const peerId = (nodeId: string): FragmentId => `peer ${nodeId}`
const serviceId = (key: string): FragmentId => `service ${key}`
const localId = (endpointId: string): FragmentId => `local ${endpointId}`
const drainId = (taskId: string): FragmentId => `drain ${taskId}`

function idsOfLocal({ endpointId, copyTaskId }: LocalAttachment): readonly FragmentId[] {
  return copyTaskId === undefined ? [localId(endpointId)] : [localId(endpointId), 'closed']
}

function orderOf(before: readonly Fragment[], after: readonly Fragment[]): Pick<RuleChange, 'first'> {
  const published = (fragments: readonly Fragment[]): ReadonlySet<string> =>
    new Set(fragments.flatMap(({ elements }) => elements.filter(isPublishedElement).map(({ key }) => key)))
  const [old, now] = [published(before), published(after)]
  if ([...old].some((key) => !now.has(key))) return { first: 'host' }
  return now.size > old.size ? { first: 'dataPlane' } : {}
}
