// Finds kept data with writes that the copy or snapshot which has replaced it lacks: those up to the loss of its node, and later ones. A
// node without a leader does not learn of the replacement, so its old task runs on or is resumed, and may acknowledge more writes.

import type { Volume } from '../../../api/objects.ts'
import { KEPT_LABEL } from '../../../api/volumes/labels.ts'
import type { LostBranch, VolumeRecord } from '../../../api/volumes/record.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { StoreView } from '../../store/types.ts'
import { isInService, isLost, lineageOf, tasksMounting } from './volume-users.ts'

export interface LateWrites extends Pick<LostBranch, 'replacedAt' | 'takenAt'> {
  readonly kept: Volume
  /** RFC 3339, by the clock of the kept volume's node */
  readonly writtenAt: string
}

const MAX_LOST_BRANCHES = 8

/**
 * The field to store when the volume's data is replaced. Only lost data is recorded: on a node that is up, the tasks have stopped just
 * before, and a small difference of the clocks would make their last writes look late.
 */
export function withLostBranch(
  view: StoreView,
  volume: Volume,
  times: Pick<LostBranch, 'replacedAt' | 'takenAt'>,
): Pick<VolumeRecord, 'lostBranches'> {
  const branch = lineageOf(volume)?.branch
  if (branch === undefined || !isLost(view, volume)) return {}
  const { nodeId, spec, slots, lostBranches = [] } = volume
  const wasInUse =
    slots.some((claim) => isInService(view, claim)) || tasksMounting(view, nodeId, [spec.Name], 'writing').length > 0
  return { lostBranches: [{ branch, ...times, wasInUse }, ...lostBranches].slice(0, MAX_LOST_BRANCHES) }
}

/** The field to store in `heir` when the record `replaced` gives way to it. */
export function withLostBranchesOf(heir: Volume, replaced: Volume): Pick<VolumeRecord, 'lostBranches'> {
  const own = heir.lostBranches ?? []
  const added = (replaced.lostBranches ?? []).filter(({ branch }) => !own.some((one) => one.branch === branch))
  return added.length > 0 ? { lostBranches: [...own, ...added].slice(0, MAX_LOST_BRANCHES) } : {}
}

/** Matches by branch, not by node or name, because the old machine may have joined again as a new node. */
export function lateWritesOf(view: StoreView, { spec, lostBranches }: Volume): readonly LateWrites[] {
  if (!lostBranches) return []
  return view.volumesKeptFrom(spec.Name).flatMap((kept) => {
    const { branch, writtenAt = '' } = lineageOf(kept) ?? {}
    const lost = lostBranches.find((one) => one.branch === branch)
    const isThere = kept.presence === 'present' && view.get('node', kept.nodeId) !== undefined
    if (!lost || !isThere || kept.isHintDismissed) return []
    const { replacedAt, takenAt, wasInUse } = lost
    const isNewer = wasInUse || parseTime(writtenAt) > parseTime(takenAt)
    return isNewer ? [{ kept, replacedAt, takenAt, writtenAt }] : []
  })
}

export function hasLateWrites(view: StoreView, kept: Volume): boolean {
  const name = kept.spec.Labels[KEPT_LABEL]
  const volumes = name === undefined ? [] : view.volumesNamed(name)
  return volumes.some((volume) => lateWritesOf(view, volume).some((late) => late.kept.id === kept.id))
}
