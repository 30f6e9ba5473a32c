// A backup must read a stack's volumes and store the state between two migrations. So for a limited time, it holds back the releases that
// have begun no migration. A release that has begun one runs all of them, and the backup waits instead.

import { REPOSITORY_ID, type StackRead } from '../../api/backups/records.ts'
import type { Release, Repository } from '../../api/objects.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { endOfWait } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { hasBegunMigrating } from './migrating-steps.ts'

/** The holds end when the run has stored the state. */
export function holdingReads(repository: Repository | undefined): readonly StackRead[] {
  const run = repository?.run
  return run?.endedAt === '' && !run.steps.state ? (run.reads ?? []) : []
}

/** The reads for which the release has to wait, if their time is not over. */
export function holdsOn(view: StoreView, release: Release): readonly StackRead[] {
  const reads = holdingReads(view.get('repository', REPOSITORY_ID))
  const own = reads.filter(({ heldStacks }) => heldStacks.includes(release.stack))
  return own.length === 0 || hasBegunMigrating(view, release) ? [] : own
}

export function endOfHold({ heldAt, holdMs }: StackRead, nowMs: number): number {
  return endOfWait(parseTime(heldAt), holdMs, nowMs)
}
