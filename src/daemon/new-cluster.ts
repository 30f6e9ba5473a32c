// Creates the first manager's identity and membership and the first state of the store, for `swarm init` with or without a backup. Nothing
// is written to disk or started here.

import type { BackupState } from '../api/kinds/backup-archive.ts'
import { privateRanges } from '../api/networks/private-ranges.ts'
import type { Cluster, Network, Node } from '../api/objects.ts'
import { createKey, createRequest } from '../lib/crypto/x509.ts'
import type { Random } from '../lib/random.ts'
import { ingressNetwork } from '../manager/addresses/ingress-network.ts'
import { withNodeRanges } from '../manager/addresses/node-range-choice.ts'
import { createCluster, createFirstNode } from '../manager/ca/create-cluster.ts'
import { restoredCluster } from '../manager/membership/restored-cluster.ts'
import { OWN_FEATURE_LEVEL } from '../manager/store/own-level.ts'
import { hostOf, type NodeAddresses } from './addresses.ts'
import type { Identity } from './identity/identity.ts'
import { type Membership, newMembership, newRaftId } from './identity/membership-file.ts'
import type { InitRequest, RestoreRequest } from './membership-requests.ts'

export interface NewCluster {
  readonly identity: Identity
  readonly membership: Membership
  /** the first state of the cluster's store */
  readonly state: BackupState
}

export interface NewClusterOptions {
  readonly request: InitRequest
  readonly addresses: NodeAddresses
  /** the subnets in this machine's routing table; the ingress network and the nodes' own address ranges must not overlap them */
  readonly routes: readonly string[]
  /** the /16 around each private address of this machine */
  readonly privateRanges: readonly string[]
  readonly wallMs: number
  readonly random: Random
}

/** @throws {CodedError} INVALID_ARGUMENT if a requested subnet overlaps with a route */
export function newCluster(options: NewClusterOptions): NewCluster {
  const { request, addresses, routes, wallMs, random } = options
  const { spec, defaultAddressPools, subnetSize, dataPathPort, availability } = request
  const avoidsPrivateRanges = !request.hasChosenPools
  const advertised = privateRanges([hostOf(addresses.advertise), addresses.dataPath])
  const nearby = avoidsPrivateRanges ? [...options.privateRanges, ...advertised] : []
  const cluster = createCluster({
    wallMs,
    random,
    featureLevel: OWN_FEATURE_LEVEL,
    spec: withNodeRanges(spec, routes, nearby),
    defaultAddressPools,
    avoidsPrivateRanges,
    subnetSize,
    dataPathPort,
  })
  const keyPem = createKey()
  const address = addresses.advertise
  const manager = { raftId: '', address, featureLevel: OWN_FEATURE_LEVEL }
  const { node, certPem } = createFirstNode({
    cluster,
    requestPem: createRequest({ keyPem, subject: { commonName: 'swarm-node' } }),
    availability,
    manager,
    address: hostOf(address),
    wallMs,
    random,
  })
  // The Raft id contains the node's id, which is known only now.
  const raftId = newRaftId(node.id, random)
  return {
    identity: { nodeId: node.id, clusterId: cluster.id, certPem, keyPem, rootsPem: [cluster.rootCa.certPem] },
    membership: newMembership(addresses, [{ nodeId: node.id, address }], raftId),
    state: {
      index: 1,
      objects: [
        first(cluster),
        first({ ...node, manager: { ...manager, raftId }, privateRanges: options.privateRanges }),
        first(ingressNetwork({ cluster, id: random.id(), wallMs, routes, nearby })),
      ],
    },
  }
}

/** Gives one of a new cluster's objects version 1, because clients read version 0 as "not given". */
function first<T extends Cluster | Node | Network>(object: T): T {
  return { ...object, meta: { ...object.meta, version: 1 } }
}

interface RestoredNodeOptions {
  readonly request: RestoreRequest
  readonly addresses: NodeAddresses
  readonly wallMs: number
  readonly random: Random
}

/** For `swarm init --from-backup`. Throws the errors of `restoredCluster`. */
export function restoredNode({ request, addresses, wallMs, random }: RestoredNodeOptions): NewCluster {
  const { backup, availability, awaitNodesMs } = request
  const address = addresses.advertise
  const keyPem = createKey()
  const { nodeId, clusterId, certPem, rootsPem, raftId, state } = restoredCluster({
    backup,
    requestPem: createRequest({ keyPem, subject: { commonName: 'swarm-node' } }),
    address,
    host: hostOf(address),
    availability,
    awaitNodesMs,
    wallMs,
    random,
  })
  return {
    identity: { nodeId, clusterId, certPem, keyPem, rootsPem },
    membership: newMembership(addresses, [{ nodeId, address }], raftId),
    state,
  }
}
