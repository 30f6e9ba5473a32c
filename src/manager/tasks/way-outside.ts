// Finds what would let a task of a copy reach the outside past the data plane, which is all that closes a copy.

import { socketPathIn } from '../../api/mounts/socket-checks.ts'
import { isNodeLocal } from '../../api/networks/node-local-network.ts'
import { networkOwnerName } from '../../api/services/service-labels.ts'
import type { Labels, TaskSpec } from '../../api/spec.ts'
import { printable } from '../../lib/text/escape-units.ts'
import type { StoreView } from '../store/types.ts'

export interface WayOutside {
  /** such as "is on the host's network" */
  readonly does: string
  /** the key of a Compose file */
  readonly key: string
}

/**
 * @param task its networks may be given by name
 * @param plannedLocal the names of node-local networks that do not exist yet
 */
export function wayOutside(
  view: StoreView,
  labels: Labels | undefined,
  { Networks = [], ContainerSpec }: TaskSpec,
  plannedLocal: readonly string[] = [],
): WayOutside | undefined {
  const socket = socketPathIn(ContainerSpec?.Mounts ?? [])
  if (socket) return { does: `has the Docker socket through its mount of ${printable(socket)}`, key: 'volumes' }
  if (Networks.length === 0 && networkOwnerName(labels) === undefined)
    return { does: "has no network, so it gets the engine's bridge", key: 'networks' }
  for (const { Target = '' } of Networks) {
    const network = view.get('network', Target) ?? view.byName('network', Target)
    if (!network && Target === 'host') return { does: "is on the host's network", key: 'network_mode' }
    if (!network && Target === 'bridge') return { does: "is on the engine's bridge", key: 'network_mode' }
    if (network ? isNodeLocal(network) : plannedLocal.includes(Target))
      return {
        does: `is on the network ${printable(network?.spec.Name ?? Target)}, which is no overlay`,
        key: 'networks',
      }
  }
  return undefined
}
