// Raises the cluster's feature level, which is the highest level that all managers support. The level rises after an upgrade and never
// falls.

import { LEVELS } from '../../api/feature-levels.ts'
import type { Cluster, Node } from '../../api/objects.ts'
import { type Controller, type Decision, NOTHING } from '../loop/controller.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'

/** Test builds define another level. */
declare const SWARMCTL_FEATURE_LEVEL: number | undefined
/** The highest feature level that this build supports. */
export const OWN_FEATURE_LEVEL: number =
  typeof SWARMCTL_FEATURE_LEVEL === 'number' ? SWARMCTL_FEATURE_LEVEL : Math.max(...Object.values(LEVELS))

/** Returns the cluster's new feature level, or undefined if the level stays the same. */
export function raisedFeatureLevel(cluster: Cluster, nodes: readonly Node[]): number | undefined {
  const levels = nodes.flatMap((node) => (node.manager ? [node.manager.featureLevel] : []))
  const common = levels.length > 0 ? Math.min(...levels) : cluster.featureLevel
  return common > cluster.featureLevel ? common : undefined
}

/** Always checks the whole cluster, so the loop has a single key. */
export class FeatureLevel implements Controller {
  readonly name = 'feature level'

  start(): readonly string[] {
    return ['cluster']
  }

  affected({ objectKind }: StoreEvent): readonly string[] {
    return objectKind === 'node' ? ['cluster'] : []
  }

  reconcile(view: StoreView): Decision {
    const cluster = view.cluster()
    if (!cluster) return NOTHING
    const featureLevel = raisedFeatureLevel(cluster, view.list('node'))
    if (featureLevel === undefined) return NOTHING
    const object = { ...cluster, featureLevel }
    return {
      transactions: [[{ kind: 'update', object, expectedVersion: cluster.meta.version }]],
      done: { message: 'feature level raised', fields: { featureLevel } },
    }
  }
}
