// Finds kept data that was still in use after a copy or a snapshot had replaced it. A node without a leader does not learn of the
// replacement, so its old task runs on or is resumed, and may acknowledge writes that the service's present data lacks.

import type { Volume } from '../../../api/objects.ts'
import type { VolumeRecord } from '../../../api/volumes/record.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { StoreView } from '../../store/types.ts'
import { isLost, lineageOf } from './volume-users.ts'

export interface LateWrites {
  readonly kept: Volume
  /** RFC 3339, by the leader's clock */
  readonly replacedAt: string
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
  replacedAt: string,
): Pick<VolumeRecord, 'lostBranches'> {
  const branch = lineageOf(volume)?.branch
  if (branch === undefined || !isLost(view, volume)) return {}
  return { lostBranches: [{ branch, replacedAt }, ...(volume.lostBranches ?? [])].slice(0, MAX_LOST_BRANCHES) }
}

/** Matches by branch, not by node or name, because the old machine may have joined again as a new node. */
export function lateWritesOf(view: StoreView, { spec, lostBranches }: Volume): readonly LateWrites[] {
  if (!lostBranches) return []
  return view.volumesKeptFrom(spec.Name).flatMap((kept) => {
    const { branch, writtenAt = '' } = lineageOf(kept) ?? {}
    const lost = lostBranches.find((one) => one.branch === branch)
    const isThere = kept.presence === 'present' && view.get('node', kept.nodeId) !== undefined
    const isLate = lost && parseTime(writtenAt) > parseTime(lost.replacedAt)
    return isThere && isLate ? [{ kept, replacedAt: lost.replacedAt, writtenAt }] : []
  })
}
