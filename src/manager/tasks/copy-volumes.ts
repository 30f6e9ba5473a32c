// Which volumes and folders are a copy's (api/rbac/stack-copy.ts). No other stack may have data in them.

import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { Volume } from '../../api/objects.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { KEPT_LABEL } from '../../api/volumes/labels.ts'
import { isClaimOf } from '../../api/volumes/record.ts'
import type { StoreView } from '../store/types.ts'
import { copyOf } from './stack-copies.ts'

/** The name of the copy whose data the volume or folder has; undefined if it has another's. */
export function copyOwning(view: StoreView, volume: Volume): string | undefined {
  const { owner, slots, guest, leftBy = [] } = volume
  const claims = [...slots, ...leftBy, ...(guest ? [guest] : [])]
  const stack = creatorOf(view, volume) ?? owner ?? claims[0]?.stack
  if (stack === undefined || !copyOf(view, stack)) return undefined
  return claims.every((claim) => isClaimOf(stack, claim)) ? stack : undefined
}

/** The records that go with the copy: those of its folders, and of the volumes that it has created. An external volume is none of them. */
export function volumesOfCopy(view: StoreView, stack: string): readonly Volume[] {
  return view.list('volume').filter((volume) => goesWithCopy(view, volume) === stack)
}

/** The name of the copy that has the record among its `volumesOfCopy`. */
export function goesWithCopy(view: StoreView, volume: Volume): string | undefined {
  return isFolder(volume.spec.Name) || creatorOf(view, volume) !== undefined ? copyOwning(view, volume) : undefined
}

/** Kept data that was made of a replica has no label but the name of its volume. */
function creatorOf(view: StoreView, { spec: { Labels } }: Volume): string | undefined {
  const original = Labels[KEPT_LABEL]
  if (Labels[STACK_LABEL] !== undefined || original === undefined) return Labels[STACK_LABEL]
  const [stack, ...others] = new Set(view.volumesNamed(original).map(({ spec }) => spec.Labels[STACK_LABEL]))
  // A node may set a replica aside just while the removal of the copy deletes its volume.
  if (view.volumesNamed(original).length === 0)
    return view.list('stack').find(({ copy }) => copy?.Fill.Pairs.some(({ To }) => To === original))?.name
  return others.length === 0 ? stack : undefined
}
