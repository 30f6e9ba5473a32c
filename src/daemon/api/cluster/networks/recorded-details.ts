// Builds the details of `network inspect` on a worker. A worker has no store, so the details come from its data plane's records.

import type { OverlayEndpoint, OverlayService } from '../../../../api/networks/data-plane.ts'
import { groupBy } from '../../../../lib/collections/group-by.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import {
  type NetworkDetails,
  portText,
  type ServiceInfo,
} from '../../../../manager/control/networks/network-details.ts'
import type { DesiredState } from '../../../../overlay/records/desired-state.ts'

export function recordedDetails(records: DesiredState, networkId: string, verbose: boolean): NetworkDetails {
  const endpoints = [...records.endpoints.values()].filter((endpoint) => endpoint.networkId === networkId)
  if (endpoints.length === 0) return {}
  const numbers = new Set(endpoints.map(({ nodeNumber }) => nodeNumber))
  const peers = [...records.peers.values()].filter(({ number }) => numbers.has(number))
  const Peers = peers
    .sort((a, b) => compareText(a.nodeId, b.nodeId))
    .map(({ nodeId, address }) => ({ Name: nodeId.slice(0, 12), IP: address }))
  if (!verbose) return { Peers }
  const hosts = new Map(peers.map(({ number, address }) => [number, address]))
  const byService = groupBy(endpoints, ({ serviceId }) => serviceId)
  const services = [...byService].map(([serviceId, own]): readonly [string, ServiceInfo] => {
    const service = records.services.get(`${serviceId}/${networkId}`)
    return [own[0]?.serviceName ?? '', serviceInfo(service, own, hosts)]
  })
  return { Peers, Services: Object.fromEntries(services.sort(([a], [b]) => compareText(a, b))) }
}

/** Describes one service on the network. `hosts` has the address of each node, by the node's number. */
function serviceInfo(
  service: OverlayService | undefined,
  endpoints: readonly OverlayEndpoint[],
  hosts: ReadonlyMap<number, string>,
): ServiceInfo {
  const ports = [...(service?.ports ?? []), ...(service?.portsAt ?? []), ...(service?.sharedPorts ?? [])]
  return {
    VIP: service?.virtualIps[0] ?? '',
    Ports: ports.map(({ target, published }) => portText({ TargetPort: target, PublishedPort: published })),
    LocalLBIndex: 0,
    Tasks: endpoints
      .filter(({ serving, serviceId }) => serving || serviceId === '')
      .sort((a, b) => a.slot - b.slot || compareText(a.taskId, b.taskId))
      .map(({ name, addresses, nodeNumber }) => ({
        Name: name,
        EndpointID: '',
        EndpointIP: addresses[0] ?? '',
        Info: { 'Host IP': hosts.get(nodeNumber) ?? '' },
      })),
  }
}
