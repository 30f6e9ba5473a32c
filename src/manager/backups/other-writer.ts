// Notices a second cluster that writes to the repository under this cluster's id: an old manager that has returned after a restore, a
// cloned disk, or the original of a recovered cluster. A recovery could take the wrong one's state.

import type { Snapshot } from '../../api/backups/snapshot-tags.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { toSecond } from '../volumes/records/volume-texts.ts'
import { changeRepository } from './repository.ts'
import type { StepContext } from './step-context.ts'

const NAMED = 3

/** Call this before the run stores anything. */
export async function recordOtherWriter(
  context: StepContext,
  { own, ofRelatives }: { readonly own: readonly Snapshot[]; readonly ofRelatives: readonly Snapshot[] },
): Promise<void> {
  const { repository, run, clock, log, signal } = context
  const { previous } = run
  const began = repository.historyBegan
  const isUnknown = ({ number, runId, kind, timeMs }: Snapshot): boolean => {
    // A restored cluster does not know the runs between its state and the restore.
    if (!previous) return began?.id === run.history && timeMs > parseTime(began.at)
    // A run that stored nothing in time shares its number with the next run, but has no state snapshot.
    return runId !== previous.id && (number > previous.number || (number === previous.number && kind === 'state'))
  }
  const since = previous?.startedAt ?? repository.recovery?.at ?? repository.setAt
  const isNew = ({ timeMs }: Snapshot): boolean => since !== undefined && timeMs > parseTime(since)
  const found = [...own.filter(isUnknown), ...ofRelatives.filter(isNew)].sort((a, b) => a.timeMs - b.timeMs)
  const last = found.at(-1)
  if (!last) return
  const nodes = [...new Set(found.flatMap((one) => (one.kind === 'volume' && one.node) || []))].sort()
  const from = nodes.length > 0 ? `, with volumes of ${someOf(nodes, NAMED)}` : ''
  const when = `${toSecond(formatTime(last.timeMs))} (snapshot ${last.id.slice(0, 8)})`
  const message = `a second cluster with this one's id has written to the repository, last at ${when}${from}`
  const otherWriter = { runId: run.id, message, passesForOwn: own.some(isUnknown), at: formatTime(clock.wallMs()) }
  await changeRepository(context, () => (signal.aborted ? undefined : { otherWriter }))
  log.warn({ err: message }, 'another cluster writes to the repository')
}
