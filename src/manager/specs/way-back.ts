// Tells users that a service cannot return to an earlier spec, because a secret, config or network of that spec was removed.

import type { Service } from '../../api/objects.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { hasItsObjects, lossOf } from '../tasks/lost-objects.ts'
import { isPaused } from '../tasks/update-run.ts'

export function isWayBack(view: StoreView, earlier: ServiceSpec | undefined): boolean {
  return earlier !== undefined && hasItsObjects(wholeView(view), earlier.TaskTemplate)
}

/** @throws {CodedError} INVALID_ARGUMENT, with a text that begins as Docker's does for a missing secret */
export function requireWayBack(view: StoreView, earlier: ServiceSpec): void {
  const loss = lossOf(wholeView(view), earlier)
  if (!loss) return
  const why = `The service is not rolled back, because its earlier spec needs ${loss.text}`
  throw invalidArgument(`${loss.kind} not found: ${loss.name}. ${why}`)
}

/** Advice for a paused update or rollback whose previous spec cannot be restored. */
export function lossAdvice(view: StoreView, { spec, previousSpec, updateStatus }: Service): string | undefined {
  const state = updateStatus?.State
  const loss = isPaused(state) && lossOf(wholeView(view), state === 'paused' ? previousSpec : spec)
  if (!loss) return undefined
  const remedy = spec.Labels?.[STACK_LABEL]
    ? 'Correct its stack and deploy it again'
    : `Update it to a spec that works, if need be with --${loss.kind}-rm and --${loss.kind}-add`
  return `The service cannot return to its earlier spec, which needs ${loss.text}. ${remedy}.`
}
