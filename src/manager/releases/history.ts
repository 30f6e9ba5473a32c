// Reads the history of a stack, and compares its services with it.

import { standInOf } from '../../api/hooks/step-job.ts'
import type { Release, Revision, Service } from '../../api/objects.ts'
import { isRunService } from '../../api/projects/run-service.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import { differenceOf } from '../../api/revisions/difference.ts'
import { rollbackSpec } from '../../api/revisions/rollback-spec.ts'
import { isSameSpec } from '../../api/specs/spec-equality.ts'
import { isScoped } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'

const REVISIONS = new WeakMap<readonly string[], ReadonlyMap<string, Revision>>()

/** The stack's services by name, except those that no release contains: the jobs that stand in for a replica, and the HTTP proxy. */
export function releasedServices(view: StoreView, stack: string): ReadonlyMap<string, Service> {
  const services = view.servicesOfStack(stack).filter((service) => !standInOf(service) && service.httpRole !== 'proxy')
  return new Map(services.map((service) => [service.spec.Name ?? '', service]))
}

/**
 * The services that make up the stack's version. The service of a `compose run` is not among them. A release has a step for it only if a
 * deployment prunes it, or if an earlier version has stored the release.
 */
export function lastingServices(view: StoreView, stack: string): ReadonlyMap<string, Service> {
  return withoutRuns(releasedServices(view, stack))
}

/** The revisions that a rollback to the release restores. */
export function lastingRevisions(view: StoreView, release: Release): ReadonlyMap<string, Revision> {
  return withoutRuns(revisionsIn(view, release))
}

/** The revisions as a rollback writes them now. A service that is gone counts with its last spec. */
export function rollbackRevisions(
  view: StoreView,
  stack: string,
  revisions: ReadonlyMap<string, Revision>,
): ReadonlyMap<string, Revision> {
  const services = lastingServices(view, stack)
  const lastOf = (name: string): Revision | undefined =>
    view
      .releasesOf(stack)
      .flatMap((release) => revisionsIn(view, release).get(name) ?? [])
      .at(-1)
  return new Map(
    [...revisions].map(([name, revision]) => {
      const spec = rollbackSpec(revision.spec, (services.get(name) ?? lastOf(name) ?? revision).spec)
      return [name, spec === revision.spec ? revision : { ...revision, spec }]
    }),
  )
}

function withoutRuns<T extends Service | Revision>(all: ReadonlyMap<string, T>): ReadonlyMap<string, T> {
  return new Map([...all].filter(([, { spec }]) => !isRunService(spec)))
}

/**
 * The history without the releases that have only created or removed the service of a `compose run`. They are live even if the stack runs
 * a failed version.
 */
export function withoutRunReleases(view: StoreView, history: readonly Release[]): readonly Release[] {
  return history.filter((release, at) => !isRunRelease(view, release, history[at - 1]))
}

function isRunRelease(view: StoreView, release: Release, before: Release | undefined): boolean {
  const [own, earlier] = [revisionsIn(view, release), before && revisionsIn(view, before)]
  const changed = release.steps.filter(({ action }) => action !== 'keep')
  const isOfRun = ({ service }: ReleaseStep): boolean =>
    isRunService((own.get(service) ?? earlier?.get(service))?.spec ?? {})
  if (changed.length === 0 || !changed.every(isOfRun)) return false
  // If the release before it is gone or was overtaken, this one is the only record of the other services.
  if (!earlier || before?.state === 'overtaken') return withoutRuns(own).size === 0
  return [...withoutRuns(own)].every(([name, { spec }]) => isSameSpec(spec, earlier.get(name)?.spec ?? {}))
}

/** The release's revisions, by service name. */
export function revisionsIn(
  view: StoreView,
  { revisionIds }: Pick<Release, 'revisionIds'>,
): ReadonlyMap<string, Revision> {
  // Do not cache for a view that is limited to one caller's rights, or a caller could get revisions that only another caller may see.
  const cache = isScoped(view) ? undefined : REVISIONS
  const known = cache?.get(revisionIds)
  if (known) return known
  const found = revisionIds.flatMap((id) => view.get('revision', id) ?? [])
  const revisions = new Map(found.map((revision) => [revision.spec.Name ?? '', revision]))
  cache?.set(revisionIds, revisions)
  return revisions
}

/** Whether the updater has automatically rolled back the service's last update. Unlike a user's rollback, that leaves no `previousSpec`. */
export function hasRolledBackItself({ updateStatus, previousSpec }: Service): boolean {
  return previousSpec === undefined && updateStatus?.State?.startsWith('rollback') === true
}

export function lastGood(history: readonly Release[]): Release | undefined {
  return history.findLast(({ state }) => state === 'live')
}

/** Whether a rollback to the release would change no service. */
export function isInPlace(view: StoreView, release: Release): boolean {
  const services = lastingServices(view, release.stack)
  const revisions = rollbackRevisions(view, release.stack, lastingRevisions(view, release))
  return (
    services.size === revisions.size &&
    [...revisions].every(([name, revision]) => {
      const service = services.get(name)
      return service !== undefined && differenceOf(service, revision) === 'none'
    })
  )
}

/** Whether the step is to create its service and has not done so. Otherwise a missing service was removed by somebody else. */
export function hasYetToCreate({ action, state, hasCreated }: ReleaseStep): boolean {
  return action === 'create' && (state === 'waiting' || (state === 'failed' && !hasCreated))
}
