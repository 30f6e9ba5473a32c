// What a restore says about the run that it takes: whether it had failed, and when it read the volumes. Only the repository's snapshots
// count, because the cluster that made them may be lost. Pure.

import { type FailedInRun, MAX_FAILED_VOLUMES } from '../../api/backups/run-outcome.ts'
import type { Snapshot, StateSubject } from '../../api/backups/snapshot-tags.ts'
import { someOf } from '../../lib/text/some-of.ts'
import type { StoreView } from '../store/types.ts'
import { type Choice, labelOf } from './choose-snapshots.ts'
import { RECENT_MS } from './expired-snapshots.ts'
import type { VolumeSnapshot } from './match-snapshots.ts'
import { readTimes } from './read-times.ts'

const MAX_NAMED = 5
const HALF_DONE = 'may hold a half-done migration, or lack one'

/** @param listed the snapshots of the cluster that has stored the run, the oldest first */
export function runNotes(view: StoreView, listed: readonly Snapshot[], { matches, stack }: Choice): readonly string[] {
  const taken = matches.map(({ snapshot }) => snapshot)
  // A marked snapshot has a note of its own, and does not count for its run.
  if (taken.some(({ mark }) => mark)) return []
  const reads = matches.map((match) => ({ label: labelOf(view, match), timeMs: match.snapshot.timeMs }))
  const times = stack ? readTimes(stack, reads) : undefined
  return [
    ...outcomeNotes(listed, taken, stack),
    ...(times ? [`${times.isWarning ? 'WARNING: ' : ''}${times.text}`] : []),
  ]
}

function outcomeNotes(listed: readonly Snapshot[], taken: readonly VolumeSnapshot[], stack: string): readonly string[] {
  const first = taken[0]!
  const states = new Map(listed.filter((one) => one.kind === 'state').map((one) => [one.runId, one]))
  const isTaken = ({ name, node }: FailedInRun): boolean => taken.some((one) => one.name === name && one.node === node)
  const isWanted = (volume: FailedInRun): boolean =>
    isTaken(volume) || (stack !== '' && [stack, first.stack].includes(volume.stack))
  const isGood = ({ outcome }: Partial<StateSubject> = {}): boolean =>
    outcome !== undefined && outcome.failed.length < MAX_FAILED_VOLUMES && !outcome.failed.some(isWanted)
  const good = listed
    .filter((one) => one.kind === 'volume')
    .filter(
      ({ line, name, number, mark }) => line === first.line && name === first.name && number < first.number && !mark,
    )
    .findLast(({ runId }) => isGood(states.get(runId)))
  const advice = good ? [`\`--at ${good.id.slice(0, 8)}\` takes the last good run before it.`] : []

  const state = states.get(first.runId)
  if (!state && [...states.values()].some(({ timeMs }) => timeMs - first.timeMs > RECENT_MS))
    return ['The repository no longer has the state of this run, so it is unknown whether the run had failed.']
  if (!state)
    return [
      `WARNING: this run has stored no state: it had failed or was interrupted, or is still under way. Its snapshots ${HALF_DONE}.`,
      ...advice,
    ]
  const { outcome } = state
  if (!outcome)
    return stack ? ['A version before 0.10.0 has stored this run, so it is unknown whether it had failed.'] : []
  if (!outcome.hasFailed) return []
  if (isGood(state)) return ['This run had failed, but not for these volumes.']
  const failed = outcome.failed.filter(isWanted)
  if (failed.length === 0) return ['WARNING: this run had failed for many volumes, perhaps also for these.', ...advice]
  return [`WARNING: this run had failed for ${failedText(failed)}.`, ...spoiledNotes(failed.filter(isTaken)), ...advice]
}

export function failedText(volumes: readonly FailedInRun[]): string {
  return someOf(volumes.map(({ node, name }) => `${node}/${name}`).sort(), MAX_NAMED)
}

/** @param volumes failed, although they have a snapshot in the run */
function spoiledNotes(volumes: readonly FailedInRun[]): readonly string[] {
  if (volumes.length === 0) return []
  const names = [...new Set(volumes.map(({ migration }) => migration).filter(Boolean))]
  const whose = names.length > 0 ? ` (${someOf(names, MAX_NAMED)})` : ''
  return [`WARNING: the data of ${failedText(volumes)} ${HALF_DONE}${whose}.`]
}
