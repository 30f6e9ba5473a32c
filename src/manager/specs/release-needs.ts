// Lists the networks, secrets, configs and images that the stored releases refer to. Clean-ups keep them, so that a rollback finds them.

import type { Release, Revision } from '../../api/objects.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { routedObjects } from '../http/route-objects.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { imagesOfSpec } from '../tasks/images-of-spec.ts'

/** @param releases by default, the releases of all stacks */
export function specsOfReleases(view: StoreView, releases?: readonly Release[]): readonly ServiceSpec[] {
  const whole = wholeView(view)
  const ids = new Set((releases ?? whole.list('release')).flatMap(({ revisionIds }) => revisionIds))
  return [...ids].flatMap((id) => whole.get('revision', id)?.spec ?? [])
}

/** The ids of the networks, secrets and configs that the specs and their routes use. */
export function objectsOf(view: StoreView, specs: readonly ServiceSpec[]): ReadonlySet<string> {
  return new Set([...specs.flatMap(referencesOf), ...routedObjects(wholeView(view), specs)])
}

/** The images of all releases, with those of their hooks. */
export function imagesOfReleases(view: StoreView): readonly string[] {
  return [...new Set(specsOfReleases(view).flatMap(imagesOfSpec))].sort()
}

/**
 * Names a running release that has yet to give the object to a service: "release 12 of stack shop, which is running".
 * @param id the id of a network, secret or config
 */
export function releaseAwaiting(view: StoreView, id: string): string | undefined {
  const whole = wholeView(view)
  const release = whole
    .list('release')
    .find((one) => one.state === 'running' && awaited(whole, one).some(({ spec }) => referencesOf(spec).includes(id)))
  if (!release) return undefined
  return `${view.get('release', release.id) ? `release ${release.number} of stack ${release.stack}` : 'a release of another stack'}, which is running`
}

function awaited(view: StoreView, { steps, revisionIds }: Release): readonly Revision[] {
  const waiting = new Set(steps.filter(({ state }) => state === 'waiting').map(({ service }) => service))
  return revisionIds.flatMap((id) => view.get('revision', id) ?? []).filter(({ spec }) => waiting.has(spec.Name ?? ''))
}

function referencesOf({ TaskTemplate }: ServiceSpec): readonly string[] {
  const { Secrets = [], Configs = [] } = TaskTemplate?.ContainerSpec ?? {}
  return [
    ...(TaskTemplate?.Networks ?? []).flatMap(({ Target }) => Target ?? []),
    ...Secrets.flatMap(({ SecretID }) => SecretID ?? []),
    ...Configs.flatMap(({ ConfigID }) => ConfigID ?? []),
  ]
}
