// A published port is opened on the nodes, so each needs an exception, and none may be shared with another stack.

import { addressesOfPort } from '../../../api/publish-addresses.ts'
import type { PortConfig, ServiceSpec } from '../../../api/spec.ts'
import { DYNAMIC_FIRST, DYNAMIC_LAST } from '../../addresses/ports.ts'
import { allowsPorts } from '../exceptions.ts'
import { stackIn } from './stack-names.ts'
import type { Scope, Violation } from './violation.ts'

export function portViolations({ EndpointSpec, Labels }: ServiceSpec, scope: Scope): readonly Violation[] {
  // With the mode and addresses in `detail`, changing them is a new violation. So a deployer cannot widen a port that an admin has
  // published only on 127.0.0.1.
  return (EndpointSpec?.Ports ?? []).flatMap((port) =>
    numberViolations(port, scope).map((violation) => ({
      ...violation,
      detail: [port.PublishMode ?? 'ingress', addressesOfPort(Labels, port)],
    })),
  )
}

function numberViolations(port: PortConfig, { view, stack, exceptions }: Scope): readonly Violation[] {
  const { Protocol = 'tcp', PublishedPort, TargetPort } = port
  const [first, last] = PublishedPort ? [PublishedPort, PublishedPort] : [DYNAMIC_FIRST, DYNAMIC_LAST]
  const numbers = `${PublishedPort || `${first}-${last}`}${Protocol === 'tcp' ? '' : `/${Protocol}`}`
  const does = PublishedPort ? `publishes the port ${numbers}` : `publishes its port ${TargetPort} on any free port`
  if (PublishedPort && view.servicesWithPort(Protocol, PublishedPort).some(({ spec }) => stackIn(spec) !== stack))
    return [{ rule: 'port', does: `${does}, which is in use outside its stack` }]
  if (allowsPorts(exceptions, { protocol: Protocol, first, last })) return []
  return [{ rule: 'port', does, flag: `--port ${numbers}` }]
}
