// The details of `network inspect`: the nodes of the network and, with --verbose, its services with their virtual
// addresses and tasks, for the whole cluster.

import { hasIngressMode, heldVirtualIps, holdsAddresses, isAttachment } from '../../../api/object-facts.ts'
import { type Network, type Service, type Task, taskName } from '../../../api/objects.ts'
import { compareTaskStates, type PortConfig } from '../../../api/spec.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import type { StoreView } from '../../store/types.ts'

interface TaskInfo {
  readonly Name: string
  readonly EndpointID: string
  readonly EndpointIP: string
  readonly Info: Readonly<Record<string, string>>
}

export interface ServiceInfo {
  readonly VIP: string
  readonly Ports: readonly string[]
  readonly LocalLBIndex: number
  readonly Tasks: readonly TaskInfo[]
}

export interface NetworkDetails {
  readonly Peers?: readonly { readonly Name: string; readonly IP: string }[]
  readonly Services?: Readonly<Record<string, ServiceInfo>>
}

/** Empty lists of peers and services are left out, as in Docker. */
export function networkDetails(view: StoreView, network: Network, verbose: boolean): NetworkDetails {
  const tasks = view.tasksUsingNetwork(network.id).filter(isJoined)
  const peers = [...new Set(tasks.map((task) => task.nodeId))].sort().flatMap((nodeId) => {
    const address = tunnelAddress(view, nodeId)
    return address === '' ? [] : [{ Name: nodeId.slice(0, 12), IP: address }]
  })
  const services = verbose ? servicesOf(view, network, tasks) : {}
  return {
    ...(peers.length === 0 ? {} : { Peers: peers }),
    ...(Object.keys(services).length === 0 ? {} : { Services: services }),
  }
}

function isJoined(task: Task): boolean {
  return holdsAddresses(task) && compareTaskStates(task.status.state, 'starting') >= 0
}

function tunnelAddress(view: StoreView, nodeId: string): string {
  const node = view.get('node', nodeId)
  return node === undefined ? '' : node.dataPathAddress || node.status.address
}

function servicesOf(view: StoreView, network: Network, tasks: readonly Task[]): Record<string, ServiceInfo> {
  const byService = groupBy(tasks, (task) => task.serviceId)
  const services = view.servicesUsingNetwork(network.id)
  const entries = services.map((service): readonly [string, ServiceInfo] => [
    service.spec.Name ?? '',
    serviceInfo(network, service, byService.get(service.id) ?? [], view),
  ])
  const plain = tasks.filter(isAttachment)
  // Docker lists plain containers under an empty service name.
  if (plain.length > 0) entries.push(['', serviceInfo(network, undefined, plain, view)])
  return Object.fromEntries(entries.sort(([a], [b]) => compareText(a, b)))
}

function serviceInfo(
  network: Network,
  service: Service | undefined,
  tasks: readonly Task[],
  view: StoreView,
): ServiceInfo {
  const vip = (service ? heldVirtualIps(service) : []).find(({ networkId }) => networkId === network.id)
  return {
    // Engines before 29 show `<nil>` if there is no address, but docker 29 cannot parse that.
    VIP: addressOnly(vip?.address),
    Ports: (service?.endpoint?.ports ?? []).filter(hasIngressMode).map(portText),
    LocalLBIndex: 0,
    Tasks: tasks
      .toSorted((a, b) => a.slot - b.slot || compareText(a.id, b.id))
      .map((task) => ({
        Name: task.spec.NetworkAttachmentSpec?.ContainerID ?? taskName(task),
        EndpointID: '',
        EndpointIP: addressOnly(task.attachments.find(({ networkId }) => networkId === network.id)?.addresses[0]),
        Info: { 'Host IP': tunnelAddress(view, task.nodeId) },
      })),
  }
}

export function portText({ TargetPort = 0, PublishedPort = 0 }: PortConfig): string {
  return `Target: ${TargetPort}, Publish: ${PublishedPort}`
}

function addressOnly(cidr = ''): string {
  return cidr.split('/')[0] ?? ''
}
