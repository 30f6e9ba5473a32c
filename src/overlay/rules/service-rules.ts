// Creates the nftables chains that distribute a service's connections over its end points. Clients connect to a virtual address on an
// overlay, or to a published port on the gateway network. The end points take turns; with client affinity, the client's address decides.
// Only the first packet of a connection passes these chains, so that established connections stay with their end point. While a service is
// held, a chain before them drops that packet. This leaves no trace in conntrack, so the client's next attempt is balanced anew.

import {
  balancedOver,
  type OverlayEndpoint,
  type OverlayNetwork,
  type OverlayService,
  type PublishedPort,
} from '../../api/networks/data-plane.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import type { IpFamily } from '../../lib/ip/cidr.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { bridgeName, gatewayIpv6, type WithPrefix } from '../records/data-plane-config.ts'
import { REFUSE_CHAIN } from './data-plane-tables.ts'
import { EMPTY_FRAGMENT, type Fragment, type Members, type SetElement } from './fragment.ts'
import { balancedRules, type MemberNumbers, memberElements } from './members.ts'
import { publishedElements, type ServedPorts } from './published-ports.ts'

const FAMILIES = [4, 6] as const
/**
 * Seed of the hash that chooses an end point by the client's address. It is the same on every node, so that a client reaches the same task
 * through any node.
 */
const AFFINITY_SEED = '0x5377434c'

const DROP_SYN = 'tcp flags & syn == syn drop'

export interface ServiceView {
  readonly ranges: WithPrefix
  readonly service: OverlayService
  readonly network: OverlayNetwork
  /** All end points of the service on this network, including those that do not serve. */
  readonly endpoints: readonly OverlayEndpoint[]
  readonly selfNumber: number
  /** The addresses at which containers reach their own host. */
  readonly hostAddresses: readonly string[]
  /** Numbers of the nodes whose tasks cannot have IPv6. */
  readonly ipv4Only: ReadonlySet<number>
  readonly served: ServedPorts
  readonly numbers: MemberNumbers
  /**
   * The service's previous fragment. A chain whose end points have not changed reuses their numbers (see members.ts) from this fragment.
   */
  readonly before: Fragment
}

export function serviceFragment(view: ServiceView): Fragment {
  const chains = new Map<string, string>()
  const members = new Map<string, Members>()
  const elements: SetElement[] = []
  const { service, network } = view
  const serving = balancedOver(view.endpoints, service.affinity).toSorted(byTask)

  const target = (chain: string, family: IpFamily, from: readonly OverlayEndpoint[], port?: PublishedPort): string => {
    const able = family === 4 ? from : from.filter(({ nodeNumber }) => !view.ipv4Only.has(nodeNumber))
    const addresses = able.flatMap((endpoint) => endpointAddresses(view.ranges, endpoint, network, family))
    if (addresses.length === 0) return `goto ${REFUSE_CHAIN}`
    const turned = service.affinity ? addresses : rotated(addresses, view.selfNumber)
    const own = membersOf(view, chain, family, turned)
    members.set(chain, own)
    elements.push(...memberElements(own))
    chains.set(chain, balancedRules(own, port, service.affinity ? AFFINITY_SEED : undefined))
    return `goto ${chain}`
  }

  const { ports: heldPorts = [], taskIds = [], callers = [] } = service.hold ?? {}
  const successors = view.endpoints.filter(({ taskId }) => taskIds.includes(taskId))
  const held = (chain: string, rules: readonly string[], verdict: string): string => {
    chains.set(`${chain}_held`, [...rules, verdict].join('\n    '))
    return `goto ${chain}_held`
  }

  // virtual addresses exist on overlays only
  for (const family of network.ingress ? [] : FAMILIES) {
    const virtual = service.virtualIps.filter((address) => familyOf(address) === family)
    if (virtual.length === 0) continue
    const chain = `v${family}_${service.serviceId}_${network.id}`
    const verdict = target(chain, family, serving)
    const exempt = successors
      .flatMap((endpoint) => endpointAddresses(view.ranges, endpoint, network, family))
      .concat(callers.filter((address) => familyOf(address) === family))
      .map((address) => `${family === 4 ? 'ip' : 'ip6'} saddr ${address} ${verdict}`)
    const drops = heldPorts.map((port) => `tcp dport ${port} ${DROP_SYN}`)
    const value = service.hold ? held(chain, [...exempt, ...drops], verdict) : verdict
    for (const address of virtual) {
      elements.push({ table: 'dataPlane', set: `vips${family}`, key: `"${bridgeName(network)}" . ${address}`, value })
    }
  }
  const { ports, portsAt = [], sharedPorts = [] } = service
  for (const port of network.ingress ? [...ports, ...portsAt, ...sharedPorts] : []) {
    const key = `${port.protocol} . ${port.published}`
    // While an update adds or removes the port, only some tasks have it.
    const having = view.endpoints.filter((endpoint) => targetOf(endpoint, port) !== undefined)
    const own = balancedOver(having, service.affinity).toSorted(byTask)
    const isShared = sharedPorts.includes(port)
    if (isShared && own.length === 0) continue
    const all = own.length > 0 ? own : serving
    const local = all.filter((endpoint) => endpoint.nodeNumber === view.selfNumber)
    const { from, to } = withOneTarget(port.preferLocal && local.length > 0 ? local : all, port)
    const isHeld = port.protocol === 'tcp' && heldPorts.includes(to.target)
    if (isHeld) elements.push(...selfCallElements(view, successors, port))
    for (const family of FAMILIES) {
      const chain = `p${family}_${port.protocol}_${port.published}`
      const verdict = target(chain, family, from, to)
      const value = isHeld ? held(chain, [DROP_SYN], verdict) : verdict
      elements.push({ table: 'dataPlane', set: `${isShared ? 'shared' : 'ports'}${family}`, key, value })
    }
    elements.push(...publishedElements(port, view.served))
  }
  return { ...EMPTY_FRAGMENT, chains, elements, members }
}

/** A container's connection to a published port loses its source address on the way through the host, so it is refused as it leaves. */
function selfCallElements(
  { selfNumber, hostAddresses }: ServiceView,
  successors: readonly OverlayEndpoint[],
  { published }: PublishedPort,
): readonly SetElement[] {
  const ipv4 = (addresses: readonly string[]): readonly string[] => addresses.filter((one) => familyOf(one) === 4)
  return successors
    .flatMap(({ nodeNumber, addresses }) => (nodeNumber === selfNumber ? ipv4(addresses) : []))
    .flatMap((from) => ipv4(hostAddresses).map((to) => `${from} . ${to} . ${published}`))
    .map((key) => ({ table: 'dataPlane', set: 'self_calls', key, value: '' }))
}

/**
 * Chooses the end points and the target port for a published port, since a rule can have only one target port. While an update changes the
 * target port, tasks with both ports exist. The larger group then gets the connections; in a tie, the group with the new port does.
 */
function withOneTarget(
  endpoints: readonly OverlayEndpoint[],
  port: PublishedPort,
): { readonly from: readonly OverlayEndpoint[]; readonly to: PublishedPort } {
  const groups = groupBy(endpoints, (endpoint) => targetOf(endpoint, port) ?? port.target)
  let [target, from] = [port.target, groups.get(port.target) ?? []]
  for (const [other, group] of groups) if (group.length > from.length) [target, from] = [other, group]
  return { from, to: { ...port, target } }
}

function targetOf({ targets }: OverlayEndpoint, { published, protocol }: PublishedPort): number | undefined {
  return targets?.[`${published}/${protocol}`]
}

/** Sorts end points into an order that is the same on every node. */
function byTask(a: OverlayEndpoint, b: OverlayEndpoint): number {
  return compareText(a.taskId, b.taskId)
}

function familyOf(address: string): IpFamily {
  return address.includes(':') ? 6 : 4
}

/** Addresses of an end point on its network. On the gateway network, IPv6 addresses are derived from IPv4 addresses. */
export function endpointAddresses(
  ranges: WithPrefix,
  { addresses }: OverlayEndpoint,
  { ingress }: Pick<OverlayNetwork, 'ingress'>,
  family: IpFamily,
): readonly string[] {
  if (!ingress || family === 4) return addresses.filter((address) => familyOf(address) === family)
  return addresses.filter((address) => familyOf(address) === 4).map((address) => gatewayIpv6(ranges, address))
}

/**
 * Rotates the list, so that each node begins with another task. Otherwise the first task would get most connections as long as there are
 * only a few.
 */
function rotated(addresses: readonly string[], selfNumber: number): readonly string[] {
  const first = selfNumber % addresses.length
  return [...addresses.slice(first), ...addresses.slice(0, first)]
}

function membersOf(view: ServiceView, chain: string, family: IpFamily, addresses: readonly string[]): Members {
  const old = view.before.members.get(chain)
  const same = old?.addresses.length === addresses.length && old.addresses.every((one, at) => one === addresses[at])
  return same ? old : { family, addresses, numbers: view.numbers.take(addresses.length) }
}

/** The end point's addresses of both families. */
export function addressesIn(
  config: WithPrefix,
  endpoint: OverlayEndpoint,
  network: Pick<OverlayNetwork, 'ingress'>,
): readonly string[] {
  return ([4, 6] as const).flatMap((family) => endpointAddresses(config, endpoint, network, family))
}
