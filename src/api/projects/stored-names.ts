// A project's `container_name`s are stored in its releases, beside the specs. In a spec, a name would count as a change of the service: it
// would run `pre_start` steps again, and shift what a rollback returns to. Pure.

import { compareText } from '../../lib/text/compare-text.ts'
import type { Release } from '../objects.ts'
import type { ReleasedService } from '../releases/json.ts'
import type { ContainerName } from '../releases/records.ts'
import type { Renaming } from '../stacks/stack-plan.ts'
import { isRunService } from './run-service.ts'

export type Names = readonly ContainerName[] | undefined

export function nameIn(names: Names, service: string | undefined): string | undefined {
  return names?.find((one) => one.service === service)?.name
}

/** A service that the deployment says nothing about keeps its name, unless another one takes it. */
export function deployedNames(
  names: Names,
  services: readonly Pick<ReleasedService, 'Spec' | 'ContainerName'>[],
): Names {
  const given = services.flatMap(({ Spec, ContainerName: name }) =>
    name === undefined || isRunService(Spec) ? [] : { service: Spec.Name ?? '', name },
  )
  return withNames(names, given)
}

/** Gives these services their `earlier` names. A service keeps its own where that is unknown, as in a release that an earlier version has stored. */
export function restoredNames(names: Names, earlier: Names, services: Iterable<string>): Names {
  const restored = new Set(services)
  return withNames(
    names,
    (earlier ?? []).filter(({ service }) => restored.has(service)),
  )
}

/** A first name is no change: the service has had it, and only the cluster did not know. */
export function renamings(before: Names = [], after: Names = []): readonly Renaming[] {
  const known = new Map(before.map(({ service, name }) => [service, name]))
  return after
    .map(({ service, name }) => ({ Service: service, From: known.get(service) ?? name, To: name }))
    .filter(({ From, To }) => From !== To)
}

/** The release with other names, for a deployment that changes nothing else. */
export function renamed(release: Release, containerNames: Names): Release {
  const { state, meta, stepsVersion = meta.version } = release
  return { ...release, ...(containerNames && { containerNames }), ...(state === 'live' && { stepsVersion }) }
}

function withNames(names: Names, given: readonly ContainerName[]): Names {
  if (given.length === 0) return names
  const [services, taken] = [new Set(given.map(({ service }) => service)), new Set(given.map(({ name }) => name))]
  const others = (names ?? [])
    .filter(({ service }) => !services.has(service))
    .map((one) => (taken.has(one.name) ? { ...one, name: '' } : one))
  return [...others, ...given].toSorted((a, b) => compareText(a.service, b.service))
}
