// A published port opens a port of the nodes, so each needs an exception, and none may be shared with another stack.

import { allowsPorts } from '../../../api/people/exceptions.ts'
import type { PortConfig } from '../../../api/spec.ts'
import { DYNAMIC_FIRST, DYNAMIC_LAST, portKeyOf } from '../../allocator/ports.ts'
import type { Breach, Scope } from './breach.ts'
import { ANY, type Fields, judgeFields } from './judge-fields.ts'
import { stackIn } from './stack-names.ts'

const PORT: Fields<PortConfig> = { Name: ANY, Protocol: ANY, TargetPort: ANY, PublishedPort: ANY, PublishMode: ANY }

export function portBreaches(ports: readonly PortConfig[], scope: Scope): readonly Breach[] {
  const foreign = scope.view.list('service').filter(({ spec }) => stackIn(spec) !== scope.stack)
  const taken = new Set(
    foreign
      .flatMap(({ spec, endpoint }) => [...(spec.EndpointSpec?.Ports ?? []), ...(endpoint?.ports ?? [])])
      .map(portKeyOf),
  )
  return ports.flatMap((port) => [...judgeFields(PORT, port, scope), ...numberBreaches(port, taken, scope)])
}

function numberBreaches(port: PortConfig, taken: ReadonlySet<string>, { exceptions }: Scope): readonly Breach[] {
  const { Protocol = 'tcp', PublishedPort, TargetPort, PublishMode = 'ingress' } = port
  const [first, last] = PublishedPort ? [PublishedPort, PublishedPort] : [DYNAMIC_FIRST, DYNAMIC_LAST]
  const numbers = `${PublishedPort || `${first}-${last}`}${Protocol === 'tcp' ? '' : `/${Protocol}`}`
  const does = PublishedPort ? `publishes the port ${numbers}` : `publishes its port ${TargetPort} on any free port`
  if (PublishedPort && taken.has(portKeyOf(port)))
    return [{ rule: 'port', does: `${does}, which is in use outside its stack`, detail: PublishMode }]
  if (allowsPorts(exceptions, { protocol: Protocol, first, last })) return []
  return [{ rule: 'port', does, flag: `--port ${numbers}` }]
}
