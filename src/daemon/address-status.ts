// Decides what has become of an address that a node announces, for example after DHCP has given the machine another one. Pure.

import { isIP } from 'node:net'
import { deviceWith, type HostAddress } from '../overlay/kernel/host-survey.ts'

/** The network device that had the address when the node first saw the address. */
export interface AddressPlace {
  readonly device: string
  /** The device's other addresses at that time. */
  readonly beside: readonly string[]
}

export type AddressStatus =
  | { readonly kind: 'here'; readonly place: AddressPlace }
  /** This machine has never had the address, so it belongs to a NAT. */
  | { readonly kind: 'elsewhere' }
  | { readonly kind: 'replaced'; readonly by: string }
  | { readonly kind: 'gone'; readonly device: string }

/**
 * Only a single new address of the same family on the same device replaces an address. Another device may lead to a network on which the
 * cluster's traffic must not travel, and an address that was there before may only be the first one that returns after a boot.
 * @param place undefined: the node has never seen the address on this machine
 */
export function addressStatusOf(
  address: string,
  place: AddressPlace | undefined,
  present: readonly HostAddress[],
): AddressStatus {
  const lasting = (device: string): readonly string[] =>
    present.flatMap((one) =>
      one.device === device && one.isLasting && isIP(one.address) === isIP(address) ? [one.address] : [],
    )
  const device = deviceWith(present, address)
  if (device !== undefined) {
    return {
      kind: 'here',
      place: place?.device === device ? place : { device, beside: lasting(device).filter((one) => one !== address) },
    }
  }
  if (!place) return { kind: 'elsewhere' }
  const [by, another] = lasting(place.device).filter((one) => !place.beside.includes(one))
  return by !== undefined && another === undefined ? { kind: 'replaced', by } : { kind: 'gone', device: place.device }
}
