// Says where clients reach a stack: at its HTTP routes and its published ports.

import type { RouteJson } from '../../../api/http/route-json.ts'
import { addressesOfOpenPort } from '../../../api/networks/publish-addresses.ts'
import type { ComposePorts } from '../../../api/rbac/moved-in.ts'
import type { InfoJson, NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import type { PortConfig } from '../../../api/spec.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import type { ApiClient } from '../../docker/client.ts'
import { openNodes } from './taken-ports.ts'

/** Rows of a service's name, an address, and where that address is open. */
export async function addressRows(
  client: ApiClient,
  services: readonly ServiceJson[],
  nodes: readonly NodeJson[],
  routes: readonly RouteJson[],
  info: InfoJson,
  taken: readonly ComposePorts[],
): Promise<readonly (readonly string[])[]> {
  const rows: (readonly string[])[] = []
  for (const service of services.toSorted((a, b) => compareText(a.Spec.Name ?? '', b.Spec.Name ?? ''))) {
    const { ID, Spec, Endpoint } = service
    const isOnHost = Spec.TaskTemplate?.Networks?.some(({ Target }) => Target === 'host')
    const isLocal = isOnHost || Endpoint?.Ports?.some(({ PublishMode }) => PublishMode === 'host')
    const places = isLocal ? await placesOf(client, service, nodes) : []
    const own = [
      ...routes.filter(({ ServiceID }) => ServiceID === ID).map(({ URL }) => [URL, '']),
      ...portRows(service, info.Swarm?.NodeAddr ?? '', places, openNodes(service, taken, nodes)),
      ...(isOnHost ? places.map(({ name, address }) => [address, `only on ${name}, in the host's network`]) : []),
    ]
    rows.push(...own.map((row) => [Spec.Name ?? '', ...row]))
  }
  return rows
}

interface Place {
  readonly id: string
  readonly name: string
  readonly address: string
  readonly ports: readonly PortConfig[]
}

async function placesOf(client: ApiClient, { ID }: ServiceJson, nodes: readonly NodeJson[]): Promise<readonly Place[]> {
  const filters = { service: { [ID]: true }, 'desired-state': { running: true } } as const
  const tasks = await client.json<readonly TaskJson[]>('GET', '/tasks', { filters })
  return tasks.flatMap(({ NodeID, Status }) => {
    const node = nodes.find((one) => one.ID === NodeID)
    const ports = Status.PortStatus?.Ports ?? []
    return node ? { ...placeOf(node), ports } : []
  })
}

function placeOf({ ID, Description, Status }: NodeJson): Place {
  return { id: ID, name: Description?.Hostname ?? '', address: Status?.Addr ?? '', ports: [] }
}

function portRows(
  { Spec, Endpoint }: ServiceJson,
  nodeAddress: string,
  places: readonly Place[],
  limited: ReadonlyMap<PortConfig, readonly NodeJson[]>,
): readonly (readonly string[])[] {
  return (Endpoint?.Ports ?? []).flatMap((port) => {
    const { Protocol = 'tcp', TargetPort } = port
    const at = (address: string, number = port.PublishedPort): string =>
      `${address.includes(':') ? `[${address}]` : address}:${number ?? '*'}${Protocol === 'tcp' ? '' : `/${Protocol}`}`
    const only = addressesOfOpenPort(Spec, port)
    const own = limited.get(port)?.map(placeOf)
    const nowhere = [[at('*'), 'open on no node']]
    if (port.PublishMode === 'host') {
      const bound = ({ ports }: Place): number | undefined =>
        port.PublishedPort ??
        ports.find((one) => one.TargetPort === TargetPort && one.Protocol === Protocol)?.PublishedPort
      if (places.length === 0) return [[at(only[0] ?? '*'), 'on the nodes of its tasks']]
      const open = places.filter((place) => own?.some(({ id }) => id === place.id) ?? true)
      if (open.length === 0) return nowhere
      return open.map((place) => [at(only[0] ?? place.address, bound(place)), `only on ${place.name}`])
    }
    if (own?.length === 0) return nowhere
    if (own)
      return own.flatMap(({ name, address }) =>
        (only.length > 0 ? only : [address]).map((one) => [at(one), `only on ${name}`]),
      )
    return only.length === 0
      ? [[at(nodeAddress), 'and on every other node']]
      : only.map((address) => [at(address), 'only on this address of the nodes'])
  })
}
