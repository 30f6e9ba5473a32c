// Virtual addresses that users choose for their services with labels (api/networks/static-addresses.ts): finds the addresses for
// a network, and explains why an address cannot be used. Pure.

import { isNodeLocal } from '../../api/networks/node-local-network.ts'
import { type StaticAddress, staticAddresses } from '../../api/networks/static-addresses.ts'
import { heldVirtualIps, holdsAddresses } from '../../api/object-facts.ts'
import { type Network, type Service, taskName } from '../../api/objects.ts'
import type { Labels } from '../../api/spec.ts'
import { containsAddress, parseAddress, parseCidr } from '../../lib/ip/cidr.ts'
import type { StoreView } from '../store/types.ts'
import { reservedAddresses } from './address-pool.ts'
import { networkName } from './wanted-networks.ts'

type View = Pick<StoreView, 'servicesUsingNetwork' | 'tasksUsingNetwork'>

/**
 * The addresses that the service asks for on this network, at most one of each family; empty if any address will do.
 */
export function requestedAddresses(labels: Labels | undefined, network: Network | undefined): readonly string[] {
  if (!network) return []
  const isOf = ({ network: name }: StaticAddress) => name === network.id || name === network.spec.Name
  return staticAddresses(labels).find(isOf)?.addresses ?? []
}

/** Whether the service has the addresses that it asks for on this network. */
export function hasRequested(service: Service, network: Network | undefined): boolean {
  const held = new Set(
    (service.endpoint?.virtualIps ?? []).flatMap(({ networkId, address }) =>
      networkId === network?.id ? [addressOnly(address)] : [],
    ),
  )
  return requestedAddresses(service.spec.Labels, network).every((address) => held.has(address))
}

/**
 * Of the addresses that a service has (`held`), those that it keeps: the requested ones, and those of a family (IPv4, IPv6) in which it
 * requests none. Of several in one family, it keeps the first.
 */
export function addressesThatStay(held: readonly string[], requested: readonly string[]): readonly string[] {
  const families = new Set(requested.map(familyOf))
  return held
    .filter((cidr) => requested.includes(addressOnly(cidr)) || !families.has(familyOf(cidr)))
    .filter((cidr, at, all) => all.findIndex((other) => familyOf(other) === familyOf(cidr)) === at)
}

/** Why one of these addresses cannot be used on the network, as text for users; undefined if all can. */
export function unsuitableAddress(network: Network, addresses: readonly string[]): string | undefined {
  const name = networkName(network, network.id)
  if (addresses.length > 0 && isNodeLocal(network))
    return `each node's engine chooses the addresses in network ${name}, so it can have no static one`
  for (const text of addresses) {
    const address = parseAddress(text)
    const subnets = network.allocated?.subnets ?? []
    const subnet = subnets.find((one) => {
      const cidr = parseCidr(one.subnet)
      return cidr && address && containsAddress(cidr, address)
    })
    if (!subnet || !address) {
      const all = subnets.map((one) => one.subnet).join(' and ')
      return `address ${text} is not in network ${name}${all && `, which is ${all}`}`
    }
    if (subnet.gateway === text) return `address ${text} is the gateway of network ${name}`
    if (reservedAddresses(subnet).has(address.value)) return `address ${text} is reserved on network ${name}`
  }
  return undefined
}

/** Which other service or task has one of these addresses, as text for users; undefined if all are free. */
export function addressHolder(
  view: View,
  network: Network,
  addresses: readonly string[],
  serviceId: string | undefined,
): string | undefined {
  const wanted = new Set(addresses)
  const isWanted = (address: string) => wanted.has(addressOnly(address))
  const taken = (text: string, by: string) =>
    `address ${addressOnly(text)} of network ${networkName(network, network.id)} is in use by ${by}`
  for (const service of view.servicesUsingNetwork(network.id)) {
    if (service.id === serviceId) continue
    const vip = heldVirtualIps(service).find(({ networkId, address }) => networkId === network.id && isWanted(address))
    if (vip) return taken(vip.address, `service ${service.spec.Name ?? service.id}`)
  }
  for (const task of view.tasksUsingNetwork(network.id)) {
    const attachment = task.attachments.find(({ networkId }) => networkId === network.id)
    const address = holdsAddresses(task) ? attachment?.addresses.find(isWanted) : undefined
    if (address !== undefined) {
      const name = task.spec.NetworkAttachmentSpec?.ContainerID
      return taken(address, name === undefined ? `task ${taskName(task)}` : `container ${name}`)
    }
  }
  return undefined
}

/** An error text if a service other than `serviceId` also asks for one of these addresses; otherwise undefined. */
export function rival(
  view: View,
  network: Network,
  addresses: readonly string[],
  serviceId: string | undefined,
): string | undefined {
  for (const service of view.servicesUsingNetwork(network.id)) {
    if (service.id === serviceId) continue
    const both = requestedAddresses(service.spec.Labels, network).find((address) => addresses.includes(address))
    if (both !== undefined) {
      return `address ${both} of network ${networkName(network, network.id)} is requested by service ${service.spec.Name ?? service.id}`
    }
  }
  return undefined
}

function familyOf(text: string): number | undefined {
  return parseAddress(addressOnly(text))?.family
}

export function addressOnly(cidr: string): string {
  return cidr.split('/')[0] ?? ''
}
