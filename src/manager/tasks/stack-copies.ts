// Which stacks are copies (api/rbac/stack-copy.ts).

import type { StackCopy } from '../../api/rbac/stack-copy.ts'
import type { Labels } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { StoreView } from '../store/types.ts'

export function copyOf(view: Pick<StoreView, 'byName'>, stack: string | undefined): StackCopy | undefined {
  return stack === undefined ? undefined : view.byName('stack', stack)?.copy
}

/** The mark of the stack that an object with these labels belongs to. */
export function copyByLabels(view: Pick<StoreView, 'byName'>, labels: Labels | undefined): StackCopy | undefined {
  return copyOf(view, labels?.[STACK_LABEL])
}

/** Why the services of a copy wait, if its fill runs or has failed. */
export function fillText(stack: string, { Source, Fill }: StackCopy): string {
  if (Fill.State !== 'failed') return `waiting for the data of ${Source}`
  const waysOut = `repeat the command with --data-from, or remove the copy with \`swarmctl down -p ${stack} --volumes\``
  return `the data of ${Source} was not copied: ${Fill.Error}. Remove the cause and ${waysOut}`
}

/** Whether the copy gets or has got other data since a user's last release, whose migrations that data lacks. */
export function isRefilled(view: StoreView, stack: string): boolean {
  const fill = copyOf(view, stack)?.Fill
  const last = fill && view.releasesOf(stack).findLast(({ asker }) => asker)
  return fill !== undefined && last !== undefined && fill.State !== 'failed' && last.baseIndex <= fill.BaseIndex
}
