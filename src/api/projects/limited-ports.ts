// A published port is open on every node, unless `up` has taken it over from Compose, or a label names its node. The stack's record has
// the ports from Compose, and no spec does, so nobody widens one by leaving something out of a deployment.

import { groupBy } from '../../lib/collections/group-by.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { addressesOfOpenPort, isLoopback, labelOfPort } from '../networks/publish-addresses.ts'
import { EVERY_NODE, labelOfPlaces, placeOfPort, portEntryName } from '../networks/publish-on.ts'
import type { ComposePorts } from '../rbac/moved-in.ts'
import { SERVICE } from '../settings/services.ts'
import type { PortConfig, ServiceSpec } from '../spec.ts'
import { STACK_LABEL } from '../stacks/stack-plan.ts'
import { isPinnedTo, type MarkedNode, type NodePin, pinKey, publishPin } from './node-pin.ts'

export interface PortNode extends MarkedNode {
  readonly status: { readonly address: string }
}

/** Ports of one service that are open on the same nodes. */
export interface LimitedPorts {
  readonly ports: readonly PortConfig[]
  /** never empty */
  readonly pins: readonly NodePin[]
}

const NAMED_PORTS = 5

/**
 * Those of the `ports` that are not open on every node.
 * @param ports from the spec, or from an endpoint, where every port in ingress mode has a number
 * @param taken from the record of the service's stack
 */
export function limitedPorts(
  spec: ServiceSpec,
  ports: readonly PortConfig[],
  taken: readonly ComposePorts[],
): readonly LimitedPorts[] {
  const { Labels = {} } = spec
  if (taken.length === 0 && !Labels[SERVICE.publishOn.label]) return []
  const asWritten = writtenForm(spec)
  const had = (range: ComposePorts, port: PortConfig): boolean => {
    const { Protocol = 'tcp', PublishedPort = 0, TargetPort = 0 } = port
    if (range.Service === '') return isIn(range, Protocol, PublishedPort)
    return range.Service === spec.Name && !asWritten(port).PublishedPort && isIn(range, Protocol, TargetPort)
  }
  const limited = ports.flatMap((port) => {
    const place = placeOfPort(Labels, asWritten(port))
    if (place) return place === EVERY_NODE ? [] : { port, pins: [publishPin(Labels, place)] }
    // Such a port exposes nothing, and the programs that use it may run on any node.
    const addresses = addressesOfOpenPort(spec, port)
    if (addresses.length > 0 && addresses.every(isLoopback)) return []
    const ranges = new Map(taken.filter((range) => had(range, port)).map((range) => [range.NodeID, range]))
    const pins = [...ranges.values()].map((range) => composePin(Labels[STACK_LABEL] ?? '', range))
    return pins.length > 0 ? { port, pins } : []
  })
  const byNodes = groupBy(limited, ({ pins }) => pins.map(({ nodeId, name }) => nodeId || name).join())
  return [...byNodes.values()].map((same) => ({
    ports: same.map(({ port }) => port),
    pins: same[0]!.pins,
  }))
}

/** Takes from an endpoint's port the number that the cluster has chosen. */
function writtenForm({ EndpointSpec }: ServiceSpec): (port: PortConfig) => PortConfig {
  const written = new Set(EndpointSpec?.Ports?.map(labelOfPort))
  return (port) => (written.has(labelOfPort(port)) ? port : { ...port, PublishedPort: 0 })
}

export function isIn({ Protocol, First, Last }: ComposePorts, protocol: string, number: number): boolean {
  return Protocol === protocol && First <= number && number <= Last
}

export function composePin(stack: string, { Hostname, NodeID }: ComposePorts): NodePin {
  return { stack, name: Hostname, nodeId: NodeID }
}

/**
 * The nodes that open the ports of this pin. A machine that joins again has a new id. But any machine may bring the same host name, so
 * the name alone counts only when the node with the pin's id is removed; until then the address must be the same too.
 */
export function nodesOfPin<N extends PortNode>(pin: NodePin, nodes: readonly N[]): readonly N[] {
  const original = nodes.find(({ id }) => id === pin.nodeId)
  const isHeir = (node: N): boolean =>
    isPinnedTo(pin, node) &&
    (original ? node.status.address === original.status.address : node.pinMarks?.[pinKey(pin)] !== 'borrowed')
  return nodes.filter((node) => node === original || isHeir(node))
}

/** `port 5432/tcp`, or `ports 53/tcp, 53/udp`. A port without a published number is named by its target. */
export function portsText(ports: readonly PortConfig[]): string {
  const names = ports.map(portEntryName)
  return `${names.length === 1 ? 'port' : 'ports'} ${someOf(names, NAMED_PORTS)}`
}

/** The words of the command that opens these ports on every node, and leaves the service's others where they are. */
export function openingWords(spec: ServiceSpec, ports: readonly PortConfig[]): readonly string[] {
  const opened = new Set(ports.map(writtenForm(spec)).map(portEntryName))
  const value = labelOfPlaces(spec.EndpointSpec?.Ports ?? [], (port) =>
    opened.has(portEntryName(port)) ? EVERY_NODE : placeOfPort(spec.Labels, port),
  )
  return ['service', 'update', '--label-add', `${SERVICE.publishOn.label}=${value}`, spec.Name ?? '']
}

/** Says that no node opens these ports, and how to change that. @param state continues "n1, which" */
export function closedPortsText(spec: ServiceSpec, ports: readonly PortConfig[], hosts: string, state: string): string {
  const command = shellText(['swarmctl', ...openingWords(spec, ports)])
  return `WARNING: ${spec.Name} keeps its ${portsText(ports)} on ${hosts}, which ${state}, and no other node answers there. Check their firewalls, and then run \`${command}\`; a host name in place of ${EVERY_NODE} chooses one node`
}
