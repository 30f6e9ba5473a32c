// Stores a `container_name` that the aliases do not tell in a label, which replaces no task, and tells the user of a move where those
// names work now. Pure.

import { LEVELS } from '../../../api/feature-levels.ts'
import { releaseSteps } from '../../../api/hooks/pre-start.ts'
import { hasJobMode } from '../../../api/object-facts.ts'
import { containerNameOf } from '../../../api/projects/container-names.ts'
import { CONTAINER_NAME_LABEL } from '../../../api/settings/written.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import type { StackPlan } from '../../../api/stacks/stack-plan.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { CLUSTER_SOCKET } from '../../docker/address.ts'
import { type DesiredStack, withSpecs } from '../stack/desired-stack.ts'
import { hasChanges } from '../stack/plan-text.ts'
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

/** Only a plan shows whether the cluster supports the label, so the first plan uses the deployed values. */
export function withDeployedNames(
  desired: DesiredStack,
  current: readonly ServiceSpec[],
  names: ContainerNames,
): DesiredStack {
  return withSpecs(desired, (spec) => {
    const deployed = current.find(({ Name }) => Name === spec.Name)?.Labels?.[CONTAINER_NAME_LABEL]
    return deployed !== undefined && names.has(spec.Name ?? '') ? named(spec, deployed) : spec
  })
}

/** @param plan of the services with their deployed labels; the result is `desired` itself if no service gets a new name */
export function withContainerNames(desired: DesiredStack, plan: StackPlan, names: ContainerNames): DesiredStack {
  if ((plan.FeatureLevel ?? 0) < LEVELS.containerNames) return desired
  const isOwn = (network: string): boolean => desired.networks.own.some(({ Name }) => Name === network)
  const next = withSpecs(desired, (spec) => {
    const name = names.get(spec.Name ?? '')
    // The `up` of 0.8.0 would make a release to remove a label, so none is written without need.
    if (name === undefined || name === containerNameOf(spec, isOwn)) return spec
    const action = plan.Actions.find(({ Kind, Name }) => Kind === 'service' && Name === spec.Name)?.Action
    // A first label is not worth a release, which changes what a rollback returns to. A new spec would also run a job or a migration again.
    const isSpared =
      spec.Labels?.[CONTAINER_NAME_LABEL] === undefined || hasJobMode(spec) || releaseSteps(spec.Labels).length > 0
    return action === 'none' && isSpared ? spec : named(spec, name)
  })
  if (next.services.every(({ Spec }, at) => Spec === desired.services[at]?.Spec)) return desired
  return hasChanges(plan)
    ? next
    : { ...next, services: next.services.filter(({ Spec }) => !hasJobMode(Spec)), prune: false }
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

function named(spec: ServiceSpec, name: string): ServiceSpec {
  return { ...spec, Labels: { ...spec.Labels, [CONTAINER_NAME_LABEL]: name } }
}
