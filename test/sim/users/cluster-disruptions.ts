// Everyday events that must cost a client nothing, so they also happen while no fault is active: a drain, and a registry that is down.

import type { SeededRandom } from '../../../src/lib/random.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { nodeUpdate, type Operation } from './cluster-operator.ts'

/** Each ends before the next one begins. */
export function drawDisruption(cluster: SimulatedCluster, view: StoreView, random: SeededRandom): Operation {
  const { registry, profile } = cluster
  if (registry.isDown) return registryChange(cluster, false)
  const nodes = view.list('node')
  const drained = nodes.find(({ spec }) => spec.Availability === 'drain')
  if (drained) return nodeUpdate(drained, { Availability: 'active' })
  // These experiments need tasks on the nodes that they choose.
  const needsAllNodes = profile.cutsCables || profile.rebootsWorker
  if (needsAllNodes || random.float() < 0.35) return registryChange(cluster, true)
  return nodeUpdate(nodes[random.below(nodes.length)]!, { Availability: 'drain' })
}

export function registryChange({ registry }: SimulatedCluster, isDown: boolean): Operation {
  const perform = async (): Promise<void> => {
    registry.isDown = isDown
  }
  return { text: `the registry is ${isDown ? 'down' : 'up'}`, scope: { kind: 'node' }, perform }
}
