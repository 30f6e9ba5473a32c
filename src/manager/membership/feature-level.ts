// Raises the cluster's feature level, which is the highest level that all managers support. The level rises after an upgrade and never
// falls. `swarmctl cluster upgrade` pins it until `--finish`, so that the managers can return to the old version.

import { pinsLevel } from '../../api/cluster/rollout.ts'
import { hasFeature } from '../../api/feature-levels.ts'
import type { Cluster, Node } from '../../api/objects.ts'
import { CodedError } from '../../lib/errors.ts'
import { type Controller, type Decision, NOTHING } from '../loop/controller.ts'
import { OWN_FEATURE_LEVEL } from '../store/own-level.ts'
import { type StoreEvent, type StoreView, type Transaction, updateTo } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'

/** Returns the cluster's new feature level, or undefined if the level stays the same. */
function raisedFeatureLevel(cluster: Cluster, nodes: readonly Node[]): number | undefined {
  if (pinsLevel(cluster.spec)) return undefined
  const levels = nodes.flatMap((node) => (node.manager ? [node.manager.featureLevel] : []))
  const common = levels.length > 0 ? Math.min(...levels) : cluster.featureLevel
  return common > cluster.featureLevel ? common : undefined
}

/**
 * The level to store for a manager that supports `featureLevel`. After a rollback, a version that ignores the pin could lead before it has
 * stored its own level, and would raise the cluster's level beyond its reach. So the records keep the pinned level until the pin ends.
 * An older manager gets its true level, because it would not report that again.
 */
export function levelToRecord(cluster: Cluster | undefined, featureLevel: number): number {
  if (!cluster || !pinsLevel(cluster.spec) || hasFeature(cluster, 'pin')) return featureLevel
  return featureLevel < OWN_FEATURE_LEVEL ? featureLevel : cluster.featureLevel
}

/**
 * Refuses a manager below the cluster's level: it would not understand the log, and would ignore rules such as the roles of users.
 * @returns checks to add to the transaction that stores the manager; they fail if the cluster's level has risen in the meantime
 * @throws {CodedError} FEATURE_LEVEL
 */
export function admitLevel(view: StoreView, featureLevel: number): Transaction {
  const cluster = view.cluster()
  if (!cluster) return []
  if (featureLevel >= cluster.featureLevel) return featureLevel < OWN_FEATURE_LEVEL ? [unchanged(cluster)] : []
  throw new CodedError(
    'FEATURE_LEVEL',
    `this version of swarmd supports feature level ${featureLevel}, the cluster is at ${cluster.featureLevel}: upgrade swarmd on this node`,
  )
}

/** This controller always checks the whole cluster, so it has a single key. */
export class FeatureLevel implements Controller {
  readonly name = 'feature level'

  start(): readonly string[] {
    return ['cluster']
  }

  affected({ objectKind }: StoreEvent): readonly string[] {
    return objectKind === 'node' || objectKind === 'cluster' ? ['cluster'] : []
  }

  reconcile(view: StoreView): Decision {
    const cluster = view.cluster()
    if (!cluster) return NOTHING
    const featureLevel = raisedFeatureLevel(cluster, view.managers())
    if (featureLevel === undefined) return NOTHING
    // The transaction fails if a manager's record has changed, because a manager with an older swarmd may be joining right now.
    const managers = view.managers().filter(({ role, manager }) => role === 'manager' || manager)
    return {
      transactions: [[updateTo({ ...cluster, featureLevel }), ...managers.map(unchanged)]],
      done: { message: 'feature level raised', fields: { featureLevel } },
    }
  }
}
