// The field `Status` of a network (API 1.52): how many addresses of each subnet are taken, and how many can still be allocated.

import { heldVirtualIps, holdsAddresses } from '../../../api/object-facts.ts'
import type { AllocatedSubnet, Network } from '../../../api/objects.ts'
import { addressCount, containsAddress, type IpAddress, parseAddress, parseCidr } from '../../../lib/ip/cidr.ts'
import { reservedAddresses } from '../../addresses/address-pool.ts'
import type { StoreView } from '../../store/types.ts'

interface SubnetStatus {
  readonly IPsInUse: number
  readonly DynamicIPsAvailable: number
}

export interface NetworkStatus {
  readonly IPAM: { readonly Subnets: Readonly<Record<string, SubnetStatus>> }
}

export function networkStatus(view: StoreView, { id, allocated }: Network): NetworkStatus {
  const isHere = ({ networkId }: { readonly networkId: string }): boolean => networkId === id
  const virtualIps = view.servicesUsingNetwork(id).flatMap(heldVirtualIps)
  const attachments = view
    .tasksUsingNetwork(id)
    .filter(holdsAddresses)
    .flatMap((task) => task.attachments)
  const held = [
    ...virtualIps.filter(isHere).map(({ address }) => address),
    ...attachments.filter(isHere).flatMap(({ addresses }) => addresses),
  ].flatMap((cidr) => parseAddress(cidr.split('/')[0] ?? '') ?? [])
  const subnets = (allocated?.subnets ?? []).map((subnet) => [subnet.subnet, statusOf(subnet, held)] as const)
  return { IPAM: { Subnets: Object.fromEntries(subnets) } }
}

function statusOf(subnet: AllocatedSubnet, held: readonly IpAddress[]): SubnetStatus {
  const cidr = parseCidr(subnet.subnet)
  if (!cidr) return { IPsInUse: 0, DynamicIPsAvailable: 0 }
  const range = parseCidr(subnet.ipRange) ?? cidr
  const inside = held.filter((address) => containsAddress(cidr, address)).map(({ value }) => value)
  const taken = [...new Set([...reservedAddresses(subnet), ...inside])]
  const inRange = taken.filter((value) => containsAddress(range, { family: cidr.family, value }))
  // Docker caps the count at 2^64 - 1. A double would round that up to a number that clients reject, so the cap here is lower.
  const available = Math.min(Number(addressCount(range) - BigInt(inRange.length)), Number.MAX_SAFE_INTEGER)
  return { IPsInUse: taken.length, DynamicIPsAvailable: available }
}
