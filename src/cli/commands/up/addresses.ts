// Says where clients reach a stack: at its HTTP routes and its published ports.

import type { InfoJson, ServiceJson } from '../../../api/docker-json.ts'
import type { RouteJson } from '../../../api/http/route-json.ts'
import { addressesOfOpenPort } from '../../../api/publish-addresses.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { type ApiClient, orUndefined } from '../../docker/client.ts'

/** Rows of a service's name, an address, and where that address is open. */
export async function addressRows(
  client: ApiClient,
  services: readonly ServiceJson[],
): Promise<readonly (readonly string[])[]> {
  const [info, routes = []] = await Promise.all([
    client.json<InfoJson>('GET', '/info'),
    orUndefined(client.json<RouteJson[]>('GET', '/swarmd/routes')),
  ])
  return services
    .toSorted((a, b) => compareText(a.Spec.Name ?? '', b.Spec.Name ?? ''))
    .flatMap((service) =>
      [
        ...routes.filter(({ ServiceID }) => ServiceID === service.ID).map(({ URL }) => [URL, '']),
        ...portRows(service, info.Swarm?.NodeAddr ?? ''),
      ].map((row) => [service.Spec.Name ?? '', ...row]),
    )
}

function portRows({ Spec, Endpoint }: ServiceJson, nodeAddress: string): readonly (readonly string[])[] {
  return (Endpoint?.Ports ?? []).flatMap((port) => {
    const number = `${port.PublishedPort ?? '*'}${(port.Protocol ?? 'tcp') === 'tcp' ? '' : `/${port.Protocol}`}`
    const at = (address: string): string => `${address.includes(':') ? `[${address}]` : address}:${number}`
    const only = addressesOfOpenPort(Spec, port)
    if (port.PublishMode === 'host') return [[at(only[0] ?? '*'), 'on the nodes of its tasks']]
    return only.length === 0
      ? [[at(nodeAddress), 'and on every other node']]
      : only.map((address) => [at(address), 'only on this address of the nodes'])
  })
}
