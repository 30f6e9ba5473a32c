// Says where a project's published ports behave in a way that the owner of a host may not expect.

import { addressesOfOpenPort } from '../../../api/networks/publish-addresses.ts'
import type { ComposePorts } from '../../../api/rbac/moved-in.ts'
import type { NodeJson, ServiceJson } from '../../../api/responses/docker-json.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { closedPortWarnings, openNodes } from './taken-ports.ts'

const NAMED_MAX = 5

export function portWarnings(
  services: readonly ServiceJson[],
  nodes: readonly NodeJson[],
  fromCompose: readonly ComposePorts[] = [],
): readonly string[] {
  const withUfw = nodes.filter(({ Description }) => Description?.Firewall === 'ufw')
  const bypassing = services.flatMap((service) => {
    const limited = openNodes(service, fromCompose, nodes)
    return (service.Endpoint?.Ports ?? [])
      .filter((port) => port.PublishedPort && addressesOfOpenPort(service.Spec, port).length === 0)
      .map((port) => ({ port, on: withUfw.filter((node) => limited.get(port)?.includes(node) ?? true) }))
      .filter(({ on }) => on.length > 0)
  })
  const open = bypassing.map(({ port }) => `${port.PublishedPort}/${port.Protocol ?? 'tcp'}`)
  const guarded = [...new Set(bypassing.flatMap(({ on }) => on))].map(({ Description }) => Description?.Hostname ?? '')
  const bypass = `Published ports bypass ufw, as in Docker, so everybody reaches ${someOf(open, NAMED_MAX)} on ${someOf(guarded, NAMED_MAX)}. To close one, publish it on 127.0.0.1, or run there: ufw route deny to any port PORT`
  const taken = services.flatMap(({ Spec, Problem }) =>
    Problem?.Code === 'PORT_IN_USE'
      ? `${Spec.Name}: ${Problem.Message}. The cluster takes that port as soon as it is free, even during a restart of the program that uses it: publish another port, or remove that program`
      : [],
  )
  const closed = services.flatMap((service) =>
    closedPortWarnings(service, fromCompose, nodes, ({ Status }) => (Status?.State === 'down' ? 'is down' : undefined)),
  )
  return [...(open.length > 0 ? [bypass] : []), ...taken, ...closed]
}
