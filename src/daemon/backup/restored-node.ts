// Creates this machine's identity and membership for `swarm init --from-backup`, before anything is written to disk or started.

import { createKey, createRequest } from '../../lib/crypto/x509.ts'
import type { Random } from '../../lib/random.ts'
import { restoredCluster } from '../../manager/membership/restored-cluster.ts'
import { hostOf, type NodeAddresses } from '../addresses.ts'
import { newMembership } from '../identity/membership-file.ts'
import type { RestoreRequest } from '../membership-requests.ts'
import type { NewCluster } from '../new-cluster.ts'

export interface RestoredNodeOptions {
  readonly request: RestoreRequest
  readonly addresses: NodeAddresses
  readonly wallMs: number
  readonly random: Random
}

/** @throws {CodedError} as `restoredCluster` */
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
