// Whether a service stands for a host outside the cluster. The label alone does not say so, because older versions stored it on any service.

import { externalHost } from './service-labels.ts'
import type { ServiceSpec } from './spec.ts'

/** The host that the spec stands for; undefined for a service that runs in the cluster. */
export function outsideHost({ Labels, Mode, EndpointSpec }: ServiceSpec = {}): string | undefined {
  return Mode?.Replicated?.Replicas === 0 && !EndpointSpec?.Ports?.length ? externalHost(Labels) : undefined
}

/** Begins a message about such a service; undefined for a service that runs in the cluster. */
export function standsForText(spec: ServiceSpec = {}): string | undefined {
  const host = outsideHost(spec)
  return host && `${spec.Name} stands for ${host} outside the cluster`
}
