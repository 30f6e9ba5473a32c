// What a manual rollback to a release would do to the stack's external services.

import type { Release } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { rollbackWarning, type SpecPair } from '../tasks/external-rollback.ts'
import { revisionsIn } from './history.ts'

/** It compares with the services as they are, because a failed release may not have reached all of them. */
export function releaseRollbackWarning(view: StoreView, target: Release): string | undefined {
  const revisions = revisionsIn(view, target)
  const pairs = view
    .servicesOfStack(target.stack)
    .map(({ spec }): SpecPair => [spec, revisions.get(spec.Name ?? '')?.spec])
  return rollbackWarning(...pairs)
}
