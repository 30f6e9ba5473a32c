// The names that Compose would give to the containers of a project's service, as far as the service's spec tells them. Pure.

import { SERVICE } from '../settings/services.ts'
import { CONTAINER_NAME_LABEL } from '../settings/written.ts'
import type { ServiceSpec } from '../spec.ts'
import { isSameSpec } from '../specs/spec-equality.ts'
import { STACK_LABEL } from '../stacks/stack-plan.ts'

/** Whether a network, given as the spec names it, belongs to the service's own stack. */
export type IsOwnNetwork = (target: string) => boolean

export function stackAndKey({ Name = '', Labels }: ServiceSpec): { readonly stack: string; readonly key: string } {
  const stack = Labels?.[STACK_LABEL] ?? ''
  return { stack, key: Name.slice(stack.length + 1) }
}

export function labelledName({ Labels }: ServiceSpec): string | undefined {
  return Labels?.[CONTAINER_NAME_LABEL] || undefined
}

/** @param name undefined removes the label */
export function withNameLabel(spec: ServiceSpec, name: string | undefined): ServiceSpec {
  const { [CONTAINER_NAME_LABEL]: before, ...others } = spec.Labels ?? {}
  if (before === name) return spec
  return { ...spec, Labels: name === undefined ? others : { ...others, [CONTAINER_NAME_LABEL]: name } }
}

/** `spec` with the label that `other` has or lacks. The label is no part of a service's version, so comparisons leave it out. */
export function withNameOf(spec: ServiceSpec, other: ServiceSpec): ServiceSpec {
  return withNameLabel(spec, other.Labels?.[CONTAINER_NAME_LABEL])
}

export function isSameButName(a: ServiceSpec, b: ServiceSpec): boolean {
  return isSameSpec(withNameOf(a, b), b)
}

/** Whether `up` has deployed the service: `stack deploy` writes none of these. */
export function isOfProject(spec: ServiceSpec): boolean {
  const { Labels = {} } = spec
  return (
    STACK_LABEL in Labels &&
    (labelledName(spec) !== undefined || SERVICE.firstStart.label in Labels || hasDefaultName(spec))
  )
}

/** `up` gives a service the alias PROJECT-SERVICE-1 only if it has no `container_name`. */
export function hasDefaultName(spec: ServiceSpec): boolean {
  const { stack, key } = stackAndKey(spec)
  return (spec.TaskTemplate?.Networks ?? []).some(({ Aliases }) => Aliases?.includes(`${stack}-${key}-1`))
}

/**
 * The service's `container_name`. `up` stores it as an alias on each network, where the file's own aliases stand too. So
 * without the label, it is known only if the networks share no more than one alias beside the service's key.
 */
export function containerNameOf(spec: ServiceSpec, isOwn: IsOwnNetwork): string | undefined {
  const label = labelledName(spec)
  if (label !== undefined) return label
  if (!isOfProject(spec) || hasDefaultName(spec)) return undefined
  const { key } = stackAndKey(spec)
  const networks = spec.TaskTemplate?.Networks ?? []
  const own = networks.find(({ Target = '' }) => isOwn(Target))
  if (!own) return undefined
  const shared = (own.Aliases ?? []).filter(
    (alias) => alias !== key && networks.every(({ Aliases }) => Aliases?.includes(alias)),
  )
  return shared.length > 1 ? undefined : (shared[0] ?? key)
}
