// `backup recover`: turns a stored state into that of a cluster whose machines are all gone. The result is then restored like any backup
// (membership/restored-cluster.ts).

import type { RepositoryRecord } from '../../api/backups/records.ts'
import { isOwnSnapshot, type Recovery } from '../../api/backups/recovery.ts'
import type { Snapshot } from '../../api/backups/snapshot-tags.ts'
import type { BackupState } from '../../api/kinds/backup-archive.ts'
import { allObjects } from '../../api/kinds/kinds.ts'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { StoreObject, Volume } from '../../api/objects.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import type { Random } from '../../lib/random.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { copyOwning } from '../tasks/copy-volumes.ts'
import { copyByLabels } from '../tasks/stack-copies.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { outerFolder } from '../volumes/restores/folder-targets.ts'
import { isRestoring } from '../volumes/restores/restores.ts'
import type { StateSnapshot } from './last-states.ts'
import { recoveredStack } from './recovered-copies.ts'
import { recoveredService } from './recovered-services.ts'
import { recoveredVolume } from './recovered-volumes.ts'
import { recoveryNotes } from './recovery-notes.ts'
import { requireRepository } from './repository.ts'
import { usedImages } from './used-images.ts'

export interface RecoveryOptions {
  readonly snapshot: StateSnapshot
  /** all snapshots in the repository */
  readonly listed: readonly Snapshot[]
  /** how nodes reach the repository now, with their own password */
  readonly access: RepositoryRecord['access']
  /** for the user's present password; default: those of the state */
  readonly keys?: RepositoryRecord['keys']
  /** the damage that the recovery has met in the repository */
  readonly damage?: string | undefined
  readonly isRehearsal: boolean
  readonly wallMs: number
  readonly random: Random
}

/** The notices are stored with the repository's record, which each run rewrites. */
const MAX_NOTICES = 100
const OTHER_WRITER_COUNTS_MS = 7 * 24 * 3_600_000
/** Kinds that are not taken over as they are. No node is, so the certificate of an old machine that returns is refused. */
const REWRITTEN: ReadonlySet<StoreObject['kind']> = new Set([
  'node',
  'service',
  'task',
  'volume',
  'stack',
  'repository',
])

export function recoveredState(view: StoreView, options: RecoveryOptions): BackupState {
  const { snapshot, listed, access, keys, damage, isRehearsal, wallMs, random } = options
  const repository = requireRepository(view)
  const own = listed.filter(
    (one) => one.clusterId === snapshot.clusterId && isOwnSnapshot(one, repository.recovery, snapshot.clusterId),
  )
  const snapshots = new Map(own.map((one) => [one.id, one]))
  const stacks = view.list('stack').map(recoveredStack)
  const volumes = view
    .list('volume')
    .filter((volume) => !copyOwning(view, volume) && !volume.restore?.forCopy)
    .map((volume) => recoveredVolume(view, volume, { snapshots, wallMs, random }))
  const services = view
    .list('service')
    .filter(({ spec }) => !copyByLabels(view, spec.Labels))
    .map((service) => recoveredService(view, service, isRehearsal))
  const notices = [
    ...repositoryNotices(repository, options),
    ...recoveryNotes(view).flatMap(({ text, isWarning }) => (isWarning ? text : [])),
    ...[...volumes, ...services, ...stacks].flatMap((one) => one.notices),
  ]
  const more = notices.length > MAX_NOTICES ? [`${notices.length - MAX_NOTICES} more: see \`swarmctl status\`.`] : []
  const uses = usedImages(view)
  const untilMs = own.reduce(
    (latest, one) => (one.writer === snapshot.writer ? Math.max(latest, one.timeMs) : latest),
    0,
  )
  const recovery: Recovery = {
    at: formatTime(wallMs),
    stateTakenAt: formatTime(snapshot.timeMs),
    isRehearsal,
    writer: random.id(),
    ancestors: [...(repository.recovery?.ancestors ?? []), { writer: snapshot.writer, untilMs }],
    hostnames: formerHostnames(view),
    images: (repository.images ?? []).map(({ name }) => ({
      name,
      owners: [...new Set(uses.flatMap((use) => (use.name === name && use.owner) || []))],
    })),
    notices: [...notices.slice(0, MAX_NOTICES), ...more],
  }
  return {
    index: view.index,
    objects: [
      ...allObjects(view).filter(({ kind }) => !REWRITTEN.has(kind)),
      ...stacks.map(({ stack }) => stack),
      ...services.flatMap(({ objects }) => objects),
      ...withJointRestores(volumes.flatMap(({ volume }) => volume ?? [])),
      {
        ...repository,
        access,
        ...(keys && { keys }),
        ...(damage && { damage: { message: damage, at: recovery.at } }),
        otherWriter: undefined,
        requestedRepair: undefined,
        // The state was stored in the middle of its run. The next one is due by the schedule, when the data is back.
        run: undefined,
        requestedRunId: undefined,
        succeededAt: repository.run?.hasFailed ? repository.succeededAt : recovery.stateTakenAt,
        stateStoredAt: recovery.stateTakenAt,
        failure: undefined,
        servedUntilMs: wallMs,
        recovery,
      },
    ],
  }
}

/** A folder switches together with those in it. If it came later, it would replace them by its own version of their files. */
function withJointRestores(volumes: readonly Volume[]): readonly Volume[] {
  const byNode = groupBy(volumes.filter(isRestoring), ({ nodeId }) => nodeId)
  return volumes.map((volume) => {
    const outer = isRestoring(volume) && outerFolder(volume, byNode.get(volume.nodeId) ?? [])
    return outer ? { ...volume, restore: { ...volume.restore, id: outer.restore.id } } : volume
  })
}

function repositoryNotices(repository: RepositoryRecord, options: RecoveryOptions): readonly string[] {
  const other = otherWriterOf(repository, options)
  const advice = 'If this is the wrong one of the two, leave it, and recover with the id of another state after --at.'
  return [
    ...(options.damage ? ['The repository is damaged: run `swarmctl backup repair` when the volumes are back.'] : []),
    ...(other ? [`Before this state, ${other}. ${advice}`] : []),
  ]
}

/** A state that 0.4.0 has stored has no `otherWriter`. But it reveals a second writer if it does not know the preceding state. */
function otherWriterOf(
  { otherWriter, stateRun, failure }: RepositoryRecord,
  { snapshot, listed }: RecoveryOptions,
): string | undefined {
  if (otherWriter && snapshot.timeMs - parseTime(otherWriter.at) < OTHER_WRITER_COUNTS_MS) return otherWriter.message
  // A run that has failed may have stored a state without counting it.
  if (stateRun === undefined || failure) return undefined
  const [unknown] = listed
    .filter(
      ({ kind, clusterId, writer }) =>
        kind === 'state' && clusterId === snapshot.clusterId && writer === snapshot.writer,
    )
    .filter(({ number }) => number > stateRun && number < snapshot.number)
    .sort((a, b) => b.number - a.number)
  return (
    unknown &&
    `a cluster with the same id has stored the state ${unknown.id.slice(0, 8)}, which this one does not continue`
  )
}

/** A volume that still waits from an earlier recovery keeps its host name. */
function formerHostnames(view: StoreView): Record<string, string> {
  const earlier = requireRepository(view).recovery?.hostnames
  const nodeIds = view.list('volume').flatMap(({ guest, spec, nodeId }) => (guest || isFolder(spec.Name) ? nodeId : []))
  return Object.fromEntries(nodeIds.map((id) => [id, earlier?.[id] ?? nodeName(view, id)]))
}
