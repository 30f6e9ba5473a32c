// All nodes get the same record of a service. Each worker takes from it the published ports that are open on its own node.

import type { OverlayService, Peer, PublishedPort } from './data-plane.ts'

/** The record as this node's data plane needs it. Applying it to its own result changes nothing. */
export function withPortsOn(
  { nodeId, awaitsEncryption }: Pick<Peer, 'nodeId' | 'awaitsEncryption'>,
  record: OverlayService,
): OverlayService {
  const { limited, portsAt: allAt, sharedPorts: allShared, ...service } = record
  const here = <Port extends PublishedPort>(...lists: readonly (readonly Port[] | undefined)[]): readonly Port[] =>
    awaitsEncryption
      ? []
      : lists.flatMap((list) => list ?? []).filter(({ nodeIds }) => nodeIds?.includes(nodeId) ?? true)
  const [portsAt, sharedPorts] = [here(allAt, limited?.portsAt), here(allShared, limited?.sharedPorts)]
  return {
    ...service,
    ports: here(service.ports, limited?.ports),
    ...(portsAt.length > 0 && { portsAt }),
    ...(sharedPorts.length > 0 && { sharedPorts }),
  }
}

export function hasLimitedPorts({ limited, ports, portsAt = [], sharedPorts = [] }: OverlayService): boolean {
  return limited !== undefined || [...ports, ...portsAt, ...sharedPorts].some(({ nodeIds }) => nodeIds)
}
