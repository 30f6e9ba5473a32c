// Which stacks are copies (api/stacks/stack-copy.ts).

import type { Labels } from '../../api/spec.ts'
import type { StackCopy } from '../../api/stacks/stack-copy.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { StoreView } from '../store/types.ts'

export function copyOf(view: StoreView, stack: string | undefined): StackCopy | undefined {
  return stack === undefined ? undefined : view.byName('stack', stack)?.copy
}

/** The mark of the stack that an object with these labels belongs to. */
export function copyByLabels(view: StoreView, labels: Labels | undefined): StackCopy | undefined {
  return copyOf(view, labels?.[STACK_LABEL])
}
