// Finds networks by their addresses.

import type { Network } from '../../api/objects.ts'
import type { Cidr } from '../../lib/ip/cidr.ts'
import type { StoreView } from './types.ts'

/** The networks that overlap with one of the subnets, sorted by id. */
export function overlappingNetworks(view: StoreView, subnets: readonly Cidr[]): readonly Network[] {
  const ids = new Set(subnets.flatMap((cidr) => view.subnets().overlapping(cidr)))
  return [...ids].sort().flatMap((id) => view.get('network', id) ?? [])
}
