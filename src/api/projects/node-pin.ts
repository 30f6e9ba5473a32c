// What `up` ties to a node by its host name. A spec keeps the name of that day, because a changed spec would run jobs again, and stored
// releases cannot change. So the nodes remember which pins mean them (manager/dispatcher/renamed-node.ts).

import { createHash } from 'node:crypto'
import { hostsOfPorts } from '../networks/publish-on.ts'
import type { Node } from '../objects.ts'
import { formerNodeName } from '../services/service-labels.ts'
import type { Labels, ServiceSpec, TaskSpec } from '../spec.ts'
import { PROJECT_NODE_ID_LABEL, PROJECT_NODE_LABEL } from '../stacks/project-files.ts'
import { STACK_LABEL } from '../stacks/stack-plan.ts'

export interface NodePin {
  readonly stack: string
  /** the node's host name when the pin was made */
  readonly name: string
  /** The node's id at that time, if that is needed to tell the pin from one for another node of that name. Otherwise empty. */
  readonly nodeId: string
}

/**
 * - `own`: the pin means this node, whatever its name is now.
 * - `borrowed`: the same, but the node has only taken the name while the pin's node still had it, which may get another.
 * - `foreign`: the pin means another node, although it has this node's name or id.
 */
export type PinMark = NonNullable<Node['pinMarks']>[string]

export interface MarkedNode {
  readonly id: string
  readonly description: { readonly Hostname?: string }
  /** by `pinKey` */
  readonly pinMarks?: Node['pinMarks']
}

/** A digest, because every user sees the nodes, also one who must not know the stack. */
export function pinKey({ stack, name, nodeId }: NodePin): string {
  return createHash('sha256').update([stack, name, nodeId].join('/')).digest('hex').slice(0, 16)
}

export function isPinnedTo(pin: NodePin, { id, description, pinMarks }: MarkedNode): boolean {
  const mark = pinMarks?.[pinKey(pin)]
  return mark ? mark !== 'foreign' : id === pin.nodeId || isSameHostname(description.Hostname, pin.name)
}

/** Ignores case, as constraints do. */
export function isSameHostname(hostname: string | undefined, other: string): boolean {
  return hostname?.toLowerCase() === other.toLowerCase()
}

export function pinConstraint({ name }: NodePin): string {
  return `node.hostname==${name}`
}

/** The pin of `up --node`. A one-off command has its stack only among the labels of its container. */
export function projectPin(labels: Labels | undefined, task: TaskSpec | undefined): NodePin | undefined {
  const name = labels?.[PROJECT_NODE_LABEL]
  if (!name) return undefined
  const stack = labels[STACK_LABEL] ?? task?.ContainerSpec?.Labels?.[STACK_LABEL] ?? ''
  return { stack, name, nodeId: labels[PROJECT_NODE_ID_LABEL] ?? '' }
}

/** The pin to the node where Compose ran the service. */
export function formerNodePin(labels: Labels | undefined): NodePin | undefined {
  const name = formerNodeName(labels)
  return name === undefined ? undefined : { stack: labels?.[STACK_LABEL] ?? '', name, nodeId: '' }
}

/** The pin to a node that a label names for the service's ports. */
export function publishPin(labels: Labels | undefined, name: string): NodePin {
  return { stack: labels?.[STACK_LABEL] ?? '', name, nodeId: '' }
}

export function pinsOf({ Labels, TaskTemplate }: ServiceSpec): readonly NodePin[] {
  const ofPorts = hostsOfPorts(Labels).map((name) => publishPin(Labels, name))
  return [projectPin(Labels, TaskTemplate), formerNodePin(Labels), ...ofPorts].filter((pin) => pin !== undefined)
}

/** The constraints alone do not tell, because another node may have taken the name. */
export function sameProjectNode(labels: Labels | undefined, other: Labels): boolean {
  return labels?.[PROJECT_NODE_ID_LABEL] === other[PROJECT_NODE_ID_LABEL]
}
