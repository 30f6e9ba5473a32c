// Backups to the repository that are overdue, have failed or cannot be read, and volumes that have no backup.

import { isTooLarge, MAX_DEFAULT_BYTES } from '../../api/backups/folder-look.ts'
import type { RunFailure, VolumeBackup } from '../../api/backups/records.ts'
import type { Recovery } from '../../api/backups/recovery.ts'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { Repository, Volume } from '../../api/objects.ts'
import type { HintJson, ProblemJson } from '../../api/observe/problems.ts'
import { BACKUPS } from '../../api/settings/backups.ts'
import { settingValue } from '../../api/settings/setting.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import { countText } from '../../lib/text/count-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { type Coverage, coverageOf, isDue } from '../backups/coverage.ts'
import { backupOf, damageOf, repositoryOf } from '../backups/repository.ts'
import { type UnstoredMount, unstoredMounts } from '../backups/unstored-mounts.ts'
import { backupTiming } from '../cron/backup-timing.ts'
import { nextDueMs } from '../cron/due-times.ts'
import { ageMs } from '../loop/waits.ts'
import { redactedText, wholeView } from '../rbac/scoped-view.ts'
import { withoutValues } from '../rbac/shown-texts.ts'
import type { StoreView } from '../store/types.ts'
import { defaultUsers, isDefaultFolder } from '../tasks/default-folders.ts'
import { nodeName, toSecond } from '../volumes/records/volume-texts.ts'
import { recordedStacks } from '../volumes/records/volume-users.ts'
import { ofCluster } from './nodes.ts'
import { command, type Finding, VIEWER } from './problem.ts'

/** How long after its due time a backup may still be missing. The first one of a large volume takes hours. */
const OVERDUE_MS = 12 * 3_600_000

/** The next run stores all again within minutes, so a loss that ended with it would go unseen. */
const LOSS_SHOWN_MS = 7 * 24 * 3_600_000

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
  const { setAt, recovery, stateStoredAt, loss } = repository
  /** The due time that has been missed, if nothing was stored after any of these times. */
  const missedAt = (...times: readonly (string | undefined)[]): string | undefined => {
    const lastMs = Math.max(...[setAt, recovery?.at, ...times].map((time) => (time ? parseTime(time) : 0)))
    const dueMs = timing && nowMs - lastMs > OVERDUE_MS ? nextDueMs(timing, lastMs) : undefined
    return dueMs !== undefined && nowMs - dueMs > OVERDUE_MS ? formatTime(dueMs) : undefined
  }
  const clusterMissedAt = missedAt(stateStoredAt ?? damageOf(repository)?.at ?? loss?.at)
  const ofVolumes = view.list('volume').flatMap((volume): readonly ProblemJson[] => {
    const { id, spec, meta } = volume
    const { stored, failure, isLost, look } = backupOf(whole, volume) ?? {}
    const about = { Key: `volume/${id}/backup`, Object: { Type: 'volume', ID: id, Name: spec.Name } } as const
    const last = lastText(stored?.takenAt, isLost === true)
    // A label ends this problem at once, although the failure stays in the record until the next run.
    if (isTooLarge(look))
      return isDefaultFolder(whole, volume) && isDue(whole, volume)
        ? [{ ...about, Stack: stackOf(volume), ...tooLarge(view, volume, last) }]
        : []
    // If the last run has neither stored the volume nor failed to, the volume was not due then.
    if ((!failure && !clusterMissedAt) || volume.restore || !isDue(whole, volume)) return []
    const missed = missedAt(stored?.takenAt ?? meta.createdAt)
    if (!missed && !failure) return []
    const summary = `the backup of ${isFolder(spec.Name) ? 'folder' : 'volume'} ${spec.Name} ${missed ? 'is overdue' : 'has failed'}`
    // The message may name the migration of another stack.
    const shown = failure && { ...failure, message: redactedText(view, failure.message) }
    return [{ ...about, Stack: stackOf(volume), ...unfinished(summary, missed, shown, last) }]
  })
  return [...(repositoryOf(view) ? ofRepository(view, repository, clusterMissedAt, nowMs) : []), ...ofVolumes]
}

function tooLarge(view: StoreView, volume: Volume, last: string): Finding {
  const { label } = BACKUPS.binds
  const services = defaultUsers(view, volume).map(({ spec }) => spec.Name ?? '')
  return {
    Kind: 'backup',
    Severity: 'warning',
    Summary: `the folder ${volume.spec.Name} of node ${nodeName(view, volume.nodeId)} is too large to be backed up without a label`,
    Cause: `it has more than ${bytesSize(MAX_DEFAULT_BYTES)}, so runs store the rest and fail; ${last}`,
    Advice: `An admin chooses with a label of ${someOf(services, NAMED)}: ${label}=true includes the service's folders, ${label}=false leaves them out, and a list of paths includes only those. For a stack or project, put the label into its file too.`,
    Command: services[0] ? command('service', 'update', '--label-add', `${label}=true`, services[0]) : '',
    Since: volume.backup?.failure?.at ?? '',
  }
}

function ofRepository(
  view: StoreView,
  repository: Repository,
  missedAt: string | undefined,
  nowMs: number,
): readonly ProblemJson[] {
  const { stateStoredAt, stateRun, run, loss, otherWriter } = repository
  const damage = damageOf(repository)
  const failure = damage && repository.failure?.step === 'check' ? undefined : repository.failure
  const problems: ProblemJson[] = []
  if (damage)
    problems.push({
      ...ofCluster(view, 'backup-damage'),
      Kind: 'backup',
      Severity: 'critical',
      Summary: 'a part of the backups cannot be read',
      Cause: damage.message,
      Advice:
        'New snapshots may need the damaged data too. A repair reads the whole repository, and stores that data again.',
      Command: command('backup', 'repair'),
      Since: damage.at,
    })
  if (otherWriter && ageMs(parseTime(otherWriter.at), nowMs) < LOSS_SHOWN_MS)
    problems.push({
      ...ofCluster(view, 'backup-writer'),
      Kind: 'backup',
      Severity: 'warning',
      Summary: 'a second cluster writes backups under the id of this one',
      Cause: otherWriter.message,
      Advice:
        'A recovery could take its state. Stop it if it is an old manager that has returned, or give it a repository of its own. This problem ends after 7 days, or when an admin runs `swarmctl backup init` again.',
      Command: command('backup', 'ls'),
      Since: otherWriter.at,
    })
  if (loss && ageMs(parseTime(loss.at), nowMs) < LOSS_SHOWN_MS)
    problems.push({
      ...ofCluster(view, 'backup-loss'),
      Kind: 'backup',
      Severity: 'critical',
      Summary: 'the repository has lost snapshots',
      Cause: loss.message,
      Advice:
        'See what is left, and find out what deletes from the store, such as a lifecycle rule. This problem ends after 7 days, or when an admin runs `swarmctl backup init` again.',
      Command: command('backup', 'ls'),
      Since: loss.at,
    })
  const last = lastText(stateStoredAt, stateRun !== undefined)
  const lasting =
    run?.endedAt === '' ? { at: '', message: `the run of ${toSecond(run.startedAt)} has not ended` } : undefined
  const summary = missedAt ? 'the backup of the cluster is overdue' : failure && FAILED[failure.step]
  if (summary)
    problems.push({ ...ofCluster(view, 'backup'), ...unfinished(summary, missedAt, failure ?? lasting, last) })
  return problems
}

function lastText(storedAt: string | undefined, hadSnapshot: boolean): string {
  if (storedAt) return `the last snapshot is from ${toSecond(storedAt)}`
  return hadSnapshot ? 'the repository no longer has the last snapshot' : 'there is no snapshot yet'
}

function unfinished(
  Summary: string,
  missedAt: string | undefined,
  failure: { readonly message: string; readonly at: string } | undefined,
  last: string,
): Finding {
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

/** Names the data that has no backup and no problem that says so. */
export function backupHints(view: StoreView, stacks: readonly string[] | undefined): readonly HintJson[] {
  const whole = wholeView(view)
  const repository = repositoryOf(whole)
  if (repository?.recovery?.isRehearsal) return [rehearsalHint(repository.recovery)]
  const isAsked = (stack: string): boolean => stacks?.includes(stack) ?? true
  const volumes = view
    .list('volume')
    .filter((volume) => !isFolder(volume.spec.Name) || isDue(whole, volume))
    .filter((volume) => !volume.restore && isAsked(stackOf(volume)))
  const named = (kind: Coverage['kind'], test: (backup: VolumeBackup | undefined) => boolean): readonly string[] =>
    volumes
      .filter((volume) => test(backupOf(whole, volume)) && coverageOf(whole, volume).kind === kind)
      .map(({ spec }) => spec.Name)
  const hasFolder = volumes.some(({ spec }) => isFolder(spec.Name))
  const ofFolders = hasFolder ? `, and ${BACKUPS.binds.label}=false a service's folders` : ''
  const optOut = `; the label ${BACKUPS.includesVolume.label}=false leaves a volume out${ofFolders}.`
  const lacking = named(
    'due',
    (backup) => !backup?.stored && !backup?.failure && !backup?.isLost && !isTooLarge(backup?.look),
  )
  if (!repository)
    return hint(
      lacking,
      'volume',
      'no backup',
      `An admin can turn backups on${optOut}`,
      command('backup', 'init', '--help'),
    )
  const mounts = unstoredMounts(view)
    .filter(({ service }) => isAsked(service.spec.Labels?.[STACK_LABEL] ?? ''))
    .filter(({ kind, service }) => kind !== 'bind' || settingValue(BACKUPS.binds, service.spec.Labels) !== false)
  const mounted = (kind: UnstoredMount['kind']): readonly string[] =>
    mounts.flatMap((mount) => (mount.kind === kind ? mount.name : []))
  const empty = (isEmptied: true | undefined): readonly string[] =>
    named('due', (backup) => backup?.stored?.sizeBytes === 0 && backup.stored.isEmptied === isEmptied)
  return [
    ...hint(lacking, 'volume', 'no backup yet', `An admin can start a backup now${optOut}`, command('backup', 'run')),
    ...hint(
      mounted('anonymous'),
      'anonymous volume',
      'data that is in no backup',
      'The data also ends with its task. Save it, and then mount a named volume at exactly that path, or a tmpfs if the data need not last.',
    ),
    ...hint(
      empty(true),
      'volume',
      'become empty since an earlier backup',
      'If that is a mistake, restore an earlier snapshot.',
      command('backup', 'ls'),
    ),
    ...hint(
      empty(undefined),
      'volume',
      'no data in the last backup',
      `Check that its service writes to the path where it is mounted${optOut}`,
    ),
    ...hint(
      [...named('uncovered', () => true), ...mounted('storage')],
      'volume',
      'storage that backups cannot include',
      `Back the data up in another way${optOut}`,
    ),
    ...hint(
      mounted('bind'),
      'bind mount',
      'no backup',
      `An admin can include a local folder with the service's label ${BACKUPS.binds.label}=true. A read-only mount gets no hint, and neither does a service with ${BACKUPS.binds.label}=false.`,
    ),
  ]
}

function hint(all: readonly string[], noun: string, what: string, Advice: string, Command = ''): readonly HintJson[] {
  const names = [...new Set(all)].sort()
  const Summary = `${countText(names.length, noun)} ${names.length === 1 ? 'has' : 'have'} ${what}: ${someOf(names, NAMED)}`
  return names.length > 0 ? [{ Summary, Advice, Command }] : []
}

function rehearsalHint({ stateTakenAt }: Recovery): HintJson {
  return {
    Summary: `this cluster is a rehearsal, recovered from the backup of ${toSecond(stateTakenAt)}`,
    Advice: 'It sends no notification, runs no schedule, orders no certificate, and only reads the repository.',
    Command: '',
  }
}

function stackOf(volume: Volume): string {
  return recordedStacks(volume)[0] ?? ''
}
