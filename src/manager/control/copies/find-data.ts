// Finds the data that a copy is to get: the source's own, which its nodes measure, or that of one run of the backups.

import { LEVELS } from '../../../api/feature-levels.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Service } from '../../../api/objects.ts'
import { ADMIN } from '../../../api/rbac/rights.ts'
import type { DataFromRequest } from '../../../api/rbac/stack-copy.ts'
import type { MeasuredData } from '../../../api/volumes/commands.ts'
import type { RestoreSource, VolumeRestore } from '../../../api/volumes/restore.ts'
import { CodedError, errorCode, errorMessage } from '../../../lib/errors.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { runOfStack } from '../../backups/choose-snapshots.ts'
import type { Match } from '../../backups/match-snapshots.ts'
import { migratedSince } from '../../backups/migrated-since.ts'
import { authorizeRestore } from '../../rbac/authorize-restore.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'
import { formOf } from '../../volumes/restores/folder-targets.ts'
import { requireReadable } from '../../volumes/restores/read-sources.ts'
import { requireReader } from '../backups/folder-restores.ts'
import { snapshotsFor } from '../backups/restore.ts'
import { mayReadSnapshot } from '../backups/snapshot-rights.ts'
import type { MaintenanceContext } from '../volumes/volume-maintenance.ts'
import type { DataPlace } from './data-places.ts'
import { type Origin, type Pair, type Pairing, pairPlaces, type StackNames } from './pair-places.ts'

export interface FoundPair extends Pair {
  readonly fromNode: string
  /** the room that the data needs; -1 if unknown */
  readonly diskBytes: number
  readonly data: Pick<VolumeRestore, 'snapshotId' | 'takenAt' | 'from' | 'isFile' | 'sizeBytes'>
}

export interface FoundData extends Pairing {
  readonly pairs: readonly FoundPair[]
  readonly notes: readonly string[]
}

/** @param context its view is the whole store @throws {CodedError} CONFLICT, FORBIDDEN, and the errors of the repository */
export function findData(
  context: MaintenanceContext,
  names: StackNames,
  services: readonly Service[],
  request: DataFromRequest,
): Promise<FoundData> {
  const { At = '', AgoMs = 0, Snapshot = '' } = request
  const isPast = At !== '' || request.AgoMs !== undefined || Snapshot !== ''
  return isPast ? fromBackup(context, names, services, { At, AgoMs, Snapshot }) : fromSource(context, names, services)
}

async function fromSource(
  context: MaintenanceContext,
  names: StackNames,
  services: readonly Service[],
): Promise<FoundData> {
  const { view } = context
  const pairing = pairPlaces(view, names, services, ({ name, nodeId }) => (nodeId ? '' : `no node has ${name}`))
  const records = pairing.pairs.flatMap(({ origin }) => view.volumeAt(origin.nodeId, origin.name) ?? [])
  const migrations = new Set(records.flatMap((record) => migratedSince(view, record, Infinity) ?? []))
  return {
    ...pairing,
    pairs: await Promise.all(pairing.pairs.map((pair) => measured(context, pair))),
    notes: [...migrations].map(
      (name) => `The migration ${name} has not ended, so the copy may get a part of its changes.`,
    ),
  }
}

async function measured(context: MaintenanceContext, pair: Pair): Promise<FoundPair> {
  const { view, commands, clock, signal, rights = ADMIN } = context
  const { name, nodeId, subpath } = pair.origin
  const [place] = pair.places
  const record = view.volumeAt(nodeId, name)
  if (rights.role !== 'admin') {
    if (!record || isFolder(name))
      throw new CodedError('FORBIDDEN', `only an admin may copy ${name} of a node (rule bind-mount)`, {
        details: { rule: 'bind-mount' },
      })
    authorizeRestore(view, rights, record, false)
  }
  const from: RestoreSource = { nodeId, name, stamp: record?.stamp ?? '' }
  const fromNode = nodeName(view, nodeId)
  const refusal = (why: string): CodedError => new CodedError('CONFLICT', `cannot read ${name}: ${why}`)
  requireReadable(view, [from])
  if ((view.get('node', nodeId)?.olderLevel ?? Infinity) < LEVELS.stackCopies)
    throw refusal(`upgrade swarmd on node ${fromNode}, or take the data from a backup with --at`)
  const answer = await commands.call(nodeId, { kind: 'measure', volumes: [from] }, signal).catch((error: unknown) => {
    // A database's first task keeps its data in an anonymous volume until it ends (worker/tasks/data-handover.ts).
    const isUnnamed = errorCode(error) === 'VOLUME_MISSING' && !isFolder(name) && record?.presence !== 'present'
    if (isUnnamed) throw refusal('its first task has not named it yet. Update its service with --force once')
    throw refusal(`on node ${fromNode}, ${errorMessage(error)}`)
  })
  const [found] = Array.isArray(answer) ? (answer as readonly Partial<MeasuredData>[]) : []
  const [isFile, diskBytes] = [found?.isFile === true, Number(found?.diskBytes ?? -1) || 0]
  const fileName = fileNameOf(place, pair.origin, isFile)
  const data = {
    snapshotId: '',
    takenAt: formatTime(clock.wallMs()),
    from: { ...from, ...(fileName && { fileName }) },
    ...(diskBytes >= 0 && { sizeBytes: diskBytes }),
    ...(isFile && subpath === place.subpath && { isFile }),
  }
  return { ...pair, fromNode, diskBytes, data }
}

async function fromBackup(
  context: MaintenanceContext,
  names: StackNames,
  services: readonly Service[],
  moment: Pick<DataFromRequest, 'At' | 'AgoMs' | 'Snapshot'>,
): Promise<FoundData> {
  const { view, rights = ADMIN } = context
  const { snapshots, wanted } = await snapshotsFor(context, { Name: names.source, IsStack: true, ...moment })
  const readable = snapshots.filter((one) => one.kind === 'volume').filter((one) => mayReadSnapshot(rights, one))
  const { matches, notes } = runOfStack(view, readable, wanted)
  const matchOf = ({ name, nodeId }: Origin, { slot }: DataPlace): Match | undefined => {
    const named = matches.filter(({ snapshot }) => snapshot.name === name)
    const own =
      named.find(({ volume }) => volume?.nodeId === nodeId) ?? named.find(({ snapshot }) => snapshot.slot === slot)
    return own ?? (slot === 1 && named.length === 1 ? named[0] : undefined)
  }
  const pairing = pairPlaces(view, names, services, (origin, place) =>
    matchOf(origin, place) ? '' : `that backup has no snapshot of ${origin.name}`,
  )
  const pairs = pairing.pairs.map((pair): FoundPair => {
    const match = matchOf(pair.origin, pair.places[0])!
    const { id: snapshotId, timeMs, sizeBytes, diskBytes = sizeBytes, node, isFile = false } = match.snapshot
    requireReader(rights, match)
    const isAlone = fileNameOf(pair.places[0], pair.origin, isFile) === undefined
    const form = isAlone && isFile && formOf({ ...match.snapshot, isLinked: undefined })
    return { ...pair, fromNode: node, diskBytes, data: { snapshotId, takenAt: formatTime(timeMs), sizeBytes, ...form } }
  })
  return { ...pairing, pairs, notes }
}

/** The name that a single file gets in the copy's volume; undefined if there is no such file. @throws {CodedError} CONFLICT */
function fileNameOf(place: DataPlace, origin: Origin, isFile: boolean): string | undefined {
  const isPart = place.subpath !== origin.subpath
  if (isPart === (isFile && !isFolder(place.name))) return isPart ? place.subpath : undefined
  throw new CodedError(
    'CONFLICT',
    `cannot fill ${place.name} from ${origin.name}, which is a ${isFile ? 'single file' : 'folder'}: mount ${place.target} of ${place.service.spec.Name} as the source does`,
  )
}
