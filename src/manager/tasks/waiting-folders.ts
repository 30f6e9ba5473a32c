// Lists the folders for which replicas wait from level 18 on, so that `cluster upgrade` can name them beforehand.

import type { Service, Volume } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { neededFolders } from './folder-ties.ts'

export interface WaitingFolder {
  readonly service: Service
  readonly record: Volume
}

/** Each folder once for each service. Those that a label ties are left out, because nothing changes for them. */
export function waitingFolders(view: StoreView): readonly WaitingFolder[] {
  return view.list('service').flatMap((service) => {
    const { Name = '' } = service.spec
    const claims = view.volumesOfService(Name).flatMap(({ slots }) => slots.filter((one) => one.service === Name))
    const slots = new Set(claims.map(({ slot }) => slot))
    const records = new Set(
      [...slots].flatMap((slot) => neededFolders(view, service, slot).map(({ record }) => record)),
    )
    return [...records].map((record) => ({ service, record }))
  })
}
