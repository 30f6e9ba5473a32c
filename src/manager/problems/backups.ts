// Backups to the repository that are overdue, have failed or cannot be read, and volumes that have no backup.

import type { RunFailure } from '../../api/backups/records.ts'
import type { Recovery } from '../../api/backups/recovery.ts'
import { hasFeature } from '../../api/feature-levels.ts'
import type { Repository, Volume } from '../../api/objects.ts'
import type { HintJson, ProblemJson } from '../../api/observe/problems.ts'
import { BACKUPS } from '../../api/settings/backups.ts'
import { STACK_LABEL } from '../../api/stack-plan.ts'
import { countText } from '../../lib/text/count-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { coverageOf } from '../backups/coverage.ts'
import { backupOf, repositoryOf } from '../backups/repository.ts'
import { backupTiming } from '../cron/backup-timing.ts'
import { nextDueMs } from '../cron/due-times.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import { withoutValues } from '../rbac/shown-texts.ts'
import type { StoreView } from '../store/types.ts'
import { toSecond } from '../volumes/volume-texts.ts'
import { ofCluster } from './nodes.ts'
import { command, type Finding, VIEWER } from './problem.ts'

/** How long after its due time a backup may still be missing. The first one of a large volume takes hours. */
const OVERDUE_MS = 12 * 3_600_000

const NAMED = 3

const FAILED: Readonly<Record<RunFailure['step'], string>> = {
  begin: 'the last backup has failed',
  images: 'the last backup lacks images',
  state: "the last backup lacks the cluster's state",
  prune: 'old backups could not be removed',
  check: 'the backups could not be read back',
}

/** A restricted caller does not see the repository, and gets only the problems of the volumes in the view. */
export function backupProblems(view: StoreView, nowMs: number): readonly ProblemJson[] {
  const whole = wholeView(view)
  const repository = repositoryOf(whole)
  if (!repository || repository.recovery?.isRehearsal) return []
  const timing = backupTiming(whole.cluster()?.spec.Labels)
  const { setAt, recovery, stateStoredAt } = repository
  /** The due time that has been missed, if nothing was stored after any of these times. */
  const missedAt = (...times: readonly (string | undefined)[]): string | undefined => {
    const lastMs = Math.max(...[setAt, recovery?.at, ...times].map((time) => (time ? parseTime(time) : 0)))
    const dueMs = timing && nowMs - lastMs > OVERDUE_MS ? nextDueMs(timing, lastMs) : undefined
    return dueMs !== undefined && nowMs - dueMs > OVERDUE_MS ? formatTime(dueMs) : undefined
  }
  const clusterMissedAt = missedAt(stateStoredAt)
  const ofVolumes = view.list('volume').flatMap((volume): readonly ProblemJson[] => {
    const { id, spec, meta } = volume
    const { stored, failure } = backupOf(whole, volume) ?? {}
    // If the last run has neither stored the volume nor failed to, the volume was not due then.
    if ((!failure && !clusterMissedAt) || volume.restore || coverageOf(whole, volume).kind !== 'due') return []
    const missed = missedAt(stored?.takenAt ?? meta.createdAt)
    if (!missed && !failure) return []
    const summary = `the backup of volume ${spec.Name} ${missed ? 'is overdue' : 'has failed'}`
    const object = { Type: 'volume', ID: id, Name: spec.Name } as const
    const finding = unfinished(summary, missed, failure, stored?.takenAt)
    return [{ Key: `volume/${id}/backup`, Object: object, Stack: stackOf(volume), ...finding }]
  })
  return [...(repositoryOf(view) ? ofRepository(view, repository, clusterMissedAt) : []), ...ofVolumes]
}

function ofRepository(view: StoreView, repository: Repository, missedAt: string | undefined): readonly ProblemJson[] {
  const { readBack, stateStoredAt, run } = repository
  const failure = readBack?.damage && repository.failure?.step === 'check' ? undefined : repository.failure
  const problems: ProblemJson[] = []
  if (readBack?.damage)
    problems.push({
      ...ofCluster(view, 'backup-damage'),
      Kind: 'backup',
      Severity: 'critical',
      Summary: 'a part of the backups cannot be read',
      Cause: readBack.damage,
      Advice:
        'Find the damaged files with `restic check --read-data`, and repair them as restic says; the next backup checks again.',
      Command: command('backup', 'run'),
      Since: readBack.at,
    })
  const lasting =
    run?.endedAt === '' ? { at: '', message: `the run of ${toSecond(run.startedAt)} has not ended` } : undefined
  const summary = missedAt ? 'the backup of the cluster is overdue' : failure && FAILED[failure.step]
  if (summary)
    problems.push({ ...ofCluster(view, 'backup'), ...unfinished(summary, missedAt, failure ?? lasting, stateStoredAt) })
  return problems
}

function unfinished(
  Summary: string,
  missedAt: string | undefined,
  failure: { readonly message: string; readonly at: string } | undefined,
  storedAt: string | undefined,
): Finding {
  const last = storedAt ? `the last snapshot is from ${toSecond(storedAt)}` : 'there is no snapshot yet'
  return {
    Kind: 'backup',
    Severity: missedAt ? 'critical' : 'warning',
    Summary,
    Cause: failure ? `${last}; ${withoutValues(failure.message, {}, VIEWER)}` : last,
    Advice: failure
      ? 'Remove the cause; the cluster tries again by itself, and an admin can do so at once.'
      : 'An admin can start a backup now, and gets the cause if it fails.',
    Command: command('backup', 'run'),
    Since: missedAt ?? failure?.at ?? '',
  }
}

/** Names the volumes that have no backup and no problem that says so. Bind mounts are left out, because no label can excuse them. */
export function backupHints(view: StoreView, stacks: readonly string[] | undefined): readonly HintJson[] {
  const whole = wholeView(view)
  const repository = repositoryOf(whole)
  if (!hasFeature(whole.cluster(), 'backups')) return []
  if (repository?.recovery?.isRehearsal) return [rehearsalHint(repository.recovery)]
  const lacking = view
    .list('volume')
    .filter((volume) => !volume.spec.Name.startsWith('/') && !volume.restore && !backupOf(whole, volume))
    .filter((volume) => stacks?.includes(stackOf(volume)) ?? true)
  const hint = (kind: 'due' | 'uncovered', what: string, advice: string, Command: string): readonly HintJson[] => {
    const volumes = lacking.filter((volume) => coverageOf(whole, volume).kind === kind)
    const names = [...new Set(volumes.map(({ spec }) => spec.Name))].sort()
    const Summary = `${countText(names.length, 'volume')} ${names.length === 1 ? 'has' : 'have'} ${what}: ${someOf(names, NAMED)}`
    const Advice = `${advice}; the label ${BACKUPS.includesVolume.label}=false leaves a volume out.`
    return names.length > 0 ? [{ Summary, Advice, Command }] : []
  }
  return [
    ...(repository
      ? hint('due', 'no backup yet', 'An admin can start a backup now', command('backup', 'run'))
      : hint('due', 'no backup', 'An admin can turn backups on', command('backup', 'init', '--help'))),
    ...(repository
      ? hint('uncovered', 'storage that backups cannot include', 'Back the data up in another way', '')
      : []),
  ]
}

function rehearsalHint({ stateTakenAt }: Recovery): HintJson {
  return {
    Summary: `this cluster is a rehearsal, recovered from the backup of ${toSecond(stateTakenAt)}`,
    Advice: 'It sends no notification, runs no schedule, orders no certificate, and only reads the repository.',
    Command: '',
  }
}

function stackOf({ spec, slots, guest }: Volume): string {
  return spec.Labels[STACK_LABEL] ?? slots[0]?.stack ?? guest?.stack ?? ''
}
