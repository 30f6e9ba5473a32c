// Placement constraints `key==value` and `key!=value`. A node has to meet all constraints of a task.

import { BlockList, isIP, isIPv6 } from 'node:net'
import type { Node } from '../../api/objects.ts'
import { type Constraint, parseConstraint } from '../../api/validation/constraint.ts'
import { isArchitecture } from './architecture.ts'

const NODE_LABELS = 'node.labels.'
const ENGINE_LABELS = 'engine.labels.'

export function nodeMeets(node: Node, constraints: readonly Constraint[]): boolean {
  return constraints.every((constraint) => meets(node, constraint))
}

/** Returns the first constraint that the node does not meet, with the node's actual value; undefined if the node meets all constraints. */
export function unmetConstraint(node: Node, constraints: readonly Constraint[]): string | undefined {
  const unmet = constraints.find((constraint) => !meets(node, constraint))
  if (!unmet) return undefined
  const { key, operator, value } = unmet
  const lower = key.toLowerCase()
  const actual = lower === 'node.ip' ? node.status.address : propertyOf(node, lower, key)
  const has = actual === undefined ? 'no such property' : actual === '' ? 'the node has none' : `the node has ${actual}`
  return `${key}${operator}${value}: ${has}`
}

export function nodeMeetsExpressions(node: Node, expressions: readonly string[] | null | undefined): boolean {
  return nodeMeets(node, constraintsOf(expressions))
}

/**
 * Parses constraints, and leaves out invalid ones instead of throwing an error. This is for stored specs,
 * which the API has already checked.
 */
export function constraintsOf(expressions: readonly string[] | null | undefined): readonly Constraint[] {
  return (expressions ?? [])
    .map(parseConstraint)
    .flatMap((parsed) => (parsed.kind === 'constraint' ? [parsed.constraint] : []))
}

function meets(node: Node, constraint: Constraint): boolean {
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
