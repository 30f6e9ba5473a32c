// Notes which volumes with a name like those of `up` a service has left, or has never had from `up`. After `stack rm`, only its claims
// can tell that to the next deployment (api/projects/left-project-volumes.ts). The controller's keys are service ids.

import { isDisowned } from '../../../api/projects/left-project-volumes.ts'
import type { VolumeSlot } from '../../../api/volumes/record.ts'
import type { Controller, Decision } from '../../loop/controller.ts'
import type { StoreEvent, StoreView } from '../../store/types.ts'
import { updated } from './binding.ts'

export class ProjectClaims implements Controller {
  readonly name = 'project claims';

  *start(view: StoreView): Iterable<string | undefined> {
    for (const { id, spec } of view.list('service'))
      yield view.volumesOfService(spec.Name ?? '').length > 0 ? id : undefined
  }

  affected({ new: next }: StoreEvent, view: StoreView): Iterable<string> {
    if (next?.kind === 'volume') return next.slots.flatMap(({ service }) => view.byName('service', service)?.id ?? [])
    return next?.kind === 'service' && view.volumesOfService(next.spec.Name ?? '').length > 0 ? [next.id] : []
  }

  reconcile(view: StoreView, serviceId: string): Decision {
    const spec = view.get('service', serviceId)?.spec ?? {}
    const changes = view.volumesOfService(spec.Name ?? '').flatMap((volume) => {
      const wanted = isDisowned(spec, volume.spec)
      const isStale = (claim: VolumeSlot): boolean =>
        claim.service === spec.Name && Boolean(claim.isDisowned) !== wanted
      const slots = volume.slots.map((claim) => (isStale(claim) ? { ...claim, isDisowned: wanted } : claim))
      return volume.slots.some(isStale) ? updated(volume, { slots }) : []
    })
    return { transactions: changes.map((change) => [change]) }
  }
}
