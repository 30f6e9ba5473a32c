// Finds the deployed services that `compose start` and `run` bring up for the ones that they are about.

import { validKey } from '../../../api/projects/compose-key.ts'
import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import { dependenciesOf, onlyOptional } from '../../../api/stacks/depends-on.ts'
import type { Context } from '../../command.ts'
import { scopedName } from '../../compose/names.ts'
import { serviceNames } from '../../compose/service-names.ts'
import type { Flags } from '../../line/flags.ts'
import { neededServices } from '../stack/remove-in-order.ts'
import { givenProject } from '../up/find-project.ts'

export interface Wanted {
  /** the stack's services */
  readonly all: readonly ServiceJson[]
  /** the full names of those that must run */
  readonly names: readonly string[]
  /** the services as the user has named them, whose profiles are active */
  readonly given: readonly string[]
}

/** Each stands after its dependencies. As in Compose, an optional one of an inactive profile or another file is left alone. */
export async function neededToStart(
  context: Context,
  flags: Flags,
  { all, names, given }: Wanted,
): Promise<readonly ServiceJson[]> {
  const whole = dependenciesFirst(all, names, () => true)
  const optional = whole.flatMap(optionalOf)
  // Most projects need no file for this.
  if (!whole.some(({ Spec, StoppedAt }) => StoppedAt && optional.includes(Spec.Name ?? ''))) return whole
  const { name: stack, project } = await givenProject(context, flags)
  if (!project) return whole
  const { active } = serviceNames(project.files, { ...project.settings, services: given })
  const enabled = active.map((name) => scopedName(stack, validKey(stack, name)))
  return dependenciesFirst(all, names, (service, name) => enabled.includes(name) || !optionalOf(service).includes(name))
}

function optionalOf({ Spec }: ServiceJson): readonly string[] {
  return onlyOptional(dependenciesOf(Spec.Labels))
}

function dependenciesFirst(
  all: readonly ServiceJson[],
  names: readonly string[],
  brings: (service: ServiceJson, dependency: string) => boolean,
): readonly ServiceJson[] {
  const needs = neededServices(all)
  const ordered = new Set<ServiceJson>()
  const add = (service: ServiceJson): void => {
    if (ordered.has(service)) return
    for (const needed of needs(service)) if (brings(service, needed.Spec.Name ?? '')) add(needed)
    ordered.add(service)
  }
  for (const service of all) if (names.includes(service.Spec.Name ?? '')) add(service)
  return [...ordered]
}
