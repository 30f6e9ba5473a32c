// The names that Compose would give to the containers of a project's service, as far as the service's spec tells them. Pure.

import { SERVICE } from '../settings/services.ts'
import type { ServiceSpec } from '../spec.ts'
import { STACK_LABEL } from '../stacks/stack-plan.ts'

/** Whether a network, given as the spec names it, belongs to the service's own stack. */
export type IsOwnNetwork = (target: string) => boolean

export function stackAndKey({ Name = '', Labels }: ServiceSpec): { readonly stack: string; readonly key: string } {
  const stack = Labels?.[STACK_LABEL] ?? ''
  return { stack, key: Name.slice(stack.length + 1) }
}

/** Whether `up` has deployed the service: `stack deploy` writes none of these. */
export function isOfProject(spec: ServiceSpec): boolean {
  const { Labels = {} } = spec
  return STACK_LABEL in Labels && (SERVICE.firstStart.label in Labels || hasDefaultName(spec))
}

/** `up` gives a service the alias PROJECT-SERVICE-1 only if it has no `container_name`. */
export function hasDefaultName(spec: ServiceSpec): boolean {
  const { stack, key } = stackAndKey(spec)
  return (spec.TaskTemplate?.Networks ?? []).some(({ Aliases }) => Aliases?.includes(`${stack}-${key}-1`))
}

/**
 * The service's `container_name`. `up` makes it an alias on each network, where the file's own aliases stand too. So unless
 * it is stored, it is known only if the networks share no more than one alias beside the service's key.
 * @param stored the name in the stack's releases. The aliases may have changed since.
 */
export function containerNameOf(spec: ServiceSpec, isOwn: IsOwnNetwork, stored?: string): string | undefined {
  const { key } = stackAndKey(spec)
  const networks = spec.TaskTemplate?.Networks ?? []
  const own = networks.find(({ Target = '' }) => isOwn(Target))
  const aliases = networks.flatMap(({ Aliases = [] }) => Aliases)
  const takesNoAlias = !own && aliases.every((alias) => alias === key)
  if (stored && (takesNoAlias || aliases.includes(stored))) return stored
  if (!own || !isOfProject(spec) || hasDefaultName(spec)) return undefined
  const shared = (own.Aliases ?? []).filter(
    (alias) => alias !== key && networks.every(({ Aliases }) => Aliases?.includes(alias)),
  )
  return shared.length > 1 ? undefined : (shared[0] ?? key)
}
