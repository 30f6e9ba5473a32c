// Says where a project's published ports behave in a way that the owner of a host may not expect.

import { addressesOfOpenPort } from '../../../api/networks/publish-addresses.ts'
import type { NodeJson, ServiceJson } from '../../../api/responses/docker-json.ts'
import { someOf } from '../../../lib/text/some-of.ts'

const NAMED_MAX = 5

export function portWarnings(services: readonly ServiceJson[], nodes: readonly NodeJson[]): readonly string[] {
  const guarded = nodes.flatMap(({ Description }) => (Description?.Firewall === 'ufw' && Description.Hostname) || [])
  const open = services.flatMap(({ Spec, Endpoint }) =>
    (Endpoint?.Ports ?? [])
      .filter((port) => port.PublishedPort && addressesOfOpenPort(Spec, port).length === 0)
      .map(({ PublishedPort, Protocol = 'tcp' }) => `${PublishedPort}/${Protocol}`),
  )
  const bypass = `Published ports bypass ufw, as in Docker, so everybody reaches ${someOf(open, NAMED_MAX)} on ${someOf(guarded, NAMED_MAX)}. To close one, publish it on 127.0.0.1, or run there: ufw route deny to any port PORT`
  const taken = services.flatMap(({ Spec, Problem }) =>
    Problem?.Code === 'PORT_IN_USE'
      ? `${Spec.Name}: ${Problem.Message}. The cluster takes that port as soon as it is free, even during a restart of the program that uses it: publish another port, or remove that program`
      : [],
  )
  return [...(guarded.length > 0 && open.length > 0 ? [bypass] : []), ...taken]
}
