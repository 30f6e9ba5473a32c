// Finds the backup that has writes which a copy lacks. A copy takes over by itself, whereas only a user can choose the backup. Pure.

import type { Volume } from '../../../api/objects.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { StoreView } from '../../store/types.ts'
import { type BackupWay, backupWay } from './ways-back.ts'

/** The command names the snapshot, because the next run stores the copy's data, which is then the latest. */
export function newerBackup(view: StoreView, volume: Volume, copyTakenAt: string): BackupWay | undefined {
  const way = backupWay(view, volume)
  if (!way || parseTime(way.at) <= parseTime(copyTakenAt)) return undefined
  const stored = volume.backup?.stored
  return stored?.takenAt === way.at ? { ...way, command: `${way.command} --at ${stored.snapshotId.slice(0, 8)}` } : way
}

/** For a volume that a copy has replaced: the backup of the lost data, if that is newer than the copy was. */
export function passedOverBackup(view: StoreView, volume: Volume): BackupWay | undefined {
  const { recovery } = volume
  if (!recovery) return undefined
  const way = newerBackup(view, { ...volume, backup: recovery.backup ?? volume.backup }, recovery.takenAt)
  return way && parseTime(way.at) < parseTime(recovery.at) ? way : undefined
}
