// Decides which stack owns a name. `a_b_c` may be `b_c` in stack `a` or `c` in stack `a_b`: the longest known stack name wins.

import type { Annotations } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stack-plan.ts'
import type { StoreView } from '../../store/types.ts'
import type { Scope, Violation } from './violation.ts'

/** The names of the proxy, and of the engine's and swarmd's own networks, begin with these words. */
const RESERVED_STACKS: readonly string[] = ['swarmctl', 'docker']

export const OUTSIDE_STACKS: Violation = { rule: 'stack', does: `has no label ${STACK_LABEL}` }

const known = new WeakMap<StoreView, { readonly index: number; readonly stacks: readonly string[] }>()

export function stackIn(spec: Annotations | undefined): string | undefined {
  return spec?.Labels?.[STACK_LABEL] || undefined
}

/** @param isPrefix true: `name` is only the beginning of a name, and a template adds the rest */
export function ownsName({ view, stack }: Scope, name: string, isPrefix = false): boolean {
  if (!name.startsWith(`${stack}_`) || RESERVED_STACKS.includes(stack.toLowerCase())) return false
  // Most names are unique regardless of case.
  const lower = name.toLowerCase()
  return !knownStacks(view).some((other) => {
    if (other === stack || other.length < stack.length) return false
    const prefix = `${other.toLowerCase()}_`
    return lower.startsWith(prefix) || (isPrefix && prefix.startsWith(lower))
  })
}

export function nameViolations({ Name = '' }: Annotations, scope: Scope): readonly Violation[] {
  return ownsName(scope, Name) ? [] : [{ rule: 'name', does: `has a name that ${whyNotOwned(scope, Name)}` }]
}

export function whyNotOwned({ stack }: Scope, name: string): string {
  return name.startsWith(`${stack}_`) ? 'another stack could have too' : `does not begin with ${stack}_`
}

function knownStacks(view: StoreView): readonly string[] {
  const cached = known.get(view)
  if (cached?.index === view.index) return cached.stacks
  const labelled = (['service', 'network', 'secret', 'config', 'volume'] as const).flatMap((kind) =>
    view.list(kind).flatMap(({ spec }) => stackIn(spec) ?? []),
  )
  const named = [
    ...view.list('stack').map(({ name }) => name),
    ...view.list('user').flatMap(({ rights }) => rights.stacks ?? []),
  ]
  const stacks = [...new Set([...labelled, ...named])]
  known.set(view, { index: view.index, stacks })
  return stacks
}
