// The `container_name`s that a stack's services have now, according to the store.

import type { Release, Service } from '../../api/objects.ts'
import { nameByHistory } from '../../api/projects/current-name.ts'
import type { Names } from '../../api/projects/stored-names.ts'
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
  return nameByHistory(history, service, (release) => revisionsIn(view, release).get(service.spec.Name ?? ''))
}
