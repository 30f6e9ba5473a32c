// Stores a `container_name` that the aliases do not tell in a label, which replaces no task, and tells the user of a move where those
// names work now. Pure.

import { LEVELS } from '../../../api/feature-levels.ts'
import { hasJobMode } from '../../../api/object-facts.ts'
import { containerNameOf, labelledName, withNameLabel } from '../../../api/projects/container-names.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import type { StackPlan } from '../../../api/stacks/stack-plan.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { CLUSTER_SOCKET } from '../../docker/address.ts'
import { type DesiredStack, withSpecs } from '../stack/desired-stack.ts'
import type { ComposeContainer } from './installation.ts'

/** Each `container_name` of a project, by the name of its service in the cluster. */
export type ContainerNames = ReadonlyMap<string, string>

export interface NamedMove {
  readonly containerNames: ContainerNames
  /** the services that were deployed before */
  readonly current: readonly ServiceSpec[]
  readonly installation: { readonly containers: readonly Pick<ComposeContainer, 'name' | 'service'>[] }
}

export function containerNamesIn(stack: string, { services }: ComposeModel): ContainerNames {
  return new Map(
    [...services].flatMap(([key, { container_name: name }]) => (name ? [[scopedName(stack, key), name] as const] : [])),
  )
}

/** @returns `desired` itself if no service needs the label */
export function withContainerNames(
  desired: DesiredStack,
  plan: StackPlan,
  { containerNames, current }: Pick<NamedMove, 'containerNames' | 'current'>,
): DesiredStack {
  if ((plan.FeatureLevel ?? 0) < LEVELS.containerNames) return desired
  const isOwn = (network: string): boolean => desired.networks.own.some(({ Name }) => Name === network)
  const next = withSpecs(desired, (spec) => {
    const name = containerNames.get(spec.Name ?? '')
    if (name !== undefined && name !== containerNameOf(spec, isOwn)) return withNameLabel(spec, name)
    // An unchanged service keeps its stored label, unless the deployment has an empty one.
    const isUnchanged = plan.Actions.some(
      ({ Kind, Name, Action }) => Kind === 'service' && Name === spec.Name && Action === 'none',
    )
    const hasOldName = current.some((one) => one.Name === spec.Name && labelledName(one) !== undefined)
    return isUnchanged && hasOldName && labelledName(spec) === undefined ? withNameLabel(spec, '') : spec
  })
  return next.services.every(({ Spec }, at) => Spec === desired.services[at]?.Spec) ? desired : next
}

/** A cron job's `docker exec NAME dump | gzip` would go on with exit code 0 and an empty dump. Empty if no service has moved. */
export function goneNamesText({ services }: DesiredStack, plan: StackPlan, move: NamedMove): string {
  const { containerNames, current, installation } = move
  const started = services.map(({ Spec }) => Spec).filter(({ Name }) => !current.some((one) => one.Name === Name))
  const gone = installation.containers.filter(({ service }) => started.some(({ Name }) => Name === service))
  const lasting = gone.filter(({ service }) => started.some((spec) => spec.Name === service && !hasJobMode(spec)))
  const example = lasting.find(({ service }) => containerNames.has(service)) ?? lasting[0] ?? gone[0]
  if (!example) return ''
  const { service, name } = example
  const isKnown = (plan.FeatureLevel ?? 0) >= LEVELS.containerNames
  const target = isKnown ? (containerNames.get(service) ?? name) : service
  return [
    '',
    `The engine no longer runs containers with these names: ${printable([...new Set(gone.map((one) => one.name))].sort().join(', '))}`,
    `Scripts and cron jobs that use ${isKnown ? 'them need the socket' : "them need the service's name and the socket"} of a manager:`,
    `  docker -H unix://${CLUSTER_SOCKET} exec ${printable(target)} COMMAND`,
    '',
  ].join('\n')
}
