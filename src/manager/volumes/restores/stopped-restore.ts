// Decides whether a volume's newest data is in the marked snapshot of a stopped restore in place. A restore takes that snapshot only by
// its id. Pure.

import type { Volume } from '../../../api/objects.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { StoreView } from '../../store/types.ts'
import { volumeReference } from '../records/volume-texts.ts'

/** That snapshot's id, unless the volume has gone on and has a later backup or copy. */
export function newestReplacedId({ stoppedRestore, backup, copies }: Volume): string | undefined {
  if (!stoppedRestore) return undefined
  const hasLater = [backup?.stored, ...copies].some(
    (one) => one && parseTime(one.takenAt) > parseTime(stoppedRestore.at),
  )
  return hasLater ? undefined : stoppedRestore.replacedId
}

export function stoppedRestoreAdvice(view: StoreView, volume: Volume): readonly string[] {
  const id = newestReplacedId(volume)
  if (!id) return []
  return [
    `\`swarmctl backup restore ${shellText([volumeReference(view, volume)])} --at ${id.slice(0, 8)}\` brings back the newest data, which the stopped restore has saved`,
  ]
}
