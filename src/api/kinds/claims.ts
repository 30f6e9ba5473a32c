// A claim is something that no two objects may share, such as a name, a port or an address. Claims are computed from the object alone, so
// the store's index of claims always matches its objects.

import { heldVirtualIps, holdsAddresses, ingressPorts, occupiesNode, portKey } from '../object-facts.ts'
import type { Network, Node, Release, Service, Task, Volume } from '../objects.ts'
import type { PortConfig } from '../spec.ts'

export type ClaimCode =
  | 'EXISTS'
  | 'NAME_CONFLICT'
  | 'PORT_CONFLICT'
  | 'ADDRESS_CONFLICT'
  | 'VNI_CONFLICT'
  | 'NODE_NUMBER_CONFLICT'

/** One claim, with the error for a second object that requests it. */
export interface Claim {
  readonly key: string
  readonly code: ClaimCode
  /** how the error message names the claimed thing, such as "network name 'web'" */
  readonly what: string
}

/** The kinds in which no two objects have the same name. */
export type NamedKind = 'service' | 'network' | 'secret' | 'config' | 'user' | 'stack' | 'channel'

/** Names ignore case, as in Swarm. Names of stacks and users are case-sensitive, because they appear in labels and certificates. */
export function nameKey(kind: NamedKind, name: string): string {
  return `${kind}/${kind === 'stack' || kind === 'user' ? name : name.toLowerCase()}`
}

/** Unlike other names, volume names are unique only per node, and are case-sensitive. */
export function volumeKey(nodeId: string, name: string): string {
  return `volume/${nodeId}/${name}`
}

/** Returns the task's host-mode ports with a fixed number. Only one task on a node can use such a port. */
function hostPorts(task: Task): readonly PortConfig[] {
  return (task.endpoint?.ports ?? []).filter((port) => port.PublishMode === 'host' && (port.PublishedPort ?? 0) > 0)
}

export function nameClaim(kind: NamedKind, name: string | undefined): readonly Claim[] {
  return name ? [{ key: nameKey(kind, name), code: 'NAME_CONFLICT', what: `${kind} name '${name}'` }] : []
}

function addressOnly(cidr: string): string {
  const slash = cidr.indexOf('/')
  return slash < 0 ? cidr : cidr.slice(0, slash)
}

function addressClaim(networkId: string, cidr: string): Claim {
  const address = addressOnly(cidr)
  // `join` makes a flat string. V8 keeps a template literal as a tree of its parts, which takes three times the memory.
  return { key: ['address', networkId, address].join('/'), code: 'ADDRESS_CONFLICT', what: `address ${address}` }
}

export function serviceClaims(service: Service): readonly Claim[] {
  return [
    ...nameClaim('service', service.spec.Name),
    ...ingressPorts(service).map(
      ({ protocol, port }): Claim => ({
        key: `port/${portKey(protocol, port)}`,
        code: 'PORT_CONFLICT',
        what: `port '${port}'`,
      }),
    ),
    ...heldVirtualIps(service).map((ip) => addressClaim(ip.networkId, ip.address)),
  ]
}

export function taskClaims(task: Task): readonly Claim[] {
  const addresses: Claim[] = []
  for (const attachment of holdsAddresses(task) ? task.attachments : [])
    for (const address of attachment.addresses) addresses.push(addressClaim(attachment.networkId, address))
  return occupiesNode(task) && !task.sharesRoom ? [...addresses, ...hostPortClaims(task)] : addresses
}

/**
 * The claims on the task's host-mode ports. A task with `sharesRoom` does not hold them, because its predecessor may still have the same
 * ports. The store checks the ports of such a task when it is assigned (manager/store/reservations.ts).
 */
export function hostPortClaims(task: Task): readonly Claim[] {
  return hostPorts(task).map(
    (port): Claim => ({
      key: `host-port/${task.nodeId}/${portKey(port.Protocol ?? 'tcp', port.PublishedPort ?? 0)}`,
      code: 'PORT_CONFLICT',
      what: `host-mode port ${port.PublishedPort} on node ${task.nodeId}`,
    }),
  )
}

/** For two versions of a task that differ only in their status: whether they have the same claims and reservations. */
export function holdsTheSame(a: Task, b: Task): boolean {
  return holdsAddresses(a) === holdsAddresses(b) && occupiesNode(a) === occupiesNode(b)
}

/** the claim that allows only one ingress network */
export const INGRESS_NETWORK_KEY = 'ingress-network'

export function vniKey(vni: number): string {
  return `vni/${vni}`
}

export function networkClaims(network: Network): readonly Claim[] {
  const vni = network.allocated?.vni
  return [
    ...nameClaim('network', network.spec.Name),
    ...(vni ? [{ key: vniKey(vni), code: 'VNI_CONFLICT', what: `VXLAN network id ${vni}` } as const] : []),
    ...(network.spec.Ingress
      ? [{ key: INGRESS_NETWORK_KEY, code: 'NAME_CONFLICT', what: 'the ingress network' } as const]
      : []),
  ]
}

export function nodeClaims(node: Node): readonly Claim[] {
  return node.number > 0
    ? [{ key: `node-number/${node.number}`, code: 'NODE_NUMBER_CONFLICT', what: `node number ${node.number}` }]
    : []
}

export function clusterClaims(): readonly Claim[] {
  return [{ key: 'cluster', code: 'EXISTS', what: 'the cluster' }]
}

export function volumeClaims({ nodeId, spec }: Volume): readonly Claim[] {
  return [{ key: volumeKey(nodeId, spec.Name), code: 'NAME_CONFLICT', what: `volume name '${spec.Name}'` }]
}

/** Claims the release number, so that only one of two concurrently created releases is stored. */
export function releaseClaims({ stack, number }: Release): readonly Claim[] {
  return [{ key: `release/${number}/${stack}`, code: 'NAME_CONFLICT', what: `release ${number} of stack '${stack}'` }]
}
