// Decides whether this machine still has an address that its node advertises, for example after DHCP has given the machine a new one.

import { isIP } from 'node:net'
import { deviceWith, type HostAddress } from '../overlay/kernel/host-interfaces.ts'

/**
 * Where one of the node's IP addresses was configured when the node first saw it: the network device, and that device's other addresses.
 */
export interface AddressPlace {
  readonly device: string
  /** The device's other addresses at that time, and floating ones that have stood beside the node's address since. */
  readonly beside: readonly string[]
  /** Set if the node's own address looks like a floating one, as on a VPN's link. */
  readonly mayFloat?: true
}

export type AddressStatus =
  | { readonly kind: 'here'; readonly place: AddressPlace }
  /** This machine has never had the address, so the address is taken to be that of a NAT in front of the machine. */
  | { readonly kind: 'elsewhere' }
  | { readonly kind: 'replaced'; readonly by: string }
  | { readonly kind: 'gone'; readonly device: string }

/**
 * Decides whether this machine still has `address`, and if not, whether another address has replaced it. A replacement must be the only new
 * address of the same IP family on the same device. Addresses of other devices do not count, because they may be on a network that must not
 * carry the cluster's traffic. The device's older addresses do not count, because after a boot they may just be up first. Floating
 * addresses do not count, because they may move to another machine. One often appears just when the node's address goes, because keepalived
 * then no longer hears its peers. So an address that looks like a floating one replaces only an address that looked the same.
 * @param place where the node has seen the address before; undefined if it has never seen the address on this machine
 */
export function addressStatusOf(
  address: string,
  place: AddressPlace | undefined,
  present: readonly HostAddress[],
): AddressStatus {
  const othersOn = (device: string): readonly HostAddress[] =>
    present.filter(
      (one) => one.device === device && one.isLasting && one.address !== address && isIP(one.address) === isIP(address),
    )
  const device = deviceWith(present, address)
  if (device !== undefined) {
    const known = place?.device === device ? place.beside : undefined
    // Any other address that comes later may be a successor that is configured before the node's address is removed.
    const noted = othersOn(device).filter((one) => known === undefined || one.mayFloat)
    const beside = [...new Set([...(known ?? []), ...noted.map((one) => one.address)])]
    const mayFloat = present.some((one) => one.address === address && one.mayFloat)
    return { kind: 'here', place: { device, beside, ...(mayFloat && { mayFloat }) } }
  }
  if (!place) return { kind: 'elsewhere' }
  const [by, another] = othersOn(place.device).filter(
    (one) => !place.beside.includes(one.address) && (!one.mayFloat || place.mayFloat),
  )
  return by && !another ? { kind: 'replaced', by: by.address } : { kind: 'gone', device: place.device }
}
