// Decides which changes make the store grow: a manager with a nearly full disk refuses them. Changes that remove, stop
// or finish something are always accepted, because they free space.

import type { Service } from '../api/objects.ts'
import { specsEqual } from '../api/spec-equality.ts'
import type { StoreView, Transaction } from './store/types.ts'

export function makesStoreGrow(view: Pick<StoreView, 'get'>, transaction: Transaction): boolean {
  return transaction.some((change) => {
    // The audit log is bounded, and its record must not stop a removal.
    if (change.kind === 'create') return change.object.kind !== 'audit'
    if (change.kind !== 'update' || change.object.kind !== 'service') return false
    const before = view.get('service', change.object.id)
    return before !== undefined && makesTasks(before, change.object)
  })
}

/**
 * Whether the change creates new tasks. New tasks take space, because the tasks that they replace are kept as history.
 */
function makesTasks(before: Service, after: Service): boolean {
  if (after.jobStatus?.iteration !== before.jobStatus?.iteration) return true
  return replicas(after) > replicas(before) || !specsEqual(before.spec.TaskTemplate, after.spec.TaskTemplate)
}

function replicas({ spec }: Service): number {
  return spec.Mode?.Replicated?.Replicas ?? 0
}
