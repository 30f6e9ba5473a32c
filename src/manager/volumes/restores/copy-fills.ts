// Keeps the state of a copy's fill (api/rbac/stack-copy.ts) in step with the restore that does the work. Pure.

import type { Stack } from '../../../api/objects.ts'
import type { CopyFill } from '../../../api/rbac/stack-copy.ts'
import type { VolumeRestore } from '../../../api/volumes/restore.ts'
import { type StoreView, type Transaction, updateTo } from '../../store/types.ts'

const MAX_ERROR_LENGTH = 1_000

/** Goes into the transaction that ends a restore, because the record of a volume without data soon vanishes with its problem. */
export function notingFillError(view: StoreView, restore: VolumeRestore, message: string): Transaction {
  return noting(view, restore, { Error: message.slice(0, MAX_ERROR_LENGTH) })
}

/** Goes into the transaction that lets the nodes replace the data. Until the last of them has done so, the volumes do not fit together. */
export function notingSwitch(view: StoreView, restore: VolumeRestore): Transaction {
  return noting(view, restore, { HasData: false })
}

/** Ends each fill whose restore is over, whatever has ended it. */
export function endedFills(view: StoreView): readonly Transaction[] {
  return view.list('stack').flatMap((stack) => {
    const fill = stack.copy?.Fill
    if (fill?.State !== 'running') return []
    const volumes = view.list('volume')
    if (volumes.some(({ restore }) => restore?.id === fill.ID)) return []
    const filled = volumes.filter(({ restored }) => restored?.id === fill.ID)
    if (filled.length < fill.Pairs.length)
      return [withFill(stack, { State: 'failed', Error: fill.Error ?? 'it was stopped' })]
    const Pairs = fill.Pairs.map((pair) => ({ ...pair, TakenAt: pair.TakenAt ?? filled[0]?.restored?.takenAt }))
    return [withFill(stack, { State: 'done', Error: undefined, HasData: true, Pairs })]
  })
}

function noting(view: StoreView, { id, forCopy }: VolumeRestore, change: Partial<CopyFill>): Transaction {
  const stack = forCopy === undefined ? undefined : view.byName('stack', forCopy)
  return stack?.copy?.Fill.ID === id ? withFill(stack, change) : []
}

function withFill(stack: Stack, change: Partial<CopyFill>): Transaction {
  const { copy } = stack
  return copy ? [updateTo({ ...stack, copy: { ...copy, Fill: { ...copy.Fill, ...change } } })] : []
}
