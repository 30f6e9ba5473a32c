// Says whether a service could be changing data that outlives its tasks. A start of such a service must not be cut short on a guess,
// because the old version would then meet half-migrated data.

import { writesToMount } from '../../api/object-facts.ts'
import type { Service } from '../../api/objects.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { dependenciesOf } from '../../api/stacks/depends-on.ts'
import type { StoreView } from '../store/types.ts'
import { podOf } from './pods.ts'
import { serviceRole } from './service-role.ts'

/**
 * Whether the service or one that it depends on writes to a volume or folder, or it shares a network with a database server or an external
 * service. A dependency counts because not every database is recognized.
 */
export function mayReachData(view: StoreView, service: Service): boolean {
  const isStore = ({ spec }: Service): boolean => externalHost(spec) !== undefined || !!serviceRole(view, spec)
  const writes = ({ spec }: Service): boolean => writesToMount({ spec: spec.TaskTemplate ?? {} })
  const dependencies = dependenciesOf(service.spec.Labels).flatMap((one) => view.byName('service', one.service) ?? [])
  return [service, ...dependencies].some(writes) || neighboursOf(view, service).some(isStore)
}

/** The services that share a network or a network namespace with this one, itself included. */
export function neighboursOf(view: StoreView, service: Service): readonly Service[] {
  const pod = podOf(view, service)
  const networks = pod.flatMap(({ spec }) => spec.TaskTemplate?.Networks ?? [])
  const attached = new Set(networks.flatMap(({ Target = '' }) => view.servicesUsingNetwork(Target)))
  return [...new Set([...pod, ...[...attached].flatMap((one) => podOf(view, one))])]
}
