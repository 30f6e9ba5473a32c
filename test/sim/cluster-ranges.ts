// The operator moves the nodes' own subnet. In the end no network overlaps with it, and every data plane has it.

import { DEFAULT_NODE_RANGES, NODE_SUBNET_LABEL, nodeRangesOf } from '../../src/api/node-ranges.ts'
import type { SwarmSpec } from '../../src/api/spec.ts'
import { parseCidr } from '../../src/lib/cidr.ts'
import { overlappingNetwork } from '../../src/manager/store/indexes.ts'
import type { Store } from '../../src/manager/store/store.ts'
import type { SimMachine } from './cluster-machine.ts'

/** Networks want the first one too. */
export const NODE_SUBNETS: readonly string[] = ['10.0.0.0/19', '10.238.0.0/15', DEFAULT_NODE_RANGES.subnet]

export function withNodeSubnet(spec: SwarmSpec, subnet: string): SwarmSpec {
  return { ...spec, Labels: { ...spec.Labels, [NODE_SUBNET_LABEL]: subnet } }
}

/** @returns texts for people; empty if everything is right */
export function rangeComplaints(store: Store, machines: readonly SimMachine[]): readonly string[] {
  const { subnet } = nodeRangesOf(store.cluster()?.spec)
  const clash = overlappingNetwork(store.list('network'), [parseCidr(subnet)!])
  const behind = machines.filter(
    ({ files, dataPlane }) => files && (dataPlane.state.self?.ranges ?? DEFAULT_NODE_RANGES).subnet !== subnet,
  )
  return [
    ...(clash ? [`network ${clash.id} overlaps with the node subnet ${subnet}`] : []),
    ...behind.map(({ host }) => `data plane of ${host}: its node subnet is not ${subnet}`),
  ]
}
