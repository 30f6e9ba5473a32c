// `volume dismiss`: ends what `status` says about a volume only so that the operator knows of it. No data changes.

import { proposeCurrent } from '../../store/propose-current.ts'
import { updated } from '../../volumes/claims/binding.ts'
import { hasLateWrites } from '../../volumes/records/late-writes.ts'
import type { ControlContext } from '../context.ts'
import { findVolume } from './volumes.ts'

/**
 * Ends the hints that a project has left the data or that it has newer writes, and the warning that a copy or a recovery has replaced it. The volume
 * keeper then removes the record of a folder that nothing else needs.
 * @throws {CodedError} NO_SUCH_OBJECT, AMBIGUOUS
 */
export async function dismissNotices(context: ControlContext, id: string): Promise<void> {
  await proposeCurrent(context, (view) => {
    const volume = findVolume(view, id)
    if (hasLateWrites(view, volume)) return [updated(volume, { isHintDismissed: true, passedOverFor: undefined })]
    const { passedOverFor, recovery, restored } = volume
    if (restored?.hasFiles) return [updated(volume, { restored: { ...restored, hasFiles: undefined } })]
    if (!passedOverFor && (!recovery || recovery.isDismissed)) return undefined
    return [updated(volume, { passedOverFor: undefined, recovery: recovery && { ...recovery, isDismissed: true } })]
  })
}
