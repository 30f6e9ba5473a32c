// Makes a release wait with its first migration while a backup holds its stack (tasks/backup-hold.ts).

import { REPOSITORY_ID } from '../../api/backups/records.ts'
import type { Release } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { Change, StoreView } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { endOfHold, holdsOn } from '../tasks/backup-hold.ts'
import { toSecond } from '../volumes/records/volume-texts.ts'

const WAY_OUT =
  'To end the wait, an admin can run `swarmctl backup off`. That ends all backups, until `swarmctl backup init` gets the password and the credentials again'

/** The step as it waits for a backup; undefined if it may start its migration. */
export function awaitingBackup(
  view: StoreView,
  release: Release,
  step: ReleaseStep,
  nowMs: number,
): ReleaseStep | undefined {
  const untilMs = Math.max(...holdsOn(view, release).map((read) => endOfHold(read, nowMs)))
  if (untilMs <= nowMs) return undefined
  const wait = `its migration waits for the backup that is under way, until ${toSecond(formatTime(untilMs))} at most`
  // A recovered cluster refuses `backup off`.
  const reason = view.get('repository', REPOSITORY_ID)?.recovery ? wait : `${wait}. ${WAY_OUT}`
  return { ...step, reason, backupWait: { sinceMs: step.backupWait?.sinceMs ?? nowMs, untilMs } }
}

/** Notes that the step waits for no backup now. */
export function afterBackup(step: ReleaseStep, nowMs: number): ReleaseStep {
  const { backupWait: wait } = step
  return wait && wait.untilMs > nowMs ? { ...step, backupWait: { ...wait, untilMs: nowMs } } : step
}

/** Makes the store refuse the start of a migration if a backup has taken a hold meanwhile. */
export function unlessHeld(view: StoreView): readonly Change[] {
  const repository = view.get('repository', REPOSITORY_ID)
  return repository ? [unchanged(repository)] : []
}

/** When the next wait of these steps runs out, which no event announces. */
export function endOfBackupWait(steps: readonly ReleaseStep[], nowMs: number): number {
  return Math.min(...steps.flatMap(({ backupWait: wait }) => (wait && wait.untilMs > nowMs ? wait.untilMs : [])))
}

/** How long the steps have waited for a backup, or still may. */
export function backupWaitMs(steps: readonly ReleaseStep[]): number {
  return Math.max(0, ...steps.flatMap(({ backupWait: wait }) => (wait ? wait.untilMs - wait.sinceMs : [])))
}
