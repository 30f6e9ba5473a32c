// Keeps the pins of projects (api/projects/node-pin.ts) with their nodes when host names change. Pure. The result is stored together with
// the new name, so that no controller sees the name without it.

import { isDeepStrictEqual } from 'node:util'
import type { Node } from '../../api/objects.ts'
import { composePin } from '../../api/projects/limited-ports.ts'
import { isPinnedTo, isSameHostname, type NodePin, type PinMark, pinKey, pinsOf } from '../../api/projects/node-pin.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { type StoreView, type Transaction, updateTo } from '../store/types.ts'
import { isDown, isLive } from '../tasks/slots.ts'

export interface RenamedNode {
  readonly node: Node
  /** the changes of other nodes and of the cluster */
  readonly others: Transaction
}

const MAX_FORMER_NAMES = 8

/** @param next the node with its new description; a node that has just joined had no name before */
export function renamedNode(view: StoreView, before: Node, next: Node): RenamedNode {
  const [old, name] = [before.description.Hostname, next.description.Hostname]
  const cluster = view.cluster()
  if (!name || name === old || !cluster) return { node: next, others: [] }
  const marks: Record<string, PinMark> = {}
  const hostnames: Record<string, string> = {}
  const losers = new Map<string, Node>()
  for (const [key, pin] of [...pinsInUse(view), ...portPins(view)]) {
    const lastName = cluster.pinnedHostnames?.[key] ?? pin.name
    const holders = view.list('node').filter((node) => node.id !== before.id && isPinnedTo(pin, node))
    const wasHolder = !!old && isPinnedTo(pin, before)
    const mark = wasHolder ? keptMark(view, pin, before, holders) : takenMark(pin, lastName, next, old, holders)
    const isOurs = mark === 'own' || mark === 'borrowed'
    if (mark && (mark !== 'own' || !isSameHostname(name, pin.name))) marks[key] = mark
    const hostname = isOurs ? name : lastName
    if (hostname !== pin.name) hostnames[key] = hostname
    for (const holder of isOurs && wasHolder ? holders.filter((node) => !isDown(node)) : []) {
      const loser = losers.get(holder.id) ?? holder
      losers.set(holder.id, { ...loser, pinMarks: { ...loser.pinMarks, [key]: 'foreign' } })
    }
  }
  const { pinMarks: _outdated, formerHostnames = [], ...rest } = next
  const former = [...formerHostnames.filter((one) => one !== name), ...(old ? [old] : [])].slice(-MAX_FORMER_NAMES)
  return {
    node: {
      ...rest,
      ...(Object.keys(marks).length > 0 && { pinMarks: marks }),
      ...(former.length > 0 && { formerHostnames: former }),
    },
    others: [
      ...[...losers.values()].map((node) => updateTo(node)),
      ...(isDeepStrictEqual(hostnames, cluster.pinnedHostnames ?? {})
        ? []
        : [updateTo({ ...cluster, pinnedHostnames: hostnames })]),
    ],
  }
}

/** Gives the pins that only this node has to the nodes that have taken its names. */
export function inheritedPins(view: StoreView, removed: Node): Transaction {
  const others = view.list('node').filter(({ id }) => id !== removed.id)
  const left = [...pinsInUse(view)].filter(
    ([, pin]) => isPinnedTo(pin, removed) && !others.some((node) => isPinnedTo(pin, node)),
  )
  return others.flatMap((node) => {
    const keys = left.flatMap(([key, pin]) => (isSameHostname(node.description.Hostname, pin.name) ? key : []))
    const marks = Object.entries(node.pinMarks ?? {}).filter(([key]) => !keys.includes(key))
    return keys.length > 0 ? updateTo({ ...node, pinMarks: Object.fromEntries(marks) }) : []
  })
}

/** Also those that a rollback can bring back. */
function pinsInUse(view: StoreView): ReadonlyMap<string, NodePin> {
  const specs = [
    ...view.list('service').flatMap(({ spec, previousSpec }) => (previousSpec ? [spec, previousSpec] : [spec])),
    ...view.list('revision').map(({ spec }) => spec),
  ]
  return new Map(specs.flatMap(pinsOf).map((pin) => [pinKey(pin), pin]))
}

/** `inheritedPins` leaves these out: a port must not open on a machine that has only taken a name that became free. */
function portPins(view: StoreView): ReadonlyMap<string, NodePin> {
  const pins = view
    .list('stack')
    .flatMap(({ name, movedIn }) => movedIn?.Ports?.map((one) => composePin(name, one)) ?? [])
  return new Map(pins.map((pin) => [pinKey(pin), pin]))
}

/** A node keeps its pin, unless it has shared its name with a running node that has more right to the project. */
function keptMark(view: StoreView, pin: NodePin, node: Node, holders: readonly Node[]): PinMark {
  const own = rightTo(view, pin, node)
  if (holders.some((other) => !isDown(other) && rightTo(view, pin, other) > own)) return 'foreign'
  return hasBorrowed(pin, node) ? 'borrowed' : 'own'
}

/** The project's data counts most. Its tasks count least, because those without data go to a node that has only borrowed the name. */
function rightTo(view: StoreView, pin: NodePin, node: Node): number {
  const hasData = view
    .volumesOfNode(node.id)
    .some(({ slots }) =>
      slots.some(({ service }) => view.byName('service', service)?.spec.Labels?.[STACK_LABEL] === pin.stack),
    )
  const hasTasks = view
    .tasksOfNode(node.id)
    .some((task) => isLive(task) && task.serviceLabels[STACK_LABEL] === pin.stack)
  return (hasData ? 4 : 0) + (hasBorrowed(pin, node) ? 0 : 2) + (hasTasks ? 1 : 0)
}

function hasBorrowed(pin: NodePin, { pinMarks }: Node): boolean {
  return pinMarks?.[pinKey(pin)] === 'borrowed'
}

/**
 * For a pin that has not meant this node so far. A machine that joins under the last name of the pin's node is that machine again, or its
 * replacement. The pin's first name counts only once its node is removed, because a new machine often gets the name that has become free.
 */
function takenMark(
  pin: NodePin,
  lastName: string,
  { id, description: { Hostname } }: Node,
  old: string | undefined,
  holders: readonly Node[],
): PinMark | undefined {
  const [hasLastName, hasFirstName] = [isSameHostname(Hostname, lastName), isSameHostname(Hostname, pin.name)]
  if (holders.length === 0 && (hasLastName || hasFirstName)) return 'own'
  if (hasLastName && !old) return 'own'
  if (hasLastName) return 'borrowed'
  return hasFirstName || id === pin.nodeId ? 'foreign' : undefined
}
