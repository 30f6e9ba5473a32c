// Explains why tasks wait for a node: which of the scheduler's filters refuse the current nodes, and which services hold the resources that
// a task needs (reserved CPUs, memory, generic resources and host-mode ports).

import { occupiesNode } from '../../api/object-facts.ts'
import type { Node, Task } from '../../api/objects.ts'
import type { WhyCandidateJson, WhyPlacementJson } from '../../api/observe/why.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { bytesText } from '../../lib/text/bytes-text.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { countText } from '../../lib/text/count-text.ts'
import { type ClusterMap, nodeInfoOf } from '../placement/cluster-map.ts'
import { waitsFor } from '../placement/dependencies.ts'
import { passes, refusalOf } from '../placement/filters.ts'
import { keepsRoom, mayKeepRoom, stoppedForMoves } from '../placement/kept-room.ts'
import { hostPortsOf, NodeInfo, type Room } from '../placement/node-info.ts'
import { removedWriterWait } from '../placement/removed-writers.ts'
import { slotKey, slotRoom, startsAfterOthers } from '../placement/slot-room.ts'
import { isScoped, storedObject, wholeView } from '../rbac/scoped-view.ts'
import { refusedNodeWait } from '../scheduler/refused-node-wait.ts'
import type { StoreView } from '../store/types.ts'
import { awaitsNode, newest } from '../tasks/slots.ts'
import { arrivingTasks } from '../volumes/moves/targets.ts'
import { isDataTakenOver } from '../volumes/placement/taken-over.ts'
import { filtersWithVolumes } from '../volumes/placement/volume-filter.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'

const MAX_CANDIDATES = 50

/**
 * Explains why the newest waiting task has no node; undefined if no task waits for a node. Tasks of a global service are created for
 * certain nodes, so only those nodes are checked.
 * @param map must be built from the whole store, because tasks that the caller cannot see use resources too; it is changed
 */
export function placementOf(
  view: StoreView,
  waiting: readonly Task[],
  map: ClusterMap,
  nowMs: number,
): WhyPlacementJson | undefined {
  const task = newest(waiting)
  // While the service waits for the services that it depends on, its tasks need no node yet, so there is no placement to explain.
  const whole = wholeView(view)
  if (!task || waitsFor(whole, whole.get('service', task.serviceId), nowMs)) return undefined
  if (removedWriterWait(whole, [storedObject(view, task)])) return undefined
  if (refusedNodeWait(whole, task, { isDataTakenOver })) return undefined
  for (const other of aheadOf(whole, task)) map.keepFor(other)
  const filters = filtersWithVolumes(whole, storedObject(view, task))
  const nodes = task.nodeId ? waiting.flatMap(({ nodeId }) => map.get(nodeId) ?? []) : [...map.nodes()]
  const counts = new Map<string, number>()
  const candidates = nodes.map((info): WhyCandidateJson => {
    const refusal = refusalOf(filters, info)
    if (refusal) counts.set(refusal.reason, (counts.get(refusal.reason) ?? 0) + 1)
    return candidate(info, task.serviceId, refusal?.reason ?? '', refusal?.detail ?? '')
  })
  return {
    Waiting: waiting.length,
    Nodes: nodes.length,
    Fit: candidates.filter(({ Reason }) => Reason === '').length,
    Refusals: [...counts].sort(([, a], [, b]) => b - a).map(([Reason, Nodes]) => ({ Reason, Nodes })),
    Candidates: candidates
      .sort((a, b) => compareText(name(a), name(b)))
      .slice(0, MAX_CANDIDATES)
      .map((one) => withVisibleTasks(view, one)),
  }
}

/** The other tasks for which the scheduler keeps room while their volumes move. */
function aheadOf(view: StoreView, task: Task, nodeId?: string): readonly Task[] {
  return stoppedForMoves(view, arrivingTasks(view, [], nodeId)).filter(({ id }) => id !== task.id)
}

const name = ({ Hostname, ID }: WhyCandidateJson): string => `${Hostname} ${ID}`

function candidate(info: NodeInfo, serviceId: string, Reason: string, Detail: string): WhyCandidateJson {
  const { id, description } = info.node
  const ServiceTasks = info.activeOf(serviceId)
  return { ID: id, Hostname: description.Hostname ?? '', Reason, Detail, ServiceTasks, Tasks: info.active }
}

function withVisibleTasks(view: StoreView, candidate: WhyCandidateJson): WhyCandidateJson {
  const node = isScoped(view) ? view.get('node', candidate.ID) : undefined
  return node ? { ...candidate, Tasks: nodeInfoOf(node, view).active } : candidate
}

/** Says in a sentence that a node fits now, or why all nodes were refused. */
export function placementSummary({ Nodes, Fit, Refusals }: WhyPlacementJson): string {
  if (Nodes === 0) return 'the cluster has no nodes for it'
  const reasons = Refusals.map((one) => `${one.Nodes} ${one.Reason}`).join('; ')
  const considered = `${countText(Nodes, 'node')} considered`
  if (Fit === 0) return `no node is suitable: ${considered}; refused: ${reasons}`
  return `${Fit} of ${considered} can run it now: the scheduler is about to choose`
}

const MAX_NODES = 3
const MAX_HOLDERS = 3

/** Something that the task needs and the node lacks. */
interface Lack {
  readonly what: string
  /** how much of the lacking resource the tasks of one slot hold */
  readonly heldBy: (slot: readonly Task[]) => number
  readonly text?: (amount: number) => string
}

interface Load {
  readonly info: NodeInfo
  readonly holdersOf: (lack: Lack) => string
}

/** Caches `loadOf` until the store changes, because `status` asks about the same nodes for each service that waits. */
const latest = new WeakMap<StoreView, { readonly index: number; readonly loads: Map<string, Load> }>()

/**
 * For the first few nodes that would take the task if they were empty, returns a sentence that says who holds the lacking resources. The
 * sentences reveal no name, count or amount of services that the view hides.
 */
export function roomHolders(view: StoreView, waiting: Task): readonly string[] {
  const [whole, task] = [wholeView(view), storedObject(view, waiting)]
  if (!awaitsNode(task) || !mayKeepRoom({ ...task, jobIteration: undefined })) return []
  const filters = filtersWithVolumes(whole, task)
  const isSuitable = (node: Node): boolean =>
    (task.nodeId || node.id) === node.id && passes(filters, new NodeInfo(node))
  return whole
    .list('node')
    .filter(isSuitable)
    .slice(0, MAX_NODES)
    .flatMap((node) => {
      const { info, holdersOf } = loadOf(view, node, aheadOf(whole, task, node.id))
      const room = info.roomFor(task, startsAfterOthers(whole, task))
      const held = lacksOf(task, room).map((lack) => `${lack.what} held by ${holdersOf(lack)}`)
      return held.length > 0 ? [`on node ${nodeName(view, node.id)}, ${held.join(', and ')}`] : []
    })
}

function loadOf(view: StoreView, node: Node, ahead: readonly Task[]): Load {
  if (latest.get(view)?.index !== view.index) latest.set(view, { index: view.index, loads: new Map() })
  const { loads } = latest.get(view)!
  const key = [node, ...ahead].map(({ id }) => id).join()
  if (!loads.has(key)) loads.set(key, readLoad(view, node, ahead))
  return loads.get(key)!
}

function readLoad(view: StoreView, node: Node, ahead: readonly Task[]): Load {
  const whole = wholeView(view)
  const info = nodeInfoOf(node, whole)
  const moving = ahead.flatMap((other) => info.keepFor(other) ?? [])
  const present = whole.tasksOfNode(node.id).filter((other) => occupiesNode(other) || keepsRoom(whole, other))
  const texts = new Map<string, string>()
  const holdersOf = (lack: Lack): string => {
    if (!texts.has(lack.what)) texts.set(lack.what, holdersText(view, [...present, ...moving], lack))
    return texts.get(lack.what)!
  }
  return { info, holdersOf }
}

function lacksOf(task: Task, room: Room): readonly Lack[] {
  const { NanoCPUs = 0, MemoryBytes = 0, GenericResources = [] } = task.spec.Resources?.Reservations ?? {}
  const lacks: Lack[] = []
  if (MemoryBytes > Math.max(0, room.freeMemoryBytes))
    lacks.push({ what: 'the memory is', heldBy: (slot) => slotRoom(slot).memoryBytes, text: bytesText })
  if (NanoCPUs > Math.max(0, room.freeNanoCpus))
    lacks.push({ what: 'the CPUs are', heldBy: (slot) => slotRoom(slot).nanoCpus, text: (nanos) => `${nanos / 1e9}` })
  if (GenericResources.length > 0 && room.freeGenericResources().choose(GenericResources) === undefined) {
    const kinds = new Set(GenericResources.map(kindOf))
    const heldBy = (slot: readonly Task[]): number =>
      slotRoom(slot).generic.filter((one) => kinds.has(kindOf(one))).length
    lacks.push({ what: `the resource ${[...kinds].join(', ')} is`, heldBy })
  }
  for (const port of hostPortsOf(task).filter((one) => room.usesHostPort(one)))
    lacks.push({ what: `port ${port} is`, heldBy: (slot) => Number(slot.flatMap(hostPortsOf).includes(port)) })
  return lacks
}

function kindOf({ NamedResourceSpec, DiscreteResourceSpec }: Task['genericResources'][number]): string | undefined {
  return (NamedResourceSpec ?? DiscreteResourceSpec)?.Kind
}

function holdersText(view: StoreView, tasks: readonly Task[], { heldBy, text }: Lack): string {
  const holders = [...groupBy(tasks, ({ serviceId }) => serviceId)]
    .map(([id, own]) => ({
      name: view.get('service', id)?.spec.Name,
      amount: [...groupBy(own, slotKey).values()].reduce((sum, slot) => sum + heldBy(slot), 0),
    }))
    .filter(({ amount }) => amount > 0)
    .sort((a, b) => b.amount - a.amount)
  const named = holders.filter(({ name }) => name !== undefined).slice(0, MAX_HOLDERS)
  const parts = named.map(({ name, amount }) => `service ${name}${text ? ` (${text(amount)})` : ''}`)
  return [...parts, ...(named.length < holders.length ? ['other services'] : [])].join(', ')
}
