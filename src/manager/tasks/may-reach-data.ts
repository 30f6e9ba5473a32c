// Says whether a service could be changing data that outlives its tasks. A start of such a service must not be cut short on a guess,
// because the old version would then meet half-migrated data.

import { writesToMount } from '../../api/object-facts.ts'
import type { Service } from '../../api/objects.ts'
import { externalHost } from '../../api/services/external-host.ts'
import type { StoreView } from '../store/types.ts'
import { podOf } from './pods.ts'
import { serviceRole } from './service-role.ts'

/** Whether the service writes to a volume or folder, or shares a network with a database server or an external service. */
export function mayReachData(view: StoreView, service: Service): boolean {
  const isStore = ({ spec }: Service): boolean => externalHost(spec) !== undefined || !!serviceRole(view, spec)
  return writesToMount({ spec: service.spec.TaskTemplate ?? {} }) || neighboursOf(view, service).some(isStore)
}

/** The services that share a network or a network namespace with this one, itself included. */
export function neighboursOf(view: StoreView, service: Service): readonly Service[] {
  const pod = podOf(view, service)
  const networks = pod.flatMap(({ spec }) => spec.TaskTemplate?.Networks ?? [])
  const attached = new Set(networks.flatMap(({ Target = '' }) => view.servicesUsingNetwork(Target)))
  return [...new Set([...pod, ...[...attached].flatMap((one) => podOf(view, one))])]
}
