// Placement constraints `key==value` and `key!=value`. A node has to meet all constraints of a task.

import { BlockList, isIP, isIPv6 } from 'node:net'
import type { Node, Task } from '../../api/objects.ts'
import { isPinnedTo, type NodePin, pinConstraint, projectPin } from '../../api/projects/node-pin.ts'
import type { Labels, ServiceSpec, TaskSpec } from '../../api/spec.ts'
import { type Constraint, parseConstraint } from '../../api/validation/constraint.ts'
import { isArchitecture } from './architecture.ts'

export interface StoredConstraint extends Constraint {
  /** as it stands in the spec */
  readonly text: string
  /** Set if `up --node` has added the constraint. It then follows its node through changes of host names. */
  readonly pin?: NodePin
}

type PlacedTask = Pick<Task, 'spec' | 'serviceLabels'>

const NODE_LABELS = 'node.labels.'
const ENGINE_LABELS = 'engine.labels.'

export function nodeMeets(node: Node, constraints: readonly StoredConstraint[]): boolean {
  return constraints.every((constraint) => meets(node, constraint))
}

/** Returns the first constraint that the node does not meet, with the node's actual value; undefined if the node meets all constraints. */
export function unmetConstraint(node: Node, constraints: readonly StoredConstraint[]): string | undefined {
  const unmet = constraints.find((constraint) => !meets(node, constraint))
  if (!unmet) return undefined
  const { key, operator, value, pin } = unmet
  if (pin) return `${unmet.text}: \`up --node\` has chosen another node; to move the project, give it the id ${node.id}`
  const lower = key.toLowerCase()
  const actual = lower === 'node.ip' ? node.status.address : propertyOf(node, lower, key)
  const has = actual === undefined ? 'no such property' : actual === '' ? 'the node has none' : `the node has ${actual}`
  return `${key}${operator}${value}: ${has}`
}

export function nodeSuitsService(node: Node, spec: ServiceSpec | undefined): boolean {
  return nodeMeets(node, serviceConstraints(spec))
}

export function nodeSuitsTask(node: Node, task: PlacedTask): boolean {
  return nodeMeets(node, taskConstraints(task))
}

/** Whether a node that has met the constraint may fail it later. */
export function dependsOnNodeState({ key }: StoredConstraint): boolean {
  return /^(node\.role$|node\.ip$|(node|engine)\.labels\.)/i.test(key)
}

export function serviceConstraints(spec: ServiceSpec | undefined): readonly StoredConstraint[] {
  return constraintsOf(spec?.TaskTemplate, spec?.Labels)
}

export function taskConstraints({ spec, serviceLabels }: PlacedTask): readonly StoredConstraint[] {
  return constraintsOf(spec, serviceLabels)
}

/** Leaves out invalid constraints instead of throwing an error. This is for stored specs, which the API has already checked. */
function constraintsOf(task: TaskSpec | undefined, labels: Labels | undefined): readonly StoredConstraint[] {
  const texts = task?.Placement?.Constraints ?? []
  const pin = projectPin(labels, task)
  // The user may have written the same constraint, and that one keeps Swarm's meaning.
  const pinAt = pin ? texts.lastIndexOf(pinConstraint(pin)) : -1
  return texts.flatMap((text, at) => {
    const parsed = parseConstraint(text)
    return parsed.kind === 'constraint' ? { ...parsed.constraint, text, ...(pin && at === pinAt && { pin }) } : []
  })
}

function meets(node: Node, constraint: StoredConstraint): boolean {
  if (constraint.pin) return isPinnedTo(constraint.pin, node)
  const key = constraint.key.toLowerCase()
  if (key === 'node.ip') return meetsAddress(node.status.address, constraint)
  const actual = propertyOf(node, key, constraint.key)
  if (actual === undefined) return false
  const equal =
    actual.toLowerCase() === constraint.value.toLowerCase() ||
    (key === 'node.platform.arch' && isArchitecture(actual, constraint.value))
  return equal === (constraint.operator === '==')
}

/**
 * Returns the node's value for a constraint's key; undefined if there is no such key. `key` is in lower case.
 * `exactKey` is the same key as the user wrote it, because the names of labels are case-sensitive.
 */
function propertyOf(node: Node, key: string, exactKey: string): string | undefined {
  const { description } = node
  switch (key) {
    case 'node.id':
      return node.id
    case 'node.hostname':
      return description.Hostname ?? ''
    case 'node.role':
      return node.role
    case 'node.platform.os':
      return description.Platform?.OS ?? ''
    case 'node.platform.arch':
      return description.Platform?.Architecture ?? ''
    default:
      return labelOf(node, exactKey)
  }
}

/**
 * Returns the node's value of `node.labels.x` or `engine.labels.x`: empty if the node does not have the label, undefined for other keys.
 */
export function labelOf(node: Node, descriptor: string): string | undefined {
  const lower = descriptor.toLowerCase()
  if (lower.startsWith(NODE_LABELS) && descriptor.length > NODE_LABELS.length) {
    return node.spec.Labels?.[descriptor.slice(NODE_LABELS.length)] ?? ''
  }
  if (lower.startsWith(ENGINE_LABELS) && descriptor.length > ENGINE_LABELS.length) {
    return node.description.Engine?.Labels?.[descriptor.slice(ENGINE_LABELS.length)] ?? ''
  }
  return undefined
}

function meetsAddress(address: string, { operator, value }: Constraint): boolean {
  const wanted = new BlockList()
  const [network, prefix, more] = value.split('/')
  if (!network || isIP(network) === 0 || more !== undefined) return false
  const family = isIPv6(network) ? 'ipv6' : 'ipv4'
  if (prefix === undefined) wanted.addAddress(network, family)
  else {
    const bits = /^\d+$/.test(prefix) ? Number(prefix) : Number.NaN
    if (!(bits >= 0 && bits <= (family === 'ipv6' ? 128 : 32))) return false
    wanted.addSubnet(network, bits, family)
  }
  const within = isIP(address) !== 0 && wanted.check(address, isIPv6(address) ? 'ipv6' : 'ipv4')
  return within === (operator === '==')
}
