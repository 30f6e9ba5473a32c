// Users can choose the virtual IP address of a service on a network. The address is stored in a service label, one for
// each network, because Docker's API has no field for it. The service keeps the address as long as the service exists.

import { formatAddress, parseAddress } from '../../lib/ip/cidr.ts'
import type { Labels } from '../spec.ts'

export const STATIC_ADDRESS_LABELS = /^io\.swarmctl\.network\.(.+)\.ip$/s

/** @param network name or id */
export function staticAddressLabel(network: string): string {
  return `io.swarmctl.network.${network}.ip`
}

export interface StaticAddress {
  readonly label: string
  /** name or id of the network */
  readonly network: string
  /** at most one IPv4 and one IPv6 address */
  readonly addresses: readonly string[]
}

/** The virtual addresses that a service's labels request. Invalid labels are ignored. */
export function staticAddresses(labels: Labels | undefined): readonly StaticAddress[] {
  return Object.entries(labels ?? {}).flatMap(([label, value]): readonly StaticAddress[] => {
    const network = STATIC_ADDRESS_LABELS.exec(label)?.[1]
    const addresses = network === undefined ? undefined : parseStaticAddresses(value)
    return network === undefined || !addresses ? [] : [{ label, network, addresses }]
  })
}

/** Parses a label's value; undefined if it is invalid. The addresses are in Go's notation, so that equal addresses have equal texts. */
export function parseStaticAddresses(value: string): readonly string[] | undefined {
  const parsed = value.split(',').map((part) => parseAddress(part.trim()))
  const families = new Set(parsed.map((address) => address?.family))
  if (families.size !== parsed.length) return undefined
  const addresses = parsed.flatMap((address) => (address ? [formatAddress(address)] : []))
  return addresses.length === parsed.length ? addresses : undefined
}
