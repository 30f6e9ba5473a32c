// Sends the cluster each service's `container_name`, and tells the user of a move where those names work now. Pure.

import { LIMITS } from '../../../api/limits.ts'
import { hasJobMode } from '../../../api/object-facts.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import type { StackPlan } from '../../../api/stacks/stack-plan.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { CLUSTER_SOCKET } from '../../docker/address.ts'
import type { DesiredStack } from '../stack/desired-stack.ts'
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

/** A name past the limit is left out, because older versions deployed such a file. */
export function withContainerNames(desired: DesiredStack, names: ContainerNames): DesiredStack {
  const services = desired.services.map((service) => {
    const name = names.get(service.Spec.Name ?? '') ?? ''
    return { ...service, ContainerName: name.length > LIMITS.containerNameCharacters ? '' : name }
  })
  return { ...desired, services }
}

/** Compose refuses such a file. Older versions deployed it, so it is only a warning. */
export function sameNameWarnings({ services }: DesiredStack): readonly string[] {
  return [...groupBy(services, ({ ContainerName = '' }) => ContainerName)]
    .filter(([name, owners]) => name !== '' && owners.length > 1)
    .map(
      ([name, owners]) =>
        `${owners.map(({ Spec }) => Spec.Name).join(' and ')} have the same container_name ${printable(name)}, so \`docker exec\` refuses that name`,
    )
}

export function renamingsText({ Renamings = [] }: StackPlan): string {
  const shown = (name: string): string => printable(name) || '(none)'
  return Renamings.map(
    ({ Service, From, To }) => `container_name of ${Service}: ${shown(From)} -> ${shown(To)}\n`,
  ).join('')
}

/** A cron job's `docker exec NAME dump | gzip` would go on with exit code 0 and an empty dump. Empty if no service has moved. */
export function goneNamesText({ services }: DesiredStack, move: NamedMove): string {
  const { containerNames, current, installation } = move
  const started = services.map(({ Spec }) => Spec).filter(({ Name }) => !current.some((one) => one.Name === Name))
  const gone = installation.containers.filter(({ service }) => started.some(({ Name }) => Name === service))
  const lasting = gone.filter(({ service }) => started.some((spec) => spec.Name === service && !hasJobMode(spec)))
  const example = lasting.find(({ service }) => containerNames.has(service)) ?? lasting[0] ?? gone[0]
  if (!example) return ''
  const { service, name } = example
  return [
    '',
    `The engine no longer runs containers with these names: ${printable([...new Set(gone.map((one) => one.name))].sort().join(', '))}`,
    'Scripts and cron jobs that use them need the socket of a manager:',
    `  docker -H unix://${CLUSTER_SOCKET} exec ${printable(containerNames.get(service) ?? name)} COMMAND`,
    '',
  ].join('\n')
}
