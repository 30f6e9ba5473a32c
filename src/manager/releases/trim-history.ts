// Decides which releases and revisions of a stack are removed.

import type { Release } from '../../api/objects.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { Decision } from '../loop/controller.ts'
import { packChanges } from '../loop/pack-changes.ts'
import { endOfWait } from '../loop/waits.ts'
import type { Change, StoreView } from '../store/types.ts'
import { lastGood, withoutRunReleases } from './history.ts'
import { neededRevisions } from './new-release.ts'

export const KEPT_RELEASES = 10
/** A revision without a release is kept this long, because its release may be about to be stored. */
const ORPHAN_MS = 600_000
/**
 * When a stack has no services left, its history is kept this long after its last release, so that a client can read that release's result.
 */
const LAST_READ_MS = 60_000

export function trimHistory(view: StoreView, stack: string, nowMs: number): Decision {
  const history = view.releasesOf(stack)
  if (isOfRemovedStack(view, history)) {
    const dueMs = endOfWait(parseTime(history.at(-1)!.endedAt), LAST_READ_MS, nowMs)
    return dueMs > nowMs ? { transactions: [], requeueAtMs: dueMs } : { transactions: [history.map(removalOf)] }
  }
  const surplus = surplusReleases(view, history)
  if (surplus.length > 0) return { transactions: packChanges(surplus.map((release) => [removalOf(release)])) }
  const needed = neededRevisions(history)
  const removals: (readonly Change[])[] = []
  let requeueAtMs: number | undefined
  for (const { id, meta } of view.revisionsOf(stack)) {
    if (needed.has(id)) continue
    const dueMs = endOfWait(parseTime(meta.createdAt), ORPHAN_MS, nowMs)
    if (dueMs <= nowMs) removals.push([{ kind: 'remove', objectKind: 'revision', id }])
    else requeueAtMs = Math.min(requeueAtMs ?? dueMs, dueMs)
  }
  return { transactions: packChanges(removals), requeueAtMs }
}

/** Whether the history belongs to a removed stack. A new stack of the same name must not roll back to it. */
export function isOfRemovedStack(view: StoreView, history: readonly Release[]): boolean {
  const newest = history.at(-1)
  return newest !== undefined && newest.state !== 'running' && view.servicesOfStack(newest.stack).length === 0
}

export function removalOf({ id, meta }: Release): Change {
  return { kind: 'remove', objectKind: 'release', id, expectedVersion: meta.version }
}

/**
 * The releases to remove from the history. The last good release always stays, however many have failed since. The releases of
 * `compose run` push out only each other.
 */
export function surplusReleases(view: StoreView, history: readonly Release[]): readonly Release[] {
  const newest = (all: readonly Release[]): readonly Release[] =>
    all.filter((release, at) => !isMergedIntoNext(release, all[at + 1])).slice(-KEPT_RELEASES)
  const versions = withoutRunReleases(view, history)
  const kept = [...newest(history), ...newest(versions)]
  const good = lastGood(versions)
  return history.filter((release) => release !== good && !kept.includes(release))
}

/**
 * Whether the release is dropped from the history because the next one continues it. Without this, an autoscaler or a slow
 * `docker stack deploy` would fill the history.
 */
function isMergedIntoNext({ cause, state, user }: Release, next: Release | undefined): boolean {
  if (cause === 'scale') return next?.cause === 'scale' && (next.state === 'live' || state !== 'live')
  return (
    (cause === 'change' || cause === 'found') && state === 'overtaken' && next?.cause === 'change' && next.user === user
  )
}
