// The addresses that an external service must not lead to, because they would open a way into a node or into another stack. Managers ask
// this about an address in the label, and nodes about every address that a name resolves to.

import { containsAddress, type IpAddress, parseCidr } from '../../lib/ip/cidr.ts'
import type { NodeRanges } from '../networks/node-ranges.ts'

export interface NamedSubnet {
  /** CIDR */
  readonly subnet: string
  /** completes the sentence "ADDRESS is …" */
  readonly what: string
}

const SPECIAL: readonly NamedSubnet[] = [
  { subnet: '127.0.0.0/8', what: 'a loopback address' },
  { subnet: '::1/128', what: 'a loopback address' },
  // Linux connects these to the machine itself.
  { subnet: '0.0.0.0/8', what: 'an unspecified address' },
  { subnet: '::/128', what: 'an unspecified address' },
  { subnet: '169.254.0.0/16', what: 'a link-local address' },
  { subnet: 'fe80::/10', what: 'a link-local address' },
]

/** The subnets of `swarmd`'s own links. */
export function ownSubnets({ subnet, linkSubnet, backendSubnet, ipv6Prefix, entryAddress }: NodeRanges): NamedSubnet[] {
  return [subnet, linkSubnet, backendSubnet, ipv6Prefix, `${entryAddress}/32`].map((own) => ({
    subnet: own,
    what: `in ${own}, which swarmd uses itself`,
  }))
}

export function networkSubnet(name: string, subnet: string): NamedSubnet {
  return { subnet, what: `in ${subnet}, the subnet of the network ${name}` }
}

/**
 * Says why the address is refused, as in "a loopback address"; undefined if it is allowed.
 * @param inside the subnets of the networks and of `swarmd`'s own links
 */
export function refusedAddress(address: IpAddress, inside: readonly NamedSubnet[]): string | undefined {
  const plain = withoutMapping(address)
  return [...SPECIAL, ...inside].find(({ subnet }) => {
    const cidr = parseCidr(subnet)
    return cidr && containsAddress(cidr, plain)
  })?.what
}

/** A connection to `::ffff:127.0.0.1` goes to 127.0.0.1. */
function withoutMapping(address: IpAddress): IpAddress {
  const isMapped = address.family === 6 && address.value >> 32n === 0xffffn
  return isMapped ? { family: 4, value: address.value & 0xffffffffn } : address
}
