// Keeps a copy (api/rbac/stack-copy.ts) from replacing a secret or config of others, which it reaches through `name:`. Routes and external
// users follow the newest version, and `down` removes what has the stack's label. A copy may share one that has the same contents.

import { STACK_LABEL, sharersOf } from '../../api/stacks/stack-plan.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import { routedObjects } from '../http/route-objects.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { copyOf } from '../tasks/stack-copies.ts'
import { baseName, type Payload, usersOf, versionsNamed } from './payload-versions.ts'

/**
 * @param stored undefined for a new object
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkCopyPayload(view: StoreView, next: Payload, stored?: Payload): void {
  const [whole, stack, name] = [wholeView(view), stackOf(next) ?? '', baseName(next)]
  if (!copyOf(whole, stack)) return
  // A stack that is removed hands a shared object over to one of its sharers.
  const isForeign = stored
    ? stackOf(stored) !== stack && !sharersOf(stored.spec.Labels).includes(stack)
    : versionsNamed(whole, next.kind, name).some((version) => servesOthers(whole, stack, version))
  if (isForeign)
    throw invalidArgument(
      `${stack} is a copy, and may not ${stored ? 'take over' : 'replace'} the ${next.kind} ${name}, which is not its alone: under the top-level "${next.kind}s", remove or change "name", or set "external: true"`,
    )
}

function servesOthers(view: StoreView, stack: string, version: Payload): boolean {
  const stacks = [stackOf(version), ...sharersOf(version.spec.Labels), ...usersOf(view, version).map(stackOf)]
  const routing = view.httpBackends().flatMap((service) => (stackOf(service) === stack ? [] : service.spec))
  return stacks.some((other) => other !== stack) || routedObjects(view, routing).has(version.id)
}

function stackOf({ spec }: Pick<Payload, 'spec'>): string | undefined {
  return spec.Labels?.[STACK_LABEL]
}
