// The steps that come before all others: the claims go to the valid data of a line, replaced data is set aside, and diverged data is named.

import type { Volume } from '../../api/objects.ts'
import { keptName } from '../../api/volumes/orders.ts'
import { formatTime } from '../../lib/clock.ts'
import type { StoreView, Transaction } from '../store/types.ts'
import { removed, unchanged, updated } from './binding.ts'
import { isUnheard } from './history.ts'
import { relativesOf, rivalsOf } from './lines.ts'
import { volumeReference } from './volume-texts.ts'
import { lineageOf } from './volume-users.ts'

/** Empty if the volume needs no change. */
export function lineStep(view: StoreView, volume: Volume, nowMs: number): Transaction {
  const valid = relativesOf(view, volume).find(({ other, standing }) => standing === 'replaced' && !other.move)?.other
  if (valid) return giveWay(view, volume, valid, nowMs)
  const rivals = rivalsOf(view, volume).map((rival) => volumeReference(view, rival))
  if (rivals.join() === (volume.rivals ?? []).join()) return []
  return [updated(volume, { rivals: rivals.length > 0 ? rivals : undefined })]
}

function giveWay(view: StoreView, volume: Volume, valid: Volume, nowMs: number): Transaction {
  const { nodeId, stamp, spec, slots, presence, leftBehind } = volume
  const node = view.get('node', nodeId)
  const isOwn = ({ service, slot }: Volume['slots'][number]): boolean =>
    valid.slots.some((one) => one.service === service && one.slot === slot)
  const inherited = {
    slots: [...valid.slots, ...slots.filter((slot) => !isOwn(slot))],
    usedAt: valid.usedAt || volume.usedAt,
  }
  const left = [...valid.leftBehind, ...leftBehind].filter(
    (one) => one.nodeId !== valid.nodeId || one.stamp !== valid.stamp,
  )
  const isGone = !node || presence === 'missing' || lineageOf(volume)?.branch === lineageOf(valid)?.branch
  if (isGone) return [removed(volume), updated(valid, { ...inherited, leftBehind: left })]
  // The node may have given the data to a writer since it last reported. So the record stays until the node can say so.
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
