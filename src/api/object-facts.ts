// Facts that follow from a stored object alone, such as whether a task occupies its node.

import { type Cidr, parseCidr } from '../lib/ip/cidr.ts'
import { isSystemPath } from './mounts/bind-sources.ts'
import type { Network, Service, Task, VirtualIp } from './objects.ts'
import { isTerminal, isToRun, type PortConfig, type ServiceSpec, TASK_STATES } from './spec.ts'
import { ENCRYPTED_OPTION } from './validation/object-checks.ts'
import type { AssignedTask } from './worker-task.ts'

export function portKey(protocol: string, port: number): string {
  return `${protocol}/${port}`
}

export function hasJobMode({ Mode }: ServiceSpec): boolean {
  return Mode?.ReplicatedJob !== undefined || Mode?.GlobalJob !== undefined
}

export function hasIngressMode(port: PortConfig): boolean {
  return (port.PublishMode ?? 'ingress') === 'ingress'
}

function isIngress(port: PortConfig): boolean {
  return hasIngressMode(port) && (port.PublishedPort ?? 0) > 0
}

/** The published ports of the current spec, in any mode. A port may appear twice. */
export function ownPorts({ spec, endpoint }: Service): readonly PortConfig[] {
  return [...(spec.EndpointSpec?.Ports ?? []), ...(endpoint?.ports ?? [])]
}

/** Includes the ports that only old tasks have. These are not claims: another service may request them (manager/tasks/contests.ts). */
export function heldPorts(service: Service): readonly PortConfig[] {
  return [...ownPorts(service), ...(service.liveSpecs ?? []).flatMap(({ ports }) => ports)]
}

/** The virtual addresses of all specs that have tasks, the oldest first. */
export function heldVirtualIps({ endpoint, liveSpecs }: Service): readonly VirtualIp[] {
  const own = endpoint?.virtualIps ?? []
  if (!liveSpecs) return own
  const all = [...liveSpecs.flatMap(({ virtualIps }) => virtualIps), ...own]
  return [...new Map(all.map((ip) => [`${ip.networkId} ${ip.address}`, ip])).values()]
}

/** The service's current spec, then the earlier ones that still have tasks. */
export function specsInUse({ spec, liveSpecs = [] }: Service): readonly ServiceSpec[] {
  return [spec, ...liveSpecs.map((live) => live.spec)]
}

/** The ports that the service publishes in ingress mode, whether the user or the allocator has chosen their numbers. */
export function ingressPorts(service: Service): readonly { readonly protocol: string; readonly port: number }[] {
  const ports = ownPorts(service).filter(isIngress)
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

/**
 * The status messages of an attachment. Only the message shows that its container has stopped: the state stays `running`, because states
 * never go back and the container may start again.
 */
export const ATTACHMENT_MESSAGES = { runs: 'attached', stopped: 'container has stopped' } as const

export function isStoppedAttachment(task: Task): boolean {
  return isAttachment(task) && task.status.message === ATTACHMENT_MESSAGES.stopped
}

/** Whether the worker stops the task when it loses contact with the leader. */
export function isFenced(task: Task): boolean {
  return task.stopAloneAfterMs !== undefined
}

/** Whether the task can write data to a named volume or a folder of its machine, also on shared storage. */
export function writesToMount({ spec }: Pick<Task, 'spec'>): boolean {
  return (spec.ContainerSpec?.Mounts ?? []).some(
    ({ Type = 'volume', Source, ReadOnly }) =>
      Source && !ReadOnly && (Type === 'volume' || (Type === 'bind' && !isSystemPath(Source))),
  )
}

/** Whether the task was given up because its node fell silent, and may still get its place back. */
export function isUnknown({ unknownSince, desiredState, status }: Task): boolean {
  return unknownSince !== undefined && desiredState === 'shutdown' && !isTerminal(status.state)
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

/** Whether the network's traffic between nodes is encrypted. */
export function isEncrypted(network: Network | undefined): boolean {
  return network?.spec.DriverConfiguration?.Options?.[ENCRYPTED_OPTION] !== undefined
}

export function subnetsOf(network: Network): readonly Cidr[] {
  return (network.allocated?.subnets ?? []).flatMap(({ subnet }) => parseCidr(subnet) ?? [])
}

/** Whether a worker's task is a job, a step, a one-off command, or a service whose completion another one awaits. */
export function isOneShotAssignment(task: AssignedTask): boolean {
  return task.jobIteration !== undefined || task.isAwaitedToComplete === true
}
