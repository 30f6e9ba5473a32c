// The operator moves the nodes' own ranges. In the end no network overlaps with them, and every data plane has them.

import { isDeepStrictEqual } from 'node:util'
import {
  BACKEND_SUBNET_LABEL,
  completeRanges,
  DEFAULT_NODE_RANGES,
  ENTRY_ADDRESS_LABEL,
  IPV6_PREFIX_LABEL,
  LINK_SUBNET_LABEL,
  NODE_SUBNET_LABEL,
  nodeRangesOf,
} from '../../../src/api/networks/node-ranges.ts'
import { subnetsOf } from '../../../src/api/object-facts.ts'
import { formatCidr, overlaps, parseCidr } from '../../../src/lib/ip/cidr.ts'
import { uniqueLocalPool } from '../../../src/manager/addresses/subnets.ts'
import type { Store } from '../../../src/manager/store/store.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import type { SimMachine } from './cluster-machine.ts'

/** Labels with their new values. Networks want the first subnet and the first prefix too. */
export function rangeMoves(view: StoreView): readonly (readonly [string, string])[] {
  return [
    [NODE_SUBNET_LABEL, '10.0.0.0/19'],
    [NODE_SUBNET_LABEL, '10.238.0.0/15'],
    [NODE_SUBNET_LABEL, DEFAULT_NODE_RANGES.subnet],
    [IPV6_PREFIX_LABEL, formatCidr(uniqueLocalPool(view)!)],
    [IPV6_PREFIX_LABEL, 'fd12::/48'],
    [ENTRY_ADDRESS_LABEL, '10.237.254.77'],
    [LINK_SUBNET_LABEL, '169.254.9.0/24'],
    [BACKEND_SUBNET_LABEL, '250.0.0.0/8'],
  ]
}

/** @returns texts for people; empty if everything is right */
export function rangeComplaints(store: Store, machines: readonly SimMachine[]): readonly string[] {
  const ranges = nodeRangesOf(store.cluster()?.spec)
  const clashes = [ranges.subnet, ranges.linkSubnet, ranges.ipv6Prefix].flatMap((range) => {
    const network = store
      .list('network')
      .find((one) => subnetsOf(one).some((cidr) => overlaps(cidr, parseCidr(range)!)))
    return network ? [`network ${network.id} overlaps with the nodes' range ${range}`] : []
  })
  const behind = machines.filter(
    ({ files, dataPlane }) => files && !isDeepStrictEqual(completeRanges(dataPlane.state.self?.ranges), ranges),
  )
  return [
    ...clashes,
    ...behind.map(({ host }) => `data plane of ${host}: its ranges are not ${Object.values(ranges).join(' ')}`),
  ]
}
