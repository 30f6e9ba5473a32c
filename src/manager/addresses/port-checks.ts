// Refuses published ports that another service has, or that need an ingress network which does not exist.

import type { ServiceSpec } from '../../api/spec.ts'
import { invalidArgument, managerRefusal } from '../../api/validation/refusal.ts'
import type { StoreView } from '../store/types.ts'
import { portInUseText, portKeyOf } from './ports.ts'

/** @throws {CodedError} FAILED_PRECONDITION if the spec publishes ports and there is no ingress network */
export function checkIngress(view: StoreView, spec: ServiceSpec): void {
  const publishes = (spec.EndpointSpec?.Ports ?? []).some((port) => port.PublishMode !== 'host')
  if (!publishes || view.ingressNetwork() !== undefined) return
  throw managerRefusal('FAILED_PRECONDITION', 'service needs ingress network, but no ingress network is present')
}

/**
 * @param serviceId the service that is being updated; its own ports are no conflict
 * @throws {CodedError} INVALID_ARGUMENT (`port '80' is already in use by service …`)
 */
export function checkPorts(view: StoreView, spec: ServiceSpec, serviceId?: string): void {
  const wanted = (spec.EndpointSpec?.Ports ?? []).filter((port) => port.PublishedPort)
  if (wanted.length === 0) return
  const ingress = new Set(wanted.filter((port) => port.PublishMode !== 'host').map(portKeyOf))
  for (const port of wanted) {
    const owner = view.servicePublishing(port.Protocol ?? 'tcp', port.PublishedPort ?? 0)
    if (owner !== undefined && owner.id !== serviceId)
      throw invalidArgument(portInUseText(port, owner, 'an ingress port'))
  }
  const rivals = wanted.flatMap((port) => view.servicesWithPort(port.Protocol ?? 'tcp', port.PublishedPort ?? 0))
  for (const service of new Set(rivals)) {
    if (service.id === serviceId) continue
    for (const port of service.spec.EndpointSpec?.Ports ?? []) {
      if (port.PublishMode === 'host' && port.PublishedPort && ingress.has(portKeyOf(port))) {
        throw invalidArgument(portInUseText(port, service, 'a host-published port'))
      }
    }
  }
}
