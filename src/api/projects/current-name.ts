// The `container_name` that a service has now. A name belongs to a definition: a service that has not taken the newest release's
// definition, or was rolled back from it, has the name of the release whose definition it runs. Pure.

import type { Release, Revision, Service } from '../objects.ts'
import { changeSince, differenceOf } from '../revisions/difference.ts'
import { nameIn } from './stored-names.ts'

/**
 * @param history the releases of the service's stack, oldest first
 * @param revisionIn finds the service's definition in a release
 */
export function nameByHistory(
  history: readonly Release[],
  service: Service,
  revisionIn: (release: Release) => Revision | undefined,
): string | undefined {
  const { Name } = service.spec
  const newest = history.at(-1)
  const name = nameIn(newest?.containerNames, Name)
  if (!newest || name === undefined) return undefined
  // An update keeps the name, even if it happens to return to an earlier definition.
  if (changeSince(newest, service) === 'other' && !service.updateStatus?.State?.startsWith('rollback')) return name
  const own = history.findLast((release) => {
    const revision = revisionIn(release)
    return revision !== undefined && differenceOf(service, revision) !== 'other'
  })
  return nameIn(own?.containerNames, Name) ?? name
}
