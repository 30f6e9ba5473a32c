// What `backup recover` makes of the volumes: each gets a restore of its last snapshot, or a notice that says what is missing.

import type { StoredVolume, VolumeBackup } from '../../api/backups/records.ts'
import type { Snapshot } from '../../api/backups/snapshot-tags.ts'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { Volume } from '../../api/objects.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import type { Random } from '../../lib/random.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { folderMark, lastingMark } from '../tasks/bind-data.ts'
import { isDefaultFolder, slotsUsing } from '../tasks/default-folders.ts'
import { inlineCommand, nodeName, toSecond } from '../volumes/records/volume-texts.ts'
import { isKept, tasksMounting, usersOf } from '../volumes/records/volume-users.ts'
import { formOf } from '../volumes/restores/folder-targets.ts'
import { withRestore } from '../volumes/restores/restores.ts'
import { coverageOf, foldersContaining, standsForFolder } from './coverage.ts'
import { hasNoData } from './default-looks.ts'
import { migratedSince } from './migrated-since.ts'
import { newestSnapshotOf, withoutLastSnapshot } from './missing-snapshots.ts'
import { waitsForFolders } from './recovered-services.ts'
import { backupOf, snapshotsOf } from './repository.ts'

export interface RecoveredVolume {
  /** undefined if the record is dropped */
  readonly volume: Volume | undefined
  readonly notices: readonly string[]
}

export interface VolumeSources {
  /** the snapshots of the cluster's history, by id */
  readonly snapshots: ReadonlyMap<string, Snapshot>
  readonly wallMs: number
  readonly random: Random
}

/** It takes only the snapshot that the state names, because any node can write others. */
export function recoveredVolume(view: StoreView, stored: Volume, sources: VolumeSources): RecoveredVolume {
  const { spec, nodeId, storage, presence } = stored
  const volume = withoutOtherNodes(withoutMissing(view, stored, sources))
  if (isKept(stored) || storage === 'shared' || hasNoData(view, stored) || standsForFolder(view, stored))
    return { volume: undefined, notices: [] }
  const coverage = coverageOf(view, stored)
  const named = coverage.kind === 'due' ? snapshotsOf(view, stored) : []
  const last = named.find(({ snapshotId }) => sources.snapshots.has(snapshotId)) ?? named[0]
  const wanted = last ?? stored.restore
  const snapshot = wanted && sources.snapshots.get(wanted.snapshotId)
  if (snapshot?.kind === 'volume') {
    const restore = {
      id: sources.random.id(),
      snapshotId: snapshot.id,
      takenAt: formatTime(snapshot.timeMs),
      requestedAt: formatTime(sources.wallMs),
      sizeBytes: snapshot.sizeBytes,
      ...formOf(snapshot),
      ...(isFolder(spec.Name) && ({ spares: isDefaultFolder(view, stored) ? 'system' : 'mounts' } as const)),
    }
    const migration = last && migratedSince(view, stored, last.index)
    const what = `The snapshot of volume ${spec.Name} (${toSecond(restore.takenAt)})`
    const notices = migration ? [`${what} may be older than the last migration of ${migration}: check the data.`] : []
    return {
      volume: withRestore(volume, restore),
      notices: [
        ...notices,
        ...emptyNotices(snapshot, sources),
        ...otherSnapshotNotices(what, spec.Name, snapshot, named, sources),
      ],
    }
  }
  const isMissing = wanted !== undefined || (coverage.kind === 'due' && backupOf(view, stored)?.isLost === true)
  if (isMissing) return { volume, notices: [missingNotice(view, stored, wanted?.takenAt, sources)] }
  if (isFolder(spec.Name))
    return coverage.kind === 'ignored' && isInStoredFolder(view, stored)
      ? { volume: undefined, notices: [] }
      : { volume: withLastMark(view, volume), notices: directoryNotices(view, stored) }
  const hasRun = tasksMounting(view, nodeId, [spec.Name]).some(({ status }) => status.container !== undefined)
  if (presence === 'expected' && !hasRun) return { volume: undefined, notices: [] }
  const reason =
    coverage.kind === 'uncovered'
      ? coverage.reason
      : coverage.kind === 'ignored' && presence === 'present'
        ? 'it has opted out'
        : 'no run has stored it'
  return {
    volume,
    notices: [`Volume ${spec.Name} of ${nodeName(view, nodeId)} is not restored: ${reason}. ${remedy(view, stored)}`],
  }
}

/** Whether all services of the folder wait for a snapshot that has its files. They must not wait for its own record too. */
function isInStoredFolder(view: StoreView, { nodeId, spec, slots }: Volume): boolean {
  return foldersContaining(view, nodeId, spec.Name).some(
    (outer) =>
      backupOf(view, outer)?.stored && slots.every(({ service }) => outer.slots.some((one) => one.service === service)),
  )
}

/** Advice must not name a snapshot that cannot be restored. */
function withoutMissing(view: StoreView, volume: Volume, { snapshots }: VolumeSources): Volume {
  const isMissing = (backup: VolumeBackup | undefined): boolean =>
    backup?.stored !== undefined && !snapshots.has(backup.stored.snapshotId)
  return {
    ...volume,
    ...(isMissing(volume.earlierBackup) && { earlierBackup: undefined }),
    ...(isMissing(backupOf(view, volume)) && withoutLastSnapshot(volume, [...snapshots.values()])),
  }
}

function missingNotice(
  view: StoreView,
  volume: Volume,
  takenAt: string | undefined,
  { snapshots }: VolumeSources,
): string {
  const { spec, nodeId } = volume
  const what = `${isFolder(spec.Name) ? 'The folder' : 'Volume'} ${spec.Name} of ${nodeName(view, nodeId)}`
  const fact = `${what} is not restored: its ${takenAt ? `snapshot of ${toSecond(takenAt)}` : 'last snapshot'} is damaged or gone.`
  const other = newestSnapshotOf(volume, [...snapshots.values()])
  if (!other) return `${fact} ${remedy(view, volume)}`
  return `${fact} The newest one left is from ${toSecond(formatTime(other.timeMs))}: ${inlineCommand('backup', 'restore', spec.Name, '--at', other.id.slice(0, 8))} takes it.`
}

/** @param named the snapshots that the volume's record names, the one for a recovery first */
function otherSnapshotNotices(
  what: string,
  name: string,
  taken: Snapshot & { kind: 'volume' },
  named: readonly StoredVolume[],
  sources: VolumeSources,
): readonly string[] {
  const other = named.find(({ snapshotId }) => snapshotId !== taken.id)
  if (!other) return newerNotices(taken, sources)
  if (sources.snapshots.has(other.snapshotId)) return [matchingNotice(what, name, other.snapshotId)]
  const flaw = other === named.at(-1) ? 'is not its last one' : 'may not fit another volume of its task'
  return [`${what} ${flaw}, because that of ${toSecond(other.takenAt)} is damaged or gone.`]
}

/** All nodes are lost, so no other one has a copy or newer data. */
function withoutOtherNodes(volume: Volume): Volume {
  const { lineage } = volume
  return {
    ...volume,
    ...(lineage && { lineage: { ...lineage, holders: [] } }),
    copies: [],
    copyRequests: [],
    leftBehind: [],
    formerHolders: undefined,
    move: undefined,
    restore: undefined,
    restored: undefined,
    problem: undefined,
  }
}

/** A volume that was removed and created again has another line, but the same name and slot. */
function emptyNotices(snapshot: Snapshot & { kind: 'volume' }, { snapshots }: VolumeSources): readonly string[] {
  const { name, line, slot, node, number, sizeBytes } = snapshot
  if (sizeBytes > 0) return []
  const [earlier] = [...snapshots.values()]
    .filter((one) => one.kind === 'volume')
    .filter((one) => one.line === line || (one.name === name && one.slot === slot && (slot > 0 || one.node === node)))
    .filter((one) => one.sizeBytes > 0 && one.number <= number)
    .sort((a, b) => b.number - a.number || b.timeMs - a.timeMs)
  if (!earlier) return []
  const had = `that of ${toSecond(formatTime(earlier.timeMs))} has ${bytesSize(earlier.sizeBytes)}`
  return [
    `The last snapshot of volume ${name} is empty, but ${had}: ${inlineCommand('backup', 'restore', name, '--at', earlier.id.slice(0, 8))} takes it.`,
  ]
}

function newerNotices(snapshot: Snapshot & { kind: 'volume' }, { snapshots }: VolumeSources): readonly string[] {
  const later = [...snapshots.values()].filter(({ number }) => number > snapshot.number)
  // The user has chosen an earlier state, and so wants the data of that time.
  if (later.some(({ kind }) => kind === 'state')) return []
  if (!later.some((one) => one.kind === 'volume' && one.line === snapshot.line)) return []
  const { name } = snapshot
  return [
    `Volume ${name} has a newer snapshot, from a run that stored no state: ${inlineCommand('backup', 'restore', name)} takes it.`,
  ]
}

function matchingNotice(what: string, name: string, newerId: string): string {
  return `${what} is not its last one, but fits another volume of its task, whose later backups have failed: ${inlineCommand('backup', 'restore', name, '--only', '--at', newerId.slice(0, 8))} takes the last one.`
}

function directoryNotices(view: StoreView, volume: Volume): readonly string[] {
  if (waitingServices(view, volume).length === 0) return []
  const what = `The folder ${volume.spec.Name} of ${nodeName(view, volume.nodeId)}`
  const same = withLastMark(view, volume).lastMark ? ' A node that has the same files ends it too.' : ''
  return [`${what} is in no backup. ${remedy(view, volume)}${same}`]
}

/** A replica does not wait for a folder if a new node has the same small contents. */
function withLastMark(view: StoreView, volume: Volume): Volume {
  const node = view.get('node', volume.nodeId)
  const lastMark = node && lastingMark(folderMark(node, volume.spec.Name))
  return lastMark ? { ...volume, lastMark } : volume
}

/** A folder that other nodes had too ties no replica in the stored state, but those nodes are lost as well. */
function waitingServices(view: StoreView, volume: Volume): readonly (string | undefined)[] {
  const ofFolder = isFolder(volume.spec.Name) ? slotsUsing(view, volume) : []
  const users = [...usersOf(view, volume), ...ofFolder.filter(({ service }) => waitsForFolders(view, service))]
  return [...new Set(users.map(({ service }) => service.spec.Name))]
}

function remedy(view: StoreView, volume: Volume): string {
  const { nodeId, spec } = volume
  const waiting = waitingServices(view, volume)
  const use = isFolder(spec.Name) ? `, and run ${inlineCommand('volume', 'use', `NODE/${spec.Name}`)}` : ''
  if (waiting.length > 0)
    return `${waiting.join(', ')} will wait for it: bring the data to a node if you have it${use}; ${inlineCommand('volume', 'rm', '--force', `${nodeId}/${spec.Name}`)} ends the wait.`
  const others = [...new Set(tasksMounting(view, nodeId, [spec.Name]).map(({ serviceName }) => serviceName))]
  return others.length > 0 ? `${others.join(', ')} will start without the data.` : 'No service uses it.'
}
