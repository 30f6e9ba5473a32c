// Which volumes and folders are a copy's own (api/stacks/stack-copy.ts). No other stack may have data in them.

import type { Volume } from '../../api/objects.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { isClaimOf } from '../../api/volumes/record.ts'
import type { StoreView } from '../store/types.ts'
import { copyOf } from './stack-copies.ts'

/** The name of the copy that the volume or folder belongs to; undefined if it belongs to none. */
export function copyOwning(view: StoreView, { spec, owner, slots, guest, leftBy = [] }: Volume): string | undefined {
  const claims = [...slots, ...leftBy, ...(guest ? [guest] : [])]
  const stack = spec.Labels[STACK_LABEL] ?? owner ?? claims[0]?.stack
  if (stack === undefined || !copyOf(view, stack)) return undefined
  return claims.every((claim) => isClaimOf(stack, claim)) ? stack : undefined
}

export function volumesOfCopy(view: StoreView, stack: string): readonly Volume[] {
  return view.list('volume').filter((volume) => copyOwning(view, volume) === stack)
}
