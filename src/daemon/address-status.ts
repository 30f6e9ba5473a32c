// Decides whether this machine still has an address that its node advertises, for example after DHCP has given the machine a new one.

import { isIP } from 'node:net'
import { privateRanges } from '../api/networks/private-ranges.ts'
import { deviceWith, type HostAddress } from '../overlay/kernel/host-interfaces.ts'
import type { OutwardLink } from './outward-links.ts'

/**
 * Where one of the node's IP addresses was configured when the node first saw it: the network device, and that device's other addresses.
 */
export interface AddressPlace {
  readonly device: string
  /** The device's other addresses at that time, and floating ones that have stood beside the node's address since. */
  readonly beside: readonly string[]
  /** Set if the node's own address looks like a floating one, as on a VPN's link. */
  readonly mayFloat?: true
  /** The device's MAC, unless another link shares it, as a VLAN does with its parent. */
  readonly mac?: string
  /** the MACs of the machine's other links */
  readonly otherMacs?: readonly string[]
  /** Set if the machine had no other link. */
  readonly isOnlyLink?: true
}

export type AddressStatus =
  | { readonly kind: 'here'; readonly place: AddressPlace }
  /** This machine has never had the address, so the address is taken to be that of a NAT in front of the machine. */
  | { readonly kind: 'elsewhere' }
  | { readonly kind: 'replaced'; readonly by: string }
  | { readonly kind: 'gone'; readonly device: string }

/**
 * Decides whether this machine still has `address`, and if not, whether another address has replaced it. A replacement must be the only new
 * address of the same IP family on the same link (see `linkOf`). Other links do not count, because they may be on a network that must not
 * carry the cluster's traffic. The device's older addresses do not count, because after a boot they may just be up first. Floating
 * addresses do not count, because they may move to another machine. One often appears just when the node's address goes, because keepalived
 * then no longer hears its peers. So an address that looks like a floating one replaces only an address that looked the same.
 * @param place where the node has seen the address before; undefined if it has never seen the address on this machine
 */
export function addressStatusOf(
  address: string,
  place: AddressPlace | undefined,
  present: readonly HostAddress[],
  links: readonly OutwardLink[],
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
    return { kind: 'here', place: { device, beside, ...(mayFloat && { mayFloat }), ...linkFacts(device, links) } }
  }
  if (!place) return { kind: 'elsewhere' }
  const link = linkOf(place, links)
  const [by, another] = (link ? othersOn(link.name) : []).filter(
    (one) => !place.beside.includes(one.address) && (!one.mayFloat || place.mayFloat),
  )
  // An operator who has chosen a private network has not agreed to open the cluster's ports to the internet.
  if (!by || another || (link?.isNew && isPrivateAddress(address) && !isPrivateAddress(by.address)))
    return { kind: 'gone', device: place.device }
  return { kind: 'replaced', by: by.address }
}

function linkFacts(
  device: string,
  links: readonly OutwardLink[],
): Pick<AddressPlace, 'mac' | 'otherMacs' | 'isOnlyLink'> {
  const own = links.find(({ name }) => name === device)
  const others = links.filter((link) => link !== own)
  const otherMacs = others.flatMap(({ mac }) => (mac && mac !== own?.mac ? mac : []))
  return {
    ...(own?.mac && others.every(({ mac }) => mac !== own.mac) && { mac: own.mac }),
    ...(otherMacs.length > 0 && { otherMacs }),
    ...(own && others.length === 0 && { isOnlyLink: true }),
  }
}

/**
 * Finds the link of `place` among the present ones. Its MAC counts before its name, because links may swap their names at a boot. A new
 * card stands in for it only if the machine had one link and has one now, as after a move. With a second link, the missing one may be a
 * private network or a VPN that is just late.
 */
function linkOf(
  { device, mac, otherMacs = [], isOnlyLink }: AddressPlace,
  links: readonly OutwardLink[],
): { readonly name: string; readonly isNew?: true } | undefined {
  const [sameCard, another] = links.filter((link) => mac !== undefined && link.mac === mac)
  if (sameCard && !another) return sameCard
  const named = links.find(({ name }) => name === device)
  if (named) return named.mac && otherMacs.includes(named.mac) ? undefined : named
  const [only, second] = links
  return isOnlyLink && only?.mac && !second ? { name: only.name, isNew: true } : { name: device }
}

/** The IPv6 addresses are those of fc00::/7. */
function isPrivateAddress(address: string): boolean {
  return privateRanges([address]).length > 0 || /^f[cd][0-9a-f]{2}:/.test(address)
}
