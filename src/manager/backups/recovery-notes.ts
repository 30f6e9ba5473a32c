// What `backup recover` says about a stored state's run before it changes anything: whether it had failed, and when it read the volumes.

import { groupBy } from '../../lib/collections/group-by.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { volumeReference } from '../volumes/records/volume-texts.ts'
import { isDue } from './coverage.ts'
import { failedVolumes } from './failed-volumes.ts'
import { readTimes } from './read-times.ts'
import { requireRepository, snapshotsOf } from './repository.ts'
import { failedText } from './run-notes.ts'
import { stackOf } from './stack-reads.ts'

export interface RecoveryNote {
  readonly text: string
  readonly isWarning: boolean
}

/** @param view a state from the repository */
export function recoveryNotes(view: StoreView): readonly RecoveryNote[] {
  const volumes = view.list('volume').filter((volume) => isDue(view, volume))
  const times = [...groupBy(volumes, (volume) => stackOf(view, volume))].flatMap(([stack, own]) => {
    const reads = own.flatMap((volume) => {
      const [stored] = snapshotsOf(view, volume)
      return stored ? { label: volumeReference(view, volume), timeMs: parseTime(stored.takenAt) } : []
    })
    return (stack && readTimes(stack, reads)) || []
  })
  return [...failureNotes(view), ...times]
}

function failureNotes(view: StoreView): readonly RecoveryNote[] {
  const { run } = requireRepository(view)
  if (!run?.hasFailed) return []
  const failed = failedVolumes(view, run)
  const parts = [...(failed.length > 0 ? [failedText(failed)] : []), ...(run.steps.images?.hasFailed ? ['images'] : [])]
  const what = parts.length > 0 ? ` for ${parts.join(', and for ')}` : ''
  return [{ text: `The run that stored this state had failed${what}: --at takes an earlier one.`, isWarning: true }]
}
