// Lists where the data of a lost volume still is, the newest first, with the command for each place. Pure.

import { REPOSITORY_ID } from '../../../api/backups/records.ts'
import type { Volume } from '../../../api/objects.ts'
import type { VolumeCopy } from '../../../api/volumes/record.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { wholeView } from '../../rbac/scoped-view.ts'
import type { StoreView } from '../../store/types.ts'
import { isDown } from '../../tasks/slots.ts'
import { targetObstacle, tasksObstacle } from '../moves/targets.ts'
import { newestBackup } from '../records/earlier-backup.ts'
import { relativesOf } from '../records/lines.ts'
import { distinctNodeName, nodeReference, volumeReference } from '../records/volume-texts.ts'
import {
  groupOf,
  isInService,
  isKept,
  isLost,
  lineageOf,
  recoveryGroup,
  type VolumeGroup,
  wholeCopies,
} from '../records/volume-users.ts'
import { newestReplacedId } from '../restores/stopped-restore.ts'
import { lostPartners } from './lost-partners.ts'

interface Place {
  /** The place has what was written up to this time (RFC 3339). Empty if that is unknown, or if it may be other data. */
  readonly at: string
  /** empty if no command leads there */
  readonly command: string
}

/** The volume's own node, which may only be rebooting. */
export interface NodeWay extends Place {
  readonly kind: 'node'
  readonly nodeId: string
}

export interface CopyWay extends Place {
  readonly kind: 'copy'
  readonly nodeId: string
  /** the command that must come first; empty if there is none */
  readonly before: string
  /** why the node would refuse the command even then; empty if it would not */
  readonly obstacle: string
  /** whether the task has other volumes, of which the node has no copy from the same moment */
  readonly isAlone: boolean
}

export interface BackupWay extends Place {
  readonly kind: 'backup'
  readonly volume: Volume
  /** whether a restore in place has saved this snapshot, and was then stopped */
  readonly isOfStoppedRestore: boolean
}

/** Data in another volume, such as the one that a move has left behind. */
export interface VolumeWay extends Place {
  readonly kind: 'volume'
  readonly volume: Volume
  /** the lost volume whose data it has */
  readonly wanted: Volume
  /** the command that must come first; empty if there is none */
  readonly before: string
  /** whether its node is down, so that no command leads there yet */
  readonly isAway: boolean
}

export interface EmptyWay extends Place {
  readonly kind: 'empty'
}

export type WayBack = NodeWay | CopyWay | BackupWay | VolumeWay | EmptyWay

/**
 * The ways back to the data: the node first, unless the data is gone from it, then the other places by their time, and starting empty last.
 * Starting empty gives up all lost volumes of the task, so the list has the places of each of them.
 * @param volumes one volume, or all of a group
 */
export function waysBack(view: StoreView, volumes: VolumeGroup): readonly WayBack[] {
  const [volume] = volumes
  const node = view.get('node', volume.nodeId)
  const isDeleted = node !== undefined && volumes.every(({ presence }) => presence === 'missing')
  const home: NodeWay = { kind: 'node', nodeId: volume.nodeId, at: node?.downSince ?? '', command: '' }
  const all = [...new Set([...volumes, ...lostPartners(view, volume).filter(({ restore }) => !restore)])]
  const sorted = newestFirst([
    ...copyWays(view, all),
    ...backupWays(view, all),
    ...all.flatMap((wanted) => otherData(view, wanted).map((other) => volumeWay(view, other, wanted, all))),
  ])
  // A choice is refused until the other volumes of the task are back or given up, so their ways come first.
  const isEarly = (way: WayBack): boolean =>
    way.kind === 'volume' && lackedBy(view, way.volume, way.wanted, all).some((other) => hasWay(view, other))
  const places = [...sorted.filter((way) => !isEarly(way)), ...sorted.filter(isEarly)]
  // Data whose lineage file is damaged may be intact, and a restore would replace it. A copy or a stopped restore is the surer way.
  const isSure = (way: WayBack): boolean => way.kind === 'copy' || (way.kind === 'backup' && way.isOfStoppedRestore)
  const onDisk = places.some(isSure) ? [] : places.filter((way) => way.kind === 'volume' && way.volume === volume)
  return [...new Set([...onDisk, ...(isDeleted ? [] : [home]), ...places]), emptyWay(view, volumes)]
}

/** The newest snapshot with the volume's data in the cluster's repository. The volume need not be lost. */
export function backupWay(view: StoreView, volume: Volume): BackupWay | undefined {
  const way = (at: string, snapshotId = '', isOfStoppedRestore = false): BackupWay => {
    const command = `swarmctl backup restore ${shellText([volumeReference(view, volume)])}${snapshotId && ` --at ${snapshotId.slice(0, 8)}`}`
    return { kind: 'backup', volume, at, command, isOfStoppedRestore }
  }
  const { stoppedRestore, restored, stamp } = volume
  const savedId = newestReplacedId(volume)
  if (stoppedRestore && savedId) return way(stoppedRestore.at, savedId, true)
  // Whoever sees a volume may know of its last snapshot, but only an admin sees the repository.
  const repository = wholeView(view).get('repository', REPOSITORY_ID)
  const backup = newestBackup(volume)
  if (!backup?.stored || backup.repositoryId !== repository?.access.id) return undefined
  const { stored } = backup
  // The user has gone back to an earlier snapshot since, so the last one has the data that they have rejected.
  const isRejected = restored?.stamp === stamp && parseTime(restored.at) > parseTime(stored.takenAt)
  if (isRejected && restored.snapshotId !== stored.snapshotId) return way(restored.takenAt, restored.snapshotId)
  if (stored.sizeBytes === 0) return undefined
  return backup === volume.backup ? way(stored.takenAt) : way(stored.takenAt, stored.snapshotId)
}

export function emptyWay(view: StoreView, volumes: VolumeGroup): EmptyWay {
  const references = volumes.map((volume) => volumeReference(view, volume)).sort()
  return { kind: 'empty', at: '', command: `swarmctl volume rm --force ${shellText(references)}` }
}

/** Places with the same time keep their order. */
function newestFirst(ways: readonly WayBack[]): readonly WayBack[] {
  const timeMs = ({ at }: WayBack): number => (at ? parseTime(at) : 0)
  return ways.toSorted((a, b) => timeMs(b) - timeMs(a))
}

function hasWay(view: StoreView, volume: Volume): boolean {
  return volume.copies.length > 0 || backupWay(view, volume) !== undefined || otherData(view, volume).length > 0
}

/** One command takes a copy of the whole group. Without such a copy, each volume has its own. */
function copyWays(view: StoreView, volumes: readonly Volume[]): readonly CopyWay[] {
  const group = groupOf(view, volumes[0]!)
  if (group.length === 1 || wholeCopies(group).length > 0) return copiesOf(view, volumes[0]!, group, false)
  return volumes.flatMap((volume) => copiesOf(view, volume, [volume], true))
}

function copiesOf(view: StoreView, volume: Volume, group: VolumeGroup, isAlone: boolean): readonly CopyWay[] {
  const isTied = recoveryGroup(view, volume).length > group.length
  const tie = volume.move
    ? 'the volume is being moved'
    : `node ${distinctNodeName(view, volume.nodeId)} is not down or removed`
  return wholeCopies(group)
    .filter(({ nodeId }) => view.get('node', nodeId))
    .map((copy) => ({
      kind: 'copy',
      nodeId: copy.nodeId,
      at: copy.takenAt,
      command: `swarmctl volume move --from-copy ${shellText([volumeReference(view, volume)])} ${nodeReference(view, copy.nodeId)}`,
      ...(isTied ? { before: '', obstacle: tie } : needsOf(view, group, copy)),
      isAlone,
    }))
}

function needsOf(view: StoreView, group: VolumeGroup, { nodeId }: VolumeCopy): Pick<CopyWay, 'before' | 'obstacle'> {
  const node = view.get('node', nodeId)!
  const obstacle = targetObstacle(view, group, nodeId, true)
  const isClosed = obstacle !== '' && (node.spec.Availability ?? 'active') !== 'active'
  if (!isClosed || obstacle !== tasksObstacle(view, group, node)) return { before: '', obstacle }
  return {
    before: `swarmctl node update --availability active ${nodeReference(view, nodeId)}`,
    obstacle: tasksObstacle(view, group, { ...node, spec: { ...node.spec, Availability: 'active' } }),
  }
}

/**
 * A copy replaces all volumes of a task, so it must not come before the newer backup of any of them. One restore takes all snapshots of a
 * moment.
 */
function backupWays(view: StoreView, volumes: readonly Volume[]): readonly BackupWay[] {
  const ways = volumes.flatMap((one) => backupWay(view, one) ?? [])
  return ways.filter((way) => way.isOfStoppedRestore || way === ways.find(({ at }) => at === way.at))
}

/** @param all the volumes that the task lacks */
function volumeWay(view: StoreView, other: Volume, wanted: Volume, all: readonly Volume[]): VolumeWay {
  const isOtherData = other === wanted || other.spec.Name === wanted.restored?.keptAs
  const isAway = isDown(view.get('node', other.nodeId))
  const [bare, ...more] = lackedBy(view, other, wanted, all).filter((one) => isLost(view, one) && !hasWay(view, one))
  return {
    kind: 'volume',
    volume: other,
    wanted,
    at: isOtherData ? '' : (lineageOf(other)?.writtenAt ?? ''),
    command:
      isAway || isBesideReplica(view, other, wanted)
        ? ''
        : `swarmctl volume use ${shellText([volumeReference(view, other)])}`,
    before: bare ? emptyWay(view, [bare, ...more]).command : '',
    isAway,
  }
}

/** The task's other volumes for which `volume use` refuses `chosen`, because its node has no data of them. */
function lackedBy(view: StoreView, chosen: Volume, wanted: Volume, all: readonly Volume[]): readonly Volume[] {
  const isThere = ({ spec }: Volume): boolean =>
    view.volumeAt(chosen.nodeId, spec.Name) !== undefined ||
    view.volumesKeptFrom(spec.Name).some(({ nodeId }) => nodeId === chosen.nodeId)
  return all.filter(
    (one) => one !== wanted && one.presence !== 'missing' && view.get('node', one.nodeId) && !isThere(one),
  )
}

/**
 * Other data that a user could choose instead of the volume: the data that has replaced it on its node, related volumes such as the
 * leftover of a failed move, and the newest data of its line that a node has set aside. If that node is down, the newest data within reach
 * is listed too.
 */
export function otherData(view: StoreView, volume: Volume): readonly Volume[] {
  const line = lineageOf(volume)?.line
  // A record that 0.2.0 has stored, or one from before the first report, has no lineage. The best guess is then the data that its node set
  // aside.
  const mayBeOwn = ({ nodeId, lineage }: Volume): boolean =>
    !volume.lineage && lineage !== undefined && nodeId === volume.nodeId
  // If the volume's own node comes back with the volume, nobody needs what else it has.
  const isLeftOver = (one: Volume): boolean =>
    !isLost(view, one) ||
    (one.presence !== 'missing' &&
      view.get('node', one.nodeId) !== undefined &&
      (one.nodeId !== volume.nodeId || volume.presence === 'missing'))
  const kept = view
    .volumesKeptFrom(volume.spec.Name)
    .filter(isLeftOver)
    .filter((one) => mayBeOwn(one) || (line !== undefined && lineageOf(one)?.line === line))
    .sort((a, b) => compareText(lineageOf(a)?.writtenAt ?? '', lineageOf(b)?.writtenAt ?? ''))
  const newest = [...kept.slice(-1), ...kept.filter((one) => !isLost(view, one)).slice(-1)]
  const related = [...relativesOf(view, volume).map(({ other }) => other), ...newest]
  const isInReach = volume.isReplaced && !isDown(view.get('node', volume.nodeId))
  return [...(isInReach ? [volume] : []), ...new Set(related.filter(isLeftOver))]
}

/** Whether the node that has set `kept` aside now has another replica's volume under the wanted name. Choosing `kept` would displace it. */
function isBesideReplica(view: StoreView, kept: Volume, wanted: Volume): boolean {
  const there = isKept(kept) ? view.volumeAt(kept.nodeId, wanted.spec.Name) : undefined
  return there !== undefined && there !== wanted && there.slots.some((claim) => isInService(view, claim))
}
