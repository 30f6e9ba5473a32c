// Finds the way back that has writes which a copy lacks. A copy takes over by itself, whereas only a user can choose another way. Pure.

import type { Volume } from '../../../api/objects.ts'
import { contains } from '../../../api/volumes/lineage.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { StoreView } from '../../store/types.ts'
import { toSecond, volumeReference, writtenText } from '../records/volume-texts.ts'
import { lineageOf } from '../records/volume-users.ts'
import { type BackupWay, type VolumeWay, waysBack } from './ways-back.ts'

export type NewerWay = BackupWay | VolumeWay

/** The newest first. A command names its snapshot, because the next run stores the copy's data, which is then the latest. */
export function newerWays(view: StoreView, volume: Volume, copyTakenAt: string): readonly NewerWay[] {
  const stored = volume.backup?.stored
  return waysBack(view, [volume])
    .filter((way) => way.kind === 'backup' || way.kind === 'volume')
    .filter(({ at, command }) => command !== '' && parseTime(at) > parseTime(copyTakenAt))
    .filter((way) => (way.kind === 'volume' ? way.wanted : way.volume) === volume)
    .map((way) =>
      way.kind === 'backup' && stored?.takenAt === way.at
        ? { ...way, command: `${way.command} --at ${stored.snapshotId.slice(0, 8)}` }
        : way,
    )
}

/** For a volume that a copy has replaced: the newest way back to the lost data, if that is newer than the copy was. */
export function passedOverWay(view: StoreView, volume: Volume): NewerWay | undefined {
  const { recovery, earlierBackup } = volume
  if (!recovery) return undefined
  const backup = recovery.backup ?? (earlierBackup ? undefined : volume.backup)
  return newerWays(view, { ...volume, backup }, recovery.takenAt).find(
    (way) => parseTime(way.at) < parseTime(recovery.at) && (way.kind === 'backup' || isPassedOver(way.volume, volume)),
  )
}

/** What `swarmctl why` says after its line about the takeover. */
export function passedOverLines(view: StoreView, volume: Volume): readonly string[] {
  const way = volume.recovery?.isDismissed ? undefined : passedOverWay(view, volume)
  if (!way) return []
  const { data, verb, condition } = newerWayWords(view, way, volume.nodeId)
  return [
    `the ${data} is newer than that copy: \`${way.command}\` ${verb}s it${condition}, and sets aside what was written to the copy`,
  ]
}

/** The lost data itself was out of reach at the takeover, and has a hint of its own once its node is back. */
function isPassedOver(other: Volume, volume: Volume): boolean {
  const [own, theirs] = [lineageOf(volume), lineageOf(other)]
  if (!own || !theirs) return true
  return !contains(own, theirs) && !volume.lostBranches?.some(({ branch }) => branch === theirs.branch)
}

/**
 * The parts of a sentence about the way.
 * @param copyNodeId the node on which the service runs after the takeover
 */
export function newerWayWords(
  view: StoreView,
  way: NewerWay,
  copyNodeId: string,
): { readonly data: string; readonly verb: 'restore' | 'choose'; readonly condition: string } {
  if (way.kind === 'backup') return { data: `backup of ${toSecond(way.at)}`, verb: 'restore', condition: '' }
  return {
    data: `data in ${volumeReference(view, way.volume)}${writtenText(way.volume)}`,
    verb: 'choose',
    // `volume use` refuses to replace a volume that a task on the same node mounts.
    condition: way.volume.nodeId === copyNodeId ? ' while its service is scaled to 0' : '',
  }
}
