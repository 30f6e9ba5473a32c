// Packs changes into transactions that each fit into one Raft entry.

import type { Change, Transaction } from '../store/types.ts'
import { MAX_CHANGES_PER_ENTRY } from '../store/types.ts'

/**
 * Maximum size of a transaction. It is only half of the 1 MiB that fits into an entry, because the size is an estimate
 * and other transactions share the entry.
 */
const MAX_BYTES = 512 * 1024
const OBJECT_BYTES = 600

const specBytes = new WeakMap<object, number>()

function sizeOf(value: object | undefined): number {
  if (!value) return 0
  let bytes = specBytes.get(value)
  if (bytes === undefined) {
    bytes = JSON.stringify(value).length
    specBytes.set(value, bytes)
  }
  return bytes
}

function estimatedBytes(change: Change): number {
  if (change.kind !== 'create' && change.kind !== 'update') return OBJECT_BYTES
  const { object } = change
  if (!('spec' in object) || object.kind === 'volume') return sizeOf(object)
  const parts = [
    object.spec,
    ...(object.kind === 'service'
      ? [object.previousSpec, object.liveSpecs, object.schedule?.runTemplate, object.endpoint]
      : []),
    ...(object.kind === 'task' ? [object.endpoint, object.serviceLabels] : []),
  ]
  return parts.reduce((sum: number, part) => sum + sizeOf(part), OBJECT_BYTES)
}

/**
 * Packs `units`, which are groups of changes that must be applied together. Keeps the order and never splits a unit. A unit that is too
 * large for an entry becomes a transaction of its own, which the proposer refuses.
 * @param maxChanges maximum number of changes per transaction; lower it to leave room for changes that are added later
 */
export function packChanges(
  units: Iterable<readonly Change[]>,
  maxChanges: number = MAX_CHANGES_PER_ENTRY,
): readonly Transaction[] {
  const transactions: Change[][] = []
  let current: Change[] = []
  let bytes = 0
  for (const unit of units) {
    const unitBytes = unit.reduce((sum, change) => sum + estimatedBytes(change), 0)
    if (current.length > 0 && (current.length + unit.length > maxChanges || bytes + unitBytes > MAX_BYTES)) {
      transactions.push(current)
      current = []
      bytes = 0
    }
    current.push(...unit)
    bytes += unitBytes
  }
  if (current.length > 0) transactions.push(current)
  return transactions
}
