// Decides which snapshots exist for a restricted caller.

import type { Snapshot } from '../../../api/backups/snapshot-tags.ts'
import { type Rights, sees } from '../../../api/rbac/rights.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'

/**
 * A snapshot belongs to the stack that used its volume at that time, whoever has the volume's name now. If another stack had created the
 * volume, the caller needs both. The state and the images are for admins.
 */
export function mayReadSnapshot(rights: Rights, snapshot: Snapshot): boolean {
  if (rights.role === 'admin') return true
  if (snapshot.kind !== 'volume') return false
  const { stack, labels } = snapshot
  return [stack, labels[STACK_LABEL] ?? stack].every((one) => sees(rights, one || undefined))
}
