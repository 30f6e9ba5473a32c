// The links by which this machine may reach other machines, also those that have no address yet.

import { hostInterfaces, type ListedLink, OWN_LINK } from '../overlay/kernel/host-interfaces.ts'
import { CONTAINER_INTERFACE } from './addresses.ts'

export interface OutwardLink {
  readonly name: string
  /** undefined for a tunnel */
  readonly mac: string | undefined
}

/** The kernel's idle tunnel devices have a MAC of zeros, or an IP address in its place. */
const MAC = /^(?!(00:){5}00)([0-9a-f]{2}:){5}[0-9a-f]{2}$/

/** @param listing output of `ip` with INTERFACE_LIST_ARGS */
export function outwardLinks(listing: string): readonly OutwardLink[] {
  const { addresses } = hostInterfaces(listing)
  return (JSON.parse(listing.trim() || '[]') as readonly Partial<ListedLink>[])
    .map(({ ifname = '', address = '' }) => ({ name: ifname, mac: MAC.test(address) ? address : undefined }))
    .filter(({ name }) => !CONTAINER_INTERFACE.test(name) && !OWN_LINK.test(name))
    .filter(({ name, mac }) => mac || addresses.some(({ device, isLasting }) => device === name && isLasting))
}
