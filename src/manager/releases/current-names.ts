// The `container_name`s that a stack's services have now. A name belongs to a definition: a service that has not taken the newest release's
// definition, or was rolled back from it, has the name of the release whose definition it runs.

import type { Release, Service } from '../../api/objects.ts'
import { type Names, nameIn } from '../../api/projects/stored-names.ts'
import { changeSince, differenceOf } from '../../api/revisions/difference.ts'
import type { StoreView } from '../store/types.ts'
import { revisionsIn } from './history.ts'

export function currentNames(view: StoreView, stack: string): Names {
  const history = view.releasesOf(stack)
  return history.at(-1)?.containerNames?.map((one) => {
    const service = view.byName('service', one.service)
    return service ? { ...one, name: currentName(view, history, service) ?? one.name } : one
  })
}

/** @param history the releases of the service's stack, oldest first */
export function currentName(view: StoreView, history: readonly Release[], service: Service): string | undefined {
  const { Name = '' } = service.spec
  const newest = history.at(-1)
  const name = nameIn(newest?.containerNames, Name)
  if (!newest || name === undefined) return undefined
  // An update keeps the name, even if it happens to return to an earlier definition.
  if (changeSince(newest, service) === 'other' && !service.updateStatus?.State?.startsWith('rollback')) return name
  const own = history.findLast((release) => {
    const revision = revisionsIn(view, release).get(Name)
    return revision !== undefined && differenceOf(service, revision) !== 'other'
  })
  return nameIn(own?.containerNames, Name) ?? name
}
