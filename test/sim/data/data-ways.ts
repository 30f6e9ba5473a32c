// Checks the advice for each lost volume: no copy and no backup is newer than the first one that it offers, and giving up comes last.

import type { Volume } from '../../../src/api/objects.ts'
import { parseTime } from '../../../src/lib/time/clock.ts'
import { backupOf } from '../../../src/manager/backups/repository.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { remediesFor } from '../../../src/manager/volumes/advice/wait-texts.ts'
import { isLost, recoveryGroup, wholeCopies } from '../../../src/manager/volumes/records/volume-users.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

const OFFER = /`swarmctl (?:volume move --from-copy|backup restore) [^`]+` [^`]*? of (\d{4}-\S+Z)/

/** @throws {ClusterViolation} */
export function checkWaysBack(view: StoreView): void {
  for (const volume of view.list('volume')) {
    if (!isLost(view, volume) || volume.move || volume.restore || volume.stoppedRestore) continue
    const remedies = remediesFor(view, volume, 0)
    if (remedies.length === 0) continue
    const text = remedies.join('; ')
    const offeredMs = parseTime(OFFER.exec(text)?.[1] ?? '') || 0
    // The text has whole seconds.
    const newer = dataTimes(view, volume).find((at) => parseTime(at) >= offeredMs + 1_000)
    if (newer || !remedies.at(-1)!.includes('volume rm --force'))
      throw new ClusterViolation('the first way back has the newest data', `${volume.spec.Name} (${newer}): ${text}`)
  }
}

function dataTimes(view: StoreView, volume: Volume): readonly string[] {
  const copies = wholeCopies(recoveryGroup(view, volume)).filter(({ nodeId }) => view.get('node', nodeId))
  const stored = backupOf(view, volume)?.stored
  const hasData = stored && stored.sizeBytes !== 0 && stored.takenAt >= (volume.restored?.at ?? '')
  return [...copies, ...(hasData ? [stored] : [])].map(({ takenAt }) => takenAt)
}
