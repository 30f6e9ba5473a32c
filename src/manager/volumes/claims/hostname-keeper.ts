// Stores each replica's host name in its claims, which outlast the task history and the service. The controller's keys are service ids.

import type { Service } from '../../../api/objects.ts'
import { asksForKeptHostname } from '../../../api/projects/may-keep-hostname.ts'
import type { VolumeSlot } from '../../../api/volumes/record.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import type { Controller, Decision, ReconcileContext } from '../../loop/controller.ts'
import type { StoreEvent, StoreView } from '../../store/types.ts'
import { keepsHostnames, replicaHostname } from '../../tasks/kept-hostname.ts'
import { updated } from './binding.ts'

export class HostnameKeeper implements Controller {
  readonly name = 'hostname keeper';

  *start(view: StoreView): Iterable<string | undefined> {
    for (const service of view.list('service')) yield keysOf(service)[0]
  }

  affected({ new: next }: StoreEvent, view: StoreView): Iterable<string> {
    if (next?.kind === 'service') return keysOf(next)
    if (next?.kind === 'task') return keysOf(view.get('service', next.serviceId))
    if (next?.kind === 'volume') return next.slots.flatMap(({ service }) => keysOf(view.byName('service', service)))
    return []
  }

  /** A service that keeps no names for now leaves them in its claims, because a rollback may need them. */
  reconcile(view: StoreView, serviceId: string, { nowMs }: ReconcileContext): Decision {
    const service = view.get('service', serviceId)
    if (!service || !keepsHostnames(view, service)) return { transactions: [] }
    const named = (claim: VolumeSlot): VolumeSlot => {
      if (claim.service !== service.spec.Name) return claim
      const name = replicaHostname(view, service, claim.slot)
      return claim.hostname?.name === name ? claim : { ...claim, hostname: { name, at: formatTime(nowMs) } }
    }
    const changes = view.volumesOfService(service.spec.Name ?? '').flatMap((volume) => {
      const slots = volume.slots.map(named)
      return slots.some((claim, at) => claim !== volume.slots[at]) ? updated(volume, { slots }) : []
    })
    return { transactions: changes.map((change) => [change]) }
  }
}

function keysOf(service: Service | undefined): readonly string[] {
  return service && asksForKeptHostname(service.spec.Labels) ? [service.id] : []
}
