// Whether a service stands for a host outside the cluster. The label alone does not say so, because older versions stored it on any service.

import { SERVICE } from '../settings/services.ts'
import { settingValue } from '../settings/setting.ts'
import type { ServiceSpec } from '../spec.ts'

/** The host that the spec stands for; undefined for a service that runs in the cluster. */
export function externalHost({ Labels, Mode, EndpointSpec }: ServiceSpec = {}): string | undefined {
  return Mode?.Replicated?.Replicas === 0 && !EndpointSpec?.Ports?.length
    ? settingValue(SERVICE.external, Labels)
    : undefined
}

/** Begins a message about such a service; undefined for a service that runs in the cluster. */
export function standsForText(spec: ServiceSpec = {}): string | undefined {
  const host = externalHost(spec)
  return host && `${spec.Name} stands for ${host} outside the cluster`
}
