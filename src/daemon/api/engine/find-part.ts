// Finds this node's part of a cluster network also by the network's name, which the engine does not know if the part is named `NAME.ID`.

import type { NetworkPart } from '../../engine/network-parts.ts'
import type { NetworkAccess } from '../cluster-access.ts'
import type { ServerContext } from '../server-context.ts'

type Server = ServerContext<NetworkAccess>

/** @param term the cluster network's name, its id, or a prefix of its id */
export async function findPart(server: Server, term: string): Promise<NetworkPart | undefined> {
  const named = (await server.parts.list()).find((part) => part.name === term && !isLeftover(server, part))
  return named ?? server.parts.find(term)
}

/** Whether the part is only waiting to be removed. Its name must then appear free, or Compose would not create its own network. */
export function isLeftover(server: Server, { isNodeLocal, clusterId }: NetworkPart): boolean {
  return !isNodeLocal && server.cluster.records()?.networks.has(clusterId) === false
}
