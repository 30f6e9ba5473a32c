// Decides which data is a leftover after `backup recover`: that of a rehearsal, of an earlier recovery or of the old cluster. By its
// lineage a leftover may look newer than the snapshot that the user has asked for. So it is kept under another name, until a user chooses
// it.

import { REPOSITORY_ID } from '../../../api/backups/records.ts'
import type { Volume } from '../../../api/objects.ts'
import { keptName } from '../../../api/volumes/commands.ts'
import { KEPT_LABEL } from '../../../api/volumes/labels.ts'
import type { Lineage } from '../../../api/volumes/lineage.ts'
import type { StoreView } from '../../store/types.ts'
import { historyOf } from './history.ts'
import { lineageOf } from './volume-users.ts'

/** The volume whose snapshot takes the place of this data; undefined if the data is no leftover. */
export function recoveredOver(view: StoreView, name: string, lineage: Lineage | undefined): Volume | undefined {
  const [began, current] = [recoveryHistory(view), historyOf(view)]
  if (began === undefined || lineage?.history === began || lineage?.history === current) return undefined
  // After a later restore of the cluster, the data may be of a history that the store does not know, and newer than the restored volume.
  const isRestored = (volume: Volume): boolean =>
    began === current && volume.restored !== undefined && lineageOf(volume)?.line === lineage?.line
  const namesakes = view.volumesNamed(name)
  return namesakes.find(({ restore }) => restore?.isForLoss) ?? namesakes.find(isRestored)
}

/** Whether this kept volume was set aside by a carry that the recovered cluster knows, or before it. The leader's clock gave both times. */
export function isLeftByCarry(view: StoreView, { spec: { Name, Labels } }: Volume): boolean {
  const folders = view.list('stack').flatMap(({ movedIn }) => movedIn?.Folders ?? [])
  const { Volume: name = '', CarriedAt } = folders.find(({ Volume }) => Volume && Volume === Labels[KEPT_LABEL]) ?? {}
  const isUpTo = (why: 'replaced' | 'moved', time: string): boolean =>
    Name.startsWith(keptName(name, why, '')) && Name <= keptName(name, why, time)
  return CarriedAt !== undefined && (isUpTo('replaced', CarriedAt) || isUpTo('moved', CarriedAt))
}

/** Whether no data on any node can be this volume's own: all its nodes are given up, and the cluster has not restored it yet. */
export function needsItsSnapshot(view: StoreView, { restore }: Volume): boolean {
  return restore?.isForLoss === true && recoveryHistory(view) === historyOf(view)
}

function recoveryHistory(view: StoreView): string | undefined {
  return view.get('repository', REPOSITORY_ID)?.recovery?.history
}
