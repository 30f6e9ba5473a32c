// The nodes on which a service's published ports are open, according to the store (api/projects/limited-ports.ts).

import type { Node, Task } from '../../api/objects.ts'
import { type LimitedPorts, limitedPorts, nodesOfPin } from '../../api/projects/limited-ports.ts'
import type { PortConfig, ServiceSpec } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { StoreView } from '../store/types.ts'

type PortView = Pick<StoreView, 'byName' | 'list'>

export function limitedPortsOf(
  view: PortView,
  spec: ServiceSpec,
  ports: readonly PortConfig[],
): readonly LimitedPorts[] {
  if (ports.length === 0) return []
  return limitedPorts(spec, ports, view.byName('stack', spec.Labels?.[STACK_LABEL] ?? '')?.movedIn?.Ports ?? [])
}

/** Has no entry for a port that is open on every node. */
export function portNodes(
  view: PortView,
  spec: ServiceSpec,
  ports: readonly PortConfig[],
): ReadonlyMap<PortConfig, readonly Node[]> {
  return new Map(
    limitedPortsOf(view, spec, ports).flatMap(({ ports, pins }) => {
      const nodes = [...new Set(pins.flatMap((pin) => nodesOfPin(pin, view.list('node'))))]
      return ports.map((port) => [port, nodes] as const)
    }),
  )
}

/** A host-mode port belongs to the container, so a task on another node than the port's runs without it. */
export function withOpenHostPorts(view: PortView, task: Task): Task {
  const { endpoint, serviceName: Name, serviceLabels: Labels, nodeId } = task
  if (!endpoint) return task
  const onHost = endpoint.ports.filter(({ PublishMode }) => PublishMode === 'host')
  const nodes = portNodes(view, { Name, Labels, EndpointSpec: endpoint.spec }, onHost)
  const ports = endpoint.ports.filter((port) => nodes.get(port)?.some(({ id }) => id === nodeId) ?? true)
  return ports.length === endpoint.ports.length ? task : { ...task, endpoint: { ...endpoint, ports } }
}
