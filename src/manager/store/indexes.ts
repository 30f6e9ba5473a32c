// Derives an object's index keys, with which the store finds the object quickly. Groups are for lists, such as all
// tasks of a node. Claims are for what no two objects may share, such as a name or an address. All functions are pure,
// so an index always matches its objects.

import type { Cluster, Network, Node, Service, StoreObject, Task, Volume } from '../../api/objects.ts'
import { isTerminal, isToRun, type PortConfig, TASK_STATES } from '../../api/spec.ts'
import { ENCRYPTED_OPTION } from '../../api/validation/payload.ts'
import { KEPT_LABEL } from '../../api/volumes/labels.ts'
import { type Cidr, overlaps, parseCidr } from '../../lib/cidr.ts'
import type { RefusalCode } from './types.ts'

/** Something that only one object can have, such as a name, with the error for a second object that wants the same. */
export interface Claim {
  readonly key: string
  readonly code: RefusalCode
  /** for the message: "network name 'web'" */
  readonly what: string
}

/** Names are unique within their kind, regardless of case, as in Swarm. */
export function nameKey(kind: string, name: string): string {
  return `${kind}/${name.toLowerCase()}`
}

/** Unlike other names, those of volumes are unique only on their node, and case matters. */
export function volumeKey(nodeId: string, name: string): string {
  return `volume/${nodeId}/${name}`
}

export function portKey(protocol: string, port: number): string {
  return `${protocol}/${port}`
}

function isIngress(port: PortConfig): boolean {
  return (port.PublishMode ?? 'ingress') === 'ingress' && (port.PublishedPort ?? 0) > 0
}

/**
 * Returns the ports that the service publishes in ingress mode. Their numbers were chosen by the user or allocated
 * automatically.
 */
export function ingressPorts(service: Service): readonly { readonly protocol: string; readonly port: number }[] {
  const ports = [...(service.spec.EndpointSpec?.Ports ?? []), ...(service.endpoint?.ports ?? [])].filter(isIngress)
  const byKey = new Map(
    ports.map((port) => {
      const held = { protocol: port.Protocol ?? 'tcp', port: port.PublishedPort ?? 0 }
      return [portKey(held.protocol, held.port), held] as const
    }),
  )
  return [...byKey.values()]
}

/** Whether the task uses resources of its node, which is the case from its assignment until its end. */
export function occupiesNode(task: Task): boolean {
  return task.nodeId !== '' && TASK_STATES[task.status.state] >= TASK_STATES.assigned && !isTerminal(task.status.state)
}

/**
 * Whether the task keeps its addresses. Another task may get them only when no packet can reach this task any more: when its worker has
 * reported its end, or when its node was removed or given up (ORPHANED). So managers must never set another final state on a task whose
 * container may still be connected to a network.
 */
export function holdsAddresses(task: Task): boolean {
  return !isTerminal(task.status.state)
}

/** Whether the task represents the network attachment of a container without a service (`docker run --network`). */
export function isAttachment(task: Task): boolean {
  return task.spec.NetworkAttachmentSpec !== undefined
}

/** Whether the task has a node but still waits for an address that depends on the node. */
export function awaitsAddresses(task: Task): boolean {
  return (
    task.nodeId !== '' &&
    task.status.state === 'assigned' &&
    isToRun(task.desiredState) &&
    task.attachments.some(({ addresses, isNodeLocal }) => addresses.length === 0 && !isNodeLocal)
  )
}

/** Whether the network's traffic is encrypted between nodes. */
export function isEncrypted(network: Network | undefined): boolean {
  return network?.spec.DriverConfiguration?.Options?.[ENCRYPTED_OPTION] !== undefined
}

export function subnetsOf(network: Network): readonly Cidr[] {
  return (network.allocated?.subnets ?? []).flatMap(({ subnet }) => parseCidr(subnet) ?? [])
}

export function overlappingNetwork(networks: readonly Network[], subnets: readonly Cidr[]): Network | undefined {
  return networks.find((network) => subnetsOf(network).some((one) => subnets.some((other) => overlaps(one, other))))
}

/** Returns the task's host-mode ports with a fixed number. Only one task on a node can use such a port. */
function hostPorts(task: Task): readonly PortConfig[] {
  return (task.endpoint?.ports ?? []).filter((port) => port.PublishMode === 'host' && (port.PublishedPort ?? 0) > 0)
}

function nameClaim(kind: string, name: string | undefined): readonly Claim[] {
  return name ? [{ key: nameKey(kind, name), code: 'NAME_CONFLICT', what: `${kind} name '${name}'` }] : []
}

function addressOnly(cidr: string): string {
  const slash = cidr.indexOf('/')
  return slash < 0 ? cidr : cidr.slice(0, slash)
}

function addressClaim(networkId: string, cidr: string): Claim {
  const address = addressOnly(cidr)
  return { key: `address/${networkId}/${address}`, code: 'ADDRESS_CONFLICT', what: `address ${address}` }
}

function serviceClaims(service: Service): readonly Claim[] {
  return [
    ...nameClaim('service', service.spec.Name),
    ...ingressPorts(service).map(
      ({ protocol, port }): Claim => ({
        key: `port/${portKey(protocol, port)}`,
        code: 'PORT_CONFLICT',
        what: `port '${port}'`,
      }),
    ),
    ...(service.endpoint?.virtualIps ?? []).map((ip) => addressClaim(ip.networkId, ip.address)),
  ]
}

function taskClaims(task: Task): readonly Claim[] {
  const held = holdsAddresses(task) ? task.attachments : []
  const addresses = held.flatMap((attachment) =>
    attachment.addresses.map((address) => addressClaim(attachment.networkId, address)),
  )
  if (!occupiesNode(task)) return addresses
  const ports = hostPorts(task).map(
    (port): Claim => ({
      key: `host-port/${task.nodeId}/${portKey(port.Protocol ?? 'tcp', port.PublishedPort ?? 0)}`,
      code: 'PORT_CONFLICT',
      what: `host-mode port ${port.PublishedPort} on node ${task.nodeId}`,
    }),
  )
  return [...addresses, ...ports]
}

/** the claim that allows only one ingress network */
export const INGRESS_NETWORK_KEY = 'ingress-network'

function networkClaims(network: Network): readonly Claim[] {
  const vni = network.allocated?.vni
  return [
    ...nameClaim('network', network.spec.Name),
    ...(vni ? [{ key: `vni/${vni}`, code: 'VNI_CONFLICT', what: `VXLAN network id ${vni}` } as const] : []),
    ...(network.spec.Ingress
      ? [{ key: INGRESS_NETWORK_KEY, code: 'NAME_CONFLICT', what: 'the ingress network' } as const]
      : []),
  ]
}

function nodeClaims(node: Node): readonly Claim[] {
  return node.number > 0
    ? [{ key: `node-number/${node.number}`, code: 'NODE_NUMBER_CONFLICT', what: `node number ${node.number}` }]
    : []
}

function clusterClaims(_cluster: Cluster): readonly Claim[] {
  return [{ key: 'cluster', code: 'EXISTS', what: 'the cluster' }]
}

export function claims(object: StoreObject): readonly Claim[] {
  switch (object.kind) {
    case 'service':
      return serviceClaims(object)
    case 'task':
      return taskClaims(object)
    case 'network':
      return networkClaims(object)
    case 'node':
      return nodeClaims(object)
    case 'cluster':
      return clusterClaims(object)
    case 'volume':
      return [
        {
          key: volumeKey(object.nodeId, object.spec.Name),
          code: 'NAME_CONFLICT',
          what: `volume name '${object.spec.Name}'`,
        },
      ]
    case 'certificate':
      return []
    case 'secret':
    case 'config':
      return nameClaim(object.kind, object.spec.Name)
  }
}

/** the index groups of a service, one for each secret, config, network and mount that it uses, and for its role in HTTP */
export function serviceGroups(service: Service): readonly string[] {
  const container = service.spec.TaskTemplate?.ContainerSpec
  const networks = [...(service.spec.TaskTemplate?.Networks ?? []), ...(service.spec.Networks ?? [])]
  const keys = [
    ...(container?.Secrets ?? []).map((reference) => `secret/${reference.SecretID ?? ''}`),
    ...(container?.Configs ?? []).map((reference) => `config/${reference.ConfigID ?? ''}`),
    ...networks.map((network) => `network/${network.Target ?? ''}`),
    ...(service.endpoint?.virtualIps ?? []).map((ip) => `network/${ip.networkId}`),
    ...(container?.Mounts ?? []).flatMap(({ Source }) => (Source ? [`mount/${Source}`] : [])),
    ...(service.httpRole ? [`http/${service.httpRole}`] : []),
  ]
  return [...new Set(keys)]
}

/** the index groups of a task: its service, slot, node and networks */
export function taskGroups(task: Task): readonly string[] {
  return [
    ...(task.serviceId ? [`service/${task.serviceId}`, `slot/${task.serviceId}/${task.slot}`] : []),
    ...(task.nodeId ? [`node/${task.nodeId}`] : []),
    ...task.attachments.map((attachment) => `network/${attachment.networkId}`),
  ]
}

/** the index groups of a volume: its name, the name that it is kept from, its node, the nodes of its copies, its services and slots */
export function volumeGroups({ spec, nodeId, copies, slots }: Volume): readonly string[] {
  return [
    `name/${spec.Name}`,
    ...(spec.Labels[KEPT_LABEL] === undefined ? [] : [`kept/${spec.Labels[KEPT_LABEL]}`]),
    `node/${nodeId}`,
    ...copies.map((copy) => `copy/${copy.nodeId}`),
    ...slots.flatMap(({ service, slot }) => [`service/${service}`, `slot/${service}/${slot}`]),
  ]
}
