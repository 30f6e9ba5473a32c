// The /16 around a machine's private address. A cloud reaches the other subnets of that range through the default route, so no route of
// the machine shows that they are in use: servers in 10.0.0.0/24 often have their database in 10.0.1.0/24.

import { formatCidr, parseCidr } from '../../lib/ip/cidr.ts'
import { subnetWithin, UNROUTED_SPACE } from './node-ranges.ts'

const PREFIX = 16

/** The ranges in CIDR notation, sorted and each once, so at most 339. Public addresses, IPv6 addresses and other texts have none. */
export function privateRanges(addresses: readonly string[]): readonly string[] {
  const ranges = addresses.flatMap((address) => parseCidr(`${address}/${PREFIX}`) ?? []).map(formatCidr)
  return [...new Set(ranges)].filter(isPrivateRange).sort()
}

export function isPrivateRange(text: string): boolean {
  return subnetWithin(text, UNROUTED_SPACE)?.prefix === PREFIX
}
