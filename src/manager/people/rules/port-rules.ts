// A published port opens a port of the nodes, so each needs an exception, and none may be shared with another stack.

import { addressesOfPort } from '../../../api/publish-addresses.ts'
import type { PortConfig, ServiceSpec } from '../../../api/spec.ts'
import { DYNAMIC_FIRST, DYNAMIC_LAST } from '../../addresses/ports.ts'
import { allowsPorts } from '../exceptions.ts'
import type { Breach, Scope } from './breach.ts'
import { stackIn } from './stack-names.ts'

export function portBreaches({ EndpointSpec, Labels }: ServiceSpec, scope: Scope): readonly Breach[] {
  // A port that an admin has published on 127.0.0.1 is another breach than the same port on all addresses.
  return (EndpointSpec?.Ports ?? []).flatMap((port) =>
    numberBreaches(port, scope).map((breach) => ({
      ...breach,
      detail: [port.PublishMode ?? 'ingress', addressesOfPort(Labels, port)],
    })),
  )
}

function numberBreaches(port: PortConfig, { view, stack, exceptions }: Scope): readonly Breach[] {
  const { Protocol = 'tcp', PublishedPort, TargetPort } = port
  const [first, last] = PublishedPort ? [PublishedPort, PublishedPort] : [DYNAMIC_FIRST, DYNAMIC_LAST]
  const numbers = `${PublishedPort || `${first}-${last}`}${Protocol === 'tcp' ? '' : `/${Protocol}`}`
  const does = PublishedPort ? `publishes the port ${numbers}` : `publishes its port ${TargetPort} on any free port`
  if (PublishedPort && view.servicesWithPort(Protocol, PublishedPort).some(({ spec }) => stackIn(spec) !== stack))
    return [{ rule: 'port', does: `${does}, which is in use outside its stack` }]
  if (allowsPorts(exceptions, { protocol: Protocol, first, last })) return []
  return [{ rule: 'port', does, flag: `--port ${numbers}` }]
}
