// `volume dismiss`: ends what `status` says about a volume only so that the operator knows of it. No data changes.

import { proposeCurrent } from '../../store/propose-current.ts'
import type { Transaction } from '../../store/types.ts'
import { updated } from '../../volumes/claims/binding.ts'
import { storingFolders, withoutLeftover } from '../../volumes/records/compose-folder-edits.ts'
import { hasLateWrites } from '../../volumes/records/late-writes.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'
import type { ControlContext } from '../context.ts'
import { findVolume, matchingVolumes } from './volumes.ts'

/**
 * Ends the hints that a project has left the data or that it has newer writes, and the warnings that a copy or a recovery has replaced it, or that its folder is outdated. The volume
 * keeper then removes the record of a folder that nothing else needs.
 * @throws {CodedError} NO_SUCH_OBJECT, AMBIGUOUS
 */
export async function dismissNotices(context: ControlContext, id: string): Promise<void> {
  await proposeCurrent(context, (view) => {
    const dismissed = withoutOutdatedFolder(context, id)
    if (dismissed.length > 0) return dismissed
    const volume = findVolume(view, id)
    if (hasLateWrites(view, volume)) return [updated(volume, { isHintDismissed: true, passedOverFor: undefined })]
    const { passedOverFor, recovery, restored } = volume
    if (restored?.hasFiles) return [updated(volume, { restored: { ...restored, hasFiles: undefined } })]
    if (!passedOverFor && (!recovery || recovery.isDismissed)) return undefined
    return [updated(volume, { passedOverFor: undefined, recovery: recovery && { ...recovery, isDismissed: true } })]
  })
}

/** @param input names the volume, or the folder, which has no record */
function withoutOutdatedFolder({ view, clock, random }: ControlContext, input: string): Transaction {
  const names = matchingVolumes(view, input).map(({ spec }) => spec.Name)
  return view.list('stack').flatMap(({ name, movedIn }) => {
    const meant = (movedIn?.Folders ?? []).filter(({ Path, Volume = '', IsInVolume, Leftover }) => {
      if (!IsInVolume || !Leftover) return false
      return names.includes(Volume) || input === `${nodeName(view, Leftover.NodeID)}/${Path}`
    })
    return storingFolders(view, name, meant.map(withoutLeftover), { nowMs: clock.wallMs(), random })
  })
}
