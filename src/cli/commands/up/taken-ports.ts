// Finds the ports that Compose's containers had on the nodes, and says in the plan where they are open. Pure.

import { LEVELS } from '../../../api/feature-levels.ts'
import { labelOfPort } from '../../../api/networks/publish-addresses.ts'
import {
  closedPortsText,
  isIn,
  limitedPorts,
  nodesOfPin,
  openingWords,
  portsText,
} from '../../../api/projects/limited-ports.ts'
import type { NodePin } from '../../../api/projects/node-pin.ts'
import type { ComposePorts, MovedIn } from '../../../api/rbac/moved-in.ts'
import type { InfoJson, NodeJson, ServiceJson } from '../../../api/responses/docker-json.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import type { PortConfig, ServiceSpec } from '../../../api/spec.ts'
import { COMPOSE_PROJECT_LABEL, STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { PROGRAM } from '../../line/program.ts'
import { isOldNode } from './byte-name-nodes.ts'
import type { ComposeContainer } from './installation.ts'
import { downLast, hostnames } from './one-node.ts'

export interface PortFacts {
  readonly current: readonly ServiceSpec[]
  readonly nodes: readonly NodeJson[]
  readonly info: InfoJson
  readonly movedIn: MovedIn
  readonly installation: {
    readonly containers: readonly Pick<ComposeContainer, 'service' | 'node' | 'bindings'>[]
    readonly isComplete: boolean
  }
}

const NAMED_NODES = 3

/**
 * What the stack's record must have; the stored list itself if Compose's containers show nothing. It includes the services that this `up`
 * leaves out, because a deployer, who sees no containers, may start them. A port that the cluster publishes already stays as it is.
 */
export function takenPorts({ current, nodes, info, movedIn, installation }: PortFacts): readonly ComposePorts[] {
  const { Ports: stored = [] } = movedIn
  const published = current.flatMap(({ EndpointSpec }) => EndpointSpec?.Ports ?? [])
  const isPublished = (range: ComposePorts): boolean =>
    range.Service === '' && published.some((port) => isIn(range, port.Protocol ?? 'tcp', port.PublishedPort ?? 0))
  const found = installation.containers
    .filter(({ service, node }) => service !== '' && node !== '' && !current.some(({ Name }) => Name === service))
    .flatMap((container) => {
      // Listings name a node by its host name. If two nodes have it, `up` is most likely run where Compose ran.
      const named = downLast(nodes).filter(({ ID, Description }) =>
        [ID, Description?.Hostname].includes(container.node),
      )
      const node = named.find(({ ID }) => ID === info.Swarm?.NodeID) ?? named[0]
      return node ? rangesOf(container, node.ID) : []
    })
    .filter((range) => !isPublished(range))
  if (found.length === 0) return stored
  const ranges = joined(found)
  // A node that has not answered may still have its containers.
  const isReplaced = (old: ComposePorts): boolean =>
    ranges.some(
      (range) =>
        range.Service === old.Service &&
        [old.First, old.Last].every((number) => isIn(range, old.Protocol, number)) &&
        (installation.isComplete || range.NodeID === old.NodeID),
    )
  return [...stored.filter((old) => !isReplaced(old)), ...ranges]
}

/** The nodes on which `docker compose down` has removed the containers. Compose's volumes show them, but only to a project's first `up`. */
export function formerNodes(
  stack: string,
  volumes: readonly VolumeJson[],
  { current, movedIn, installation }: PortFacts,
): readonly string[] {
  const own = volumes.filter(({ Labels }) => [Labels[COMPOSE_PROJECT_LABEL], Labels[STACK_LABEL]].includes(stack))
  const hasRun = current.length > 0 || Boolean(movedIn.Ports?.length) || own.some(({ UsedAt }) => UsedAt !== '')
  if (hasRun || installation.containers.some(({ node, service }) => node !== '' && service !== '')) return []
  return [...new Set(own.flatMap(({ Labels, Node }) => (Labels[COMPOSE_PROJECT_LABEL] === stack ? Node : [])))]
}

/** The containers that Compose had on these nodes, as far as their ports go. A host-mode port is left out, because nothing would draw its task there. */
export function removedContainers(
  declared: readonly ServiceSpec[],
  nodes: readonly string[],
): PortFacts['installation']['containers'] {
  return declared.flatMap(({ Name: service = '', EndpointSpec }) =>
    (EndpointSpec?.Ports ?? [])
      .filter(({ PublishMode }) => PublishMode !== 'host')
      .flatMap(({ TargetPort, Protocol = 'tcp', PublishedPort = 0 }) => {
        const bindings = { [`${TargetPort}/${Protocol}`]: [{ HostPort: `${PublishedPort}` }] }
        return nodes.map((node) => ({ service, node, bindings }))
      }),
  )
}

function rangesOf(
  { service, node: Hostname, bindings }: PortFacts['installation']['containers'][number],
  NodeID: string,
): readonly ComposePorts[] {
  return Object.entries(bindings).flatMap(([key, hosts]) => {
    const [target = '', Protocol = 'tcp'] = key.split('/')
    return (hosts ?? []).map(({ HostPort = '' }) => {
      const isChosen = HostPort === '' || HostPort === '0'
      const [First = 0, Last = First] = (isChosen ? target : HostPort).split('-').map(Number)
      return { Protocol, First, Last, Service: isChosen ? service : '', Hostname, NodeID }
    })
  })
}

/** Compose gives the engine each port of a range alone. */
function joined(ranges: readonly ComposePorts[]): readonly ComposePorts[] {
  const alike = groupBy(ranges, ({ Protocol, Service, NodeID }) => [Protocol, Service, NodeID].join())
  return [...alike.values()].flatMap((same) => {
    const all: ComposePorts[] = []
    for (const range of same.toSorted((a, b) => a.First - b.First)) {
      const last = all.at(-1)
      if (!last || range.First > last.Last + 1) all.push(range)
      else all[all.length - 1] = { ...last, Last: Math.max(last.Last, range.Last) }
    }
    return all
  })
}

/** The nodes on which each port of the service's endpoint is open; no entry for a port that is open on every node. */
export function openNodes(
  { Spec, Endpoint }: Pick<ServiceJson, 'Spec' | 'Endpoint'>,
  taken: readonly ComposePorts[],
  nodes: readonly NodeJson[],
): ReadonlyMap<PortConfig, readonly NodeJson[]> {
  return new Map(
    limitedPorts(Spec, Endpoint?.Ports ?? [], taken).flatMap(({ ports, pins }) => {
      const own = pins.flatMap((pin) => pinned(pin, nodes))
      return ports.map((port) => [port, [...own, ...leakingNodes([port], own, nodes)]] as const)
    }),
  )
}

/**
 * A warning for the ports whose nodes are all removed or absent.
 * @param absence what keeps a node from answering, such as "is down"; undefined if nothing does
 */
export function closedPortWarnings(
  { Spec, Endpoint }: Pick<ServiceJson, 'Spec' | 'Endpoint'>,
  taken: readonly ComposePorts[],
  nodes: readonly NodeJson[],
  absence: (node: NodeJson) => string | undefined,
): readonly string[] {
  return limitedPorts(Spec, Endpoint?.Ports ?? [], taken).flatMap(({ ports, pins }) => {
    const own = pins.flatMap((pin) => pinned(pin, nodes))
    if (!own.every(absence)) return []
    const host = hostnames(own)[0] ?? pins[0]!.name
    const state = (own[0] && absence(own[0])) ?? 'is not in the cluster'
    return printable(closedPortsText(Spec, ports, host, state))
  })
}

/** The host name of the node on which a task must run for its host-mode ports to be open. */
export function hostPortNode(
  spec: ServiceSpec,
  taken: readonly ComposePorts[],
  nodes: readonly NodeJson[],
): string | undefined {
  const onHost = (spec.EndpointSpec?.Ports ?? []).filter(({ PublishMode }) => PublishMode === 'host')
  const pins = limitedPorts(spec, onHost, taken).flatMap(({ pins }) => pins)
  return hostnames(pins.flatMap((pin) => pinned(pin, nodes)))[0]
}

/** Of a machine that has joined again, only the new node. */
function pinned(pin: NodePin, nodes: readonly NodeJson[]): readonly NodeJson[] {
  const marked = downLast(nodes).map((json) => {
    const { ID: id, Description: description = {}, PinMarks: pinMarks, Status } = json
    return { json, id, description, pinMarks, status: { address: Status?.Addr ?? '' } }
  })
  const [first] = nodesOfPin(pin, marked)
  return first ? [first.json] : []
}

/** A node of 0.9.0 cannot tell whether a port is meant for it. So if one of them must open an ingress port, they all do. */
function leakingNodes(
  ports: readonly PortConfig[],
  own: readonly NodeJson[],
  nodes: readonly NodeJson[],
): readonly NodeJson[] {
  const leaks = own.some(isOldNode) && ports.some(({ PublishMode }) => PublishMode !== 'host')
  return leaks ? nodes.filter((node) => isOldNode(node) && !own.includes(node)) : []
}

/**
 * The plan's lines about the ports that are not open on every node, or would not be at a higher feature level.
 * @param current these services' ports are left out
 */
export function takenPortsText(
  wanted: readonly ServiceSpec[],
  taken: readonly ComposePorts[],
  { current, nodes, level }: Pick<PortFacts, 'current' | 'nodes'> & { readonly level: number },
): string {
  const lines = wanted.flatMap((spec) => {
    const { Name = '', Labels, EndpointSpec } = spec
    const known = new Set(current.find((one) => one.Name === Name)?.EndpointSpec?.Ports?.map(labelOfPort))
    const added = (EndpointSpec?.Ports ?? []).filter((port) => !known.has(labelOfPort(port)))
    return limitedPorts(spec, added, taken).map(({ ports, pins }) => {
      const own = pins.flatMap((pin) => pinned(pin, nodes))
      const names = pins.map((pin) => hostnames(pinned(pin, nodes))[0] ?? `${pin.name} (not in the cluster)`)
      const hosts = printable(someOf(names, NAMED_NODES))
      if (level < LEVELS.limitedPorts)
        return `Compose had the ${portsText(ports)} of ${Name} on ${hosts}, but below feature level ${LEVELS.limitedPorts} every node opens a published port. Upgrade the managers first, or close it with each node's firewall`
      const old = printable(someOf(hostnames(leakingNodes(ports, own, nodes)), NAMED_NODES))
      const where = old
        ? `on ${hosts}, and also on ${old} while they run swarmd 0.9.0`
        : `only on ${hosts}${Labels?.[SERVICE.publishOn.label] ? '' : ', as under Compose'}`
      return `${Name} opens its ${portsText(ports)} ${where}. To open ${ports.length === 1 ? 'it' : 'them'} on every node, run \`${shellText([PROGRAM, ...openingWords(spec, ports)])}\``
    })
  })
  return lines.length > 0 ? `${lines.join('\n')}\n\n` : ''
}
