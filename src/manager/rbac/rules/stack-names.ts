// Decides which stack owns a name, even if the name contains a template. `a_b_c` may be `b_c` in stack `a` or `c` in stack `a_b`: the
// longest known stack name wins.

import type { Annotations, ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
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
  // Compare in lower case, because the store treats most names that differ only in case as the same.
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

export interface NamePattern {
  /** what every expansion begins with */
  readonly prefix: string
  /** what every expansion ends with */
  readonly suffix: string
  /** true: `prefix` is the only expansion */
  readonly isFixed: boolean
  /** Whether the template can expand to `name`. Like `overlaps`, it may return true when it is unsure. */
  matches(name: string): boolean
  overlaps(other: NamePattern): boolean
}

const SERVICE_NAME = /\{\{ *\.Service\.Name *\}\}/g
const TASK_NAME = /\{\{ *\.Task\.Name *\}\}/g
const VARYING = /\{\{ *\.(?:Task\.(?:Slot|ID)|Node\.(?:ID|Hostname)|Service\.ID) *\}\}/

/**
 * The pattern of all names that the template `text` can expand to; undefined if it could expand to any name, as with Go's functions or the
 * service's labels.
 */
export function namePattern(text: string, { Name = '' }: ServiceSpec): NamePattern | undefined {
  const parts = text
    .replace(SERVICE_NAME, () => Name)
    .replace(TASK_NAME, () => `${Name}.{{.Task.ID}}`)
    .split(VARYING)
  if (parts.some((part) => part.includes('{{'))) return undefined
  const [prefix = '', suffix = '', isFixed] = [parts[0], parts.at(-1), parts.length === 1]
  const matches = (name: string): boolean =>
    isFixed ? name === prefix : name.length > prefix.length && name.startsWith(prefix) && name.endsWith(suffix)
  const overlaps = (other: NamePattern): boolean => {
    if (other.isFixed) return matches(other.prefix)
    if (isFixed) return other.matches(prefix)
    const beginsAlike = prefix.startsWith(other.prefix) || other.prefix.startsWith(prefix)
    // Ignore another pattern with an empty prefix, because it would overlap with every name.
    return other.prefix !== '' && beginsAlike && (suffix.endsWith(other.suffix) || other.suffix.endsWith(suffix))
  }
  return { prefix, suffix, isFixed, matches, overlaps }
}
