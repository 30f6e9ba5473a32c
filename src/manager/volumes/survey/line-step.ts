// Settles conflicts between volumes of one line, before any copy or move begins: transfers claims to the valid volume, marks replaced data
// for renaming, and records which volumes have diverged.

import type { Volume } from '../../../api/objects.ts'
import { keptName } from '../../../api/volumes/commands.ts'
import type { Lineage } from '../../../api/volumes/lineage.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import type { StoreView, Transaction } from '../../store/types.ts'
import { unchanged } from '../../store/unchanged.ts'
import { removed, updated } from '../claims/binding.ts'
import { withEarlierBackup } from '../records/earlier-backup.ts'
import { isUnheard } from '../records/history.ts'
import { withLostBranchesOf } from '../records/late-writes.ts'
import { relativesOf, rivalsOf } from '../records/lines.ts'
import { volumeReference } from '../records/volume-texts.ts'
import { lineageOf } from '../records/volume-users.ts'
import { uncovered } from './found-data.ts'

/**
 * The transaction that passes the volume's claims to the valid volume of its line, or else updates its list of diverged volumes. Empty if
 * no change is needed.
 */
export function lineStep(view: StoreView, volume: Volume, context: ReconcileContext): Transaction {
  const valid =
    relativesOf(view, volume).find(({ other, validity }) => validity === 'replaced' && !other.move)?.other ??
    matchByWriters(view, volume)
  if (valid) return giveWay(view, volume, valid, context)
  const rivals = rivalsOf(view, volume).map((rival) => volumeReference(view, rival))
  if (rivals.join() === (volume.rivals ?? []).join()) return []
  return [updated(volume, { rivals: rivals.length > 0 ? rivals : undefined })]
}

/**
 * Finds the data of a record that has no stamp (the backup predates the volume's first report) and whose node is gone or lacks it.
 * The data is recognized by its lineage, which lists a slot that claims this record as a writer. undefined unless exactly one volume matches.
 */
function matchByWriters(view: StoreView, volume: Volume): Volume | undefined {
  const { stamp, nodeId, awaits, slots, spec, copies, presence } = volume
  const isGone = presence === 'missing' || !view.get('node', nodeId)
  if (stamp !== '' || awaits || copies.length > 0 || !isGone) return undefined
  const isClaimed = ({ service, slot }: Lineage['writers'][number]): boolean =>
    slots.some((claim) => claim.service === service && claim.slot === slot)
  const matches = view
    .volumesNamed(spec.Name)
    .filter((other) => other.isUnexplained && !other.move && lineageOf(other)?.writers.some(isClaimed))
  return matches.length === 1 ? matches[0] : undefined
}

function giveWay(view: StoreView, volume: Volume, valid: Volume, { nowMs, random }: ReconcileContext): Transaction {
  const { nodeId, stamp, spec, slots, presence, leftBehind } = volume
  const node = view.get('node', nodeId)
  const isOwn = ({ service, slot }: Volume['slots'][number]): boolean =>
    valid.slots.some((one) => one.service === service && one.slot === slot)
  // Remember the nodes with copies of the replaced data that have not reported since the restore: one of them may have turned its copy into
  // a volume.
  const holders = [...volume.copies.map((copy) => copy.nodeId), ...(lineageOf(volume)?.holders ?? [])]
  const formerHolders = [...new Set([...holders, ...[volume, valid].flatMap((one) => one.formerHolders ?? [])])].filter(
    (id) => isUnheard(view, id),
  )
  const inherited = {
    formerHolders: formerHolders.length > 0 ? formerHolders : undefined,
    slots: [...valid.slots, ...slots.filter((slot) => !isOwn(slot))],
    usedAt: valid.usedAt || volume.usedAt,
    ...withEarlierBackup(valid, volume),
    ...withLostBranchesOf(valid, volume),
  }
  const left = [...valid.leftBehind, ...leftBehind].filter(
    (one) => one.nodeId !== valid.nodeId || one.stamp !== valid.stamp,
  )
  const isGone = !node || presence === 'missing' || lineageOf(volume)?.branch === lineageOf(valid)?.branch
  if (isGone)
    return [removed(volume), updated(valid, { ...inherited, leftBehind: left }), ...uncovered(view, volume, random)]
  // A task may have written to the data since the node last reported. So the record stays until the node reports again.
  if (node.status.state !== 'ready' || isUnheard(view, nodeId)) {
    if (slots.length === 0 && !volume.rivals) return []
    return [
      updated(volume, { slots: [], rivals: undefined }),
      slots.length > 0 ? updated(valid, inherited) : unchanged(valid),
    ]
  }
  const aside = { nodeId, stamp, keepAs: keptName(spec.Name, 'lost', formatTime(nowMs)) }
  return [removed(volume), updated(valid, { ...inherited, leftBehind: [...left, aside] })]
}
