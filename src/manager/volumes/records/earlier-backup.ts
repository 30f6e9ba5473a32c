// Keeps the last snapshot of a volume's data known when another record takes the place of the one that has noted it.

import type { VolumeBackup } from '../../../api/backups/records.ts'
import type { Volume } from '../../../api/objects.ts'
import type { VolumeRecord } from '../../../api/volumes/record.ts'
import { parseTime } from '../../../lib/time/clock.ts'

/** The result with the newest snapshot, of the records' own runs or inherited. */
export function newestBackup(...volumes: readonly Volume[]): VolumeBackup | undefined {
  const takenMs = ({ stored }: VolumeBackup): number => (stored ? parseTime(stored.takenAt) : 0)
  return volumes
    .flatMap(({ backup, earlierBackup }) => [backup, earlierBackup])
    .flatMap((backup) => (backup?.stored ? [backup] : []))
    .toSorted((a, b) => takenMs(b) - takenMs(a))[0]
}

/** The field to store in `heir` when the record `replaced` gives way to it. */
export function withEarlierBackup(heir: Volume, replaced: Volume): Pick<VolumeRecord, 'earlierBackup'> {
  const newest = newestBackup(heir, replaced)
  return newest === undefined || newest === heir.backup ? {} : { earlierBackup: newest }
}
