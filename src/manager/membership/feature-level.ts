// Raises the cluster's feature level, which is the highest level that all managers support. The level rises after an upgrade and never
// falls. `swarmctl cluster upgrade` pins it until `--finish`, so that the managers can return to the old version.

import { pinsLevel } from '../../api/cluster/rollout.ts'
import type { Cluster, Node } from '../../api/objects.ts'
import { CodedError } from '../../lib/errors.ts'
import { type Controller, type Decision, NOTHING } from '../loop/controller.ts'
import { OWN_FEATURE_LEVEL } from '../store/own-level.ts'
import { storedForm } from '../store/stored-forms.ts'
import { type StoreEvent, type StoreView, type Transaction, updateTo } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'

/** The level that the cluster should have. The record of a manager below `OLDEST_LEVEL` keeps it from rising, like one of that level. */
function dueLevel(cluster: Cluster, nodes: readonly Node[]): number {
  const levels = nodes.flatMap((node) => (node.manager ? [node.manager.featureLevel] : []))
  if (pinsLevel(cluster.spec) || levels.length === 0) return cluster.featureLevel
  return Math.max(cluster.featureLevel, Math.min(...levels))
}

/** The level on disk, which is below the cluster's own until a leader of this version has written the cluster's record. */
export function storedLevel(cluster: Cluster): number {
  return (storedForm(cluster) as Cluster).featureLevel
}

/**
 * Refuses a manager below the cluster's level: it would not understand the log, and would ignore rules such as the roles of users.
 * @param retryable whether the manager should ask again. Otherwise its swarmd ends with this error.
 * @returns checks to add to the transaction that stores the manager; they fail if the cluster's level has risen in the meantime
 * @throws {CodedError} FEATURE_LEVEL
 */
export function admitLevel(view: StoreView, featureLevel: number, retryable = false): Transaction {
  const cluster = view.cluster()
  if (!cluster) return []
  if (featureLevel >= cluster.featureLevel) return featureLevel < OWN_FEATURE_LEVEL ? [unchanged(cluster)] : []
  throw new CodedError(
    'FEATURE_LEVEL',
    `this version of swarmd supports feature level ${featureLevel}, the cluster is at ${cluster.featureLevel}: upgrade swarmd on this node`,
    { retryable },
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
    const featureLevel = dueLevel(cluster, view.managers())
    // A level that only counts as `OLDEST_LEVEL` is written too, so that no other version takes the state for one of its old level.
    if (featureLevel === storedLevel(cluster)) return NOTHING
    // The transaction fails if a manager's record has changed, because a manager with an older swarmd may be joining right now.
    const managers = view.managers().filter(({ role, manager }) => role === 'manager' || manager)
    return {
      transactions: [[updateTo({ ...cluster, featureLevel }), ...managers.map(unchanged)]],
      done: { message: 'feature level raised', fields: { featureLevel } },
    }
  }
}
