// The ingress network, which `swarm init` creates: published ports are reached through it, and every node has a block
// of its subnet. A cluster has at most one ingress network. Users may replace it with one that has their own settings.

import type { Cluster, Network } from '../../api/objects.ts'
import { ADDRESS_RANGES } from '../../api/settings/cluster.ts'
import { ingressSubnetOf } from '../../api/settings/cluster-settings.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import { formatCidr, overlaps, parseCidr } from '../../lib/ip/cidr.ts'
import { CidrTree } from '../../lib/ip/cidr-tree.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { Store } from '../store/store.ts'
import { parseRoute } from './reported-routes.ts'
import { allocateNetwork } from './subnets.ts'

export interface IngressNetworkOptions {
  readonly cluster: Cluster
  readonly id: string
  readonly wallMs: number
  /** the IP routes of the machine that runs `swarm init` */
  readonly routes?: readonly string[]
  /** ranges around that machine's addresses, which an automatic subnet avoids if it can */
  readonly nearby?: readonly string[]
}

/**
 * Creates the network's object, named `ingress` as in Swarm. Unless the user has chosen a subnet, it gets one that avoids the host's IP
 * routes.
 * @throws {CodedError} INVALID_ARGUMENT if the user's subnet overlaps with a route
 */
export function ingressNetwork({ cluster, id, wallMs, routes = [], nearby = [] }: IngressNetworkOptions): Network {
  const avoid = routes.flatMap((route) => parseRoute(route) ?? [])
  const told = ingressSubnetOf(cluster.spec)
  const subnet = told === undefined ? undefined : parseCidr(told)
  const clash = subnet && avoid.find((route) => overlaps(route, subnet))
  if (clash) {
    throw invalidArgument(
      `label ${ADDRESS_RANGES.ingressSubnet.label}: ${told} overlaps with the route ${formatCidr(clash)} of this host: containers could not reach the addresses behind it`,
    )
  }
  const now = formatTime(wallMs)
  const spec = {
    Name: 'ingress',
    Labels: {},
    DriverConfiguration: {},
    IPAMOptions: { Driver: {} },
    EnableIPv4: true,
    Ingress: true,
    Scope: 'swarm',
  }
  const store = new Store()
  store.restore(0, [cluster])
  const allocation = allocateNetwork(store, id, spec, {
    avoid: CidrTree.of(avoid),
    nearby: CidrTree.of(nearby.flatMap((text) => parseCidr(text) ?? [])),
  })
  return {
    kind: 'network',
    id,
    meta: { version: 0, createdAt: now, updatedAt: now },
    spec,
    // The allocation is never refused, because a new cluster has no other networks.
    allocated: allocation.kind === 'allocated' ? allocation.allocated : undefined,
  }
}
