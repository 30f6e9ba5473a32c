// Names and labels of a stack's objects.

import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'

export const scopedName = (stack: string, name: string): string => `${stack}_${name}`

export function stackLabels(
  stack: string,
  labels: ReadonlyMap<string, string> | undefined,
): Readonly<Record<string, string>> {
  return { ...Object.fromEntries(labels ?? []), [STACK_LABEL]: stack }
}

/**
 * Returns false for networks that every Docker Engine has. The cluster does not manage them, and services get no
 * aliases on them.
 */
export function isUserDefinedNetwork(name: string): boolean {
  return !['bridge', 'host', 'none', 'default', ''].includes(name) && !name.startsWith('container:')
}
