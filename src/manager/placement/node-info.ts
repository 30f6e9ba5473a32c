// The scheduler's data about a node: the node's object, and sums over its tasks. The sums are updated with each task, so that a decision
// never has to read all tasks of a node.

import type { Node, Task } from '../../api/objects.ts'
import { hasRunBeside } from '../../api/tasks/write-beside.ts'
import { hasEnded, isLive } from '../tasks/slots.ts'
import { FreeGenericResources, type GenericResources } from './generic-resources.ts'
import { awaitsSharedResources, type SlotRoom, slotKey, slotRoom } from './slot-room.ts'

/** A task's failure counts against its node for this long, but only for tasks of the same service and spec version. */
const FAILURE_MEMORY_MS = 5 * 60_000
/** After this many recent failures of a service on a node, the scheduler chooses the node for this service only if no other node fits. */
export const MAX_FAILURES = 5

export function hostPortsOf(task: Pick<Task, 'endpoint'>): readonly string[] {
  return (task.endpoint?.ports ?? [])
    .filter((port) => port.PublishMode === 'host' && (port.PublishedPort ?? 0) > 0)
    .map((port) => `${port.Protocol ?? 'tcp'}/${port.PublishedPort}`)
}

/**
 * Whether the task counts when the scheduler spreads tasks evenly. A task that was told to stop does not count, although it still uses
 * resources.
 */
function isActive(task: Task): boolean {
  return isLive(task) && !hasEnded(task)
}

function countsTheSame(a: Task, b: Task): boolean {
  const hasSameNeeds = a.spec === b.spec && a.endpoint === b.endpoint && a.genericResources === b.genericResources
  return (
    hasSameNeeds &&
    a.desiredState === b.desiredState &&
    hasEnded(a) === hasEnded(b) &&
    awaitsSharedResources(a) === awaitsSharedResources(b)
  )
}

function add<K>(counts: Map<K, number>, key: K, by: number): void {
  const sum = (counts.get(key) ?? 0) + by
  if (sum === 0) counts.delete(key)
  else counts.set(key, sum)
}

/** The resources that a node has free for a task. */
export interface Room {
  readonly freeNanoCpus: number
  readonly freeMemoryBytes: number
  usesHostPort(port: string): boolean
  freeGenericResources(): FreeGenericResources
  /** how many tasks of the service count against its maximum of replicas per node */
  replicasOf(serviceId: string): number
}

export class NodeInfo implements Room {
  node: Node
  #active = 0
  #nanoCpus = 0
  #memoryBytes = 0
  readonly #tasks = new Map<string, Task>()
  /** the node's tasks, grouped by `slotKey` */
  readonly #slots = new Map<string, readonly Task[]>()
  readonly #replicas = new Map<string, number>()
  readonly #activeByService = new Map<string, number>()
  readonly #hostPorts = new Map<string, number>()
  /** the generic resources that each slot uses, by `slotKey` */
  readonly #withGenericResources = new Map<string, GenericResources>()
  readonly #failures = new Map<string, number[]>()
  readonly #isReady: (nodeId: string) => boolean

  /** @param isReady whether another node is ready now; only `cutPeers` needs it */
  constructor(node: Node, isReady: (nodeId: string) => boolean = () => true) {
    this.node = node
    this.#isReady = isReady
  }

  /** number of tasks that count when tasks are spread evenly */
  get active(): number {
    return this.#active
  }

  /**
   * The number of ready nodes to which this node's overlay tunnels are broken. A single one is ignored, because the fault may be at its
   * end.
   */
  get cutPeers(): number {
    const paths = this.node.dataPath?.brokenPaths
    const count = paths ? new Set(paths.map(({ nodeId }) => nodeId).filter(this.#isReady)).size : 0
    return count > 1 ? count : 0
  }

  activeOf(serviceId: string): number {
    return this.#activeByService.get(serviceId) ?? 0
  }

  replicasOf(serviceId: string): number {
    return this.#replicas.get(serviceId) ?? 0
  }

  get freeNanoCpus(): number {
    return (this.node.description.Resources?.NanoCPUs ?? 0) - this.#nanoCpus
  }

  get freeMemoryBytes(): number {
    return (this.node.description.Resources?.MemoryBytes ?? 0) - this.#memoryBytes
  }

  usesHostPort(port: string): boolean {
    return this.#hostPorts.has(port)
  }

  freeGenericResources(): FreeGenericResources {
    return this.#freeGenericResources(undefined)
  }

  has(taskId: string): boolean {
    return this.#tasks.has(taskId)
  }

  /** Whether other tasks of the task's slot are here and have not ended. */
  hasSlotOf(task: Task): boolean {
    return (
      this.#slots
        .get(slotKey(task))
        ?.some((other) => other.id !== task.id && !hasEnded(other) && !hasRunBeside(task, other)) ?? false
    )
  }

  /**
   * What the node has free for this task, including the resources that the task's slot has kept.
   * @param startsAfterOthers the task starts after the other tasks of its slot have ended, so their resources count as free too.
   *   That leaves out those beside which the slot has run, because the task does not wait for them.
   */
  roomFor(task: Task, startsAfterOthers: boolean): Room {
    const key = slotKey(task)
    const slot = this.#slots.get(key)
    const own = slot?.filter((other) => hasEnded(other) || (startsAfterOthers && !hasRunBeside(task, other)))
    if (!slot || !own?.length) return this
    const [all, rest] = [slotRoom(slot), slotRoom(slot.filter((other) => !own.includes(other)))]
    const ports = own.flatMap(hostPortsOf)
    return {
      freeNanoCpus: this.freeNanoCpus + all.nanoCpus - rest.nanoCpus,
      freeMemoryBytes: this.freeMemoryBytes + all.memoryBytes - rest.memoryBytes,
      usesHostPort: (port) => (this.#hostPorts.get(port) ?? 0) > ports.filter((one) => one === port).length,
      freeGenericResources: () => {
        const free = this.#freeGenericResources(key)
        free.take(rest.generic)
        return free.preferring(all.generic)
      },
      replicasOf: (serviceId) =>
        this.replicasOf(serviceId) - (serviceId === task.serviceId ? all.replicas - rest.replicas : 0),
    }
  }

  /** Adds or replaces a task. Returns false if the node's sums stay the same, as they do after most status changes. */
  put(task: Task): boolean {
    const old = this.#tasks.get(task.id)
    if (old && countsTheSame(old, task)) return false
    if (old) this.#count(old, -1)
    this.#tasks.set(task.id, task)
    this.#count(task, 1)
    return true
  }

  /**
   * Keeps the resources of an ended task reserved, unless that would overcommit the node. Another slot may have taken them while this one
   * had no successor, and that slot's own successor must still fit.
   */
  keep(task: Task): void {
    const room = this.roomFor(task, true)
    const { NanoCPUs, MemoryBytes } = task.spec.Resources?.Reservations ?? {}
    const isTaken =
      (NanoCPUs && room.freeNanoCpus < NanoCPUs) ||
      (MemoryBytes && room.freeMemoryBytes < MemoryBytes) ||
      room.replicasOf(task.serviceId) >= (task.spec.Placement?.MaxReplicas || Infinity) ||
      hostPortsOf(task).some((port) => room.usesHostPort(port)) ||
      (task.genericResources.length > 0 && !room.freeGenericResources().covers(task.genericResources))
    if (isTaken) this.remove(task.id)
    else this.put(task)
  }

  /**
   * Keeps room for a waiting task, as if its predecessor had ended here.
   * @returns that predecessor; undefined if the task is here already, or does not fit
   */
  keepFor(task: Task): Task | undefined {
    if (this.has(task.id)) return undefined
    const wanted = task.spec.Resources?.Reservations?.GenericResources ?? []
    const genericResources = this.freeGenericResources().choose(wanted) ?? []
    this.keep({ ...task, genericResources, status: { ...task.status, state: 'shutdown' } })
    return this.#tasks.get(task.id)
  }

  remove(taskId: string): boolean {
    const task = this.#tasks.get(taskId)
    if (!task) return false
    this.#tasks.delete(taskId)
    this.#count(task, -1)
    return true
  }

  failed(serviceId: string, specVersion: number, atMs: number): void {
    const key = `${serviceId}/${specVersion}`
    const times = (this.#failures.get(key) ?? []).filter((time) => Math.abs(atMs - time) < FAILURE_MEMORY_MS)
    times.push(atMs)
    this.#failures.set(key, times)
    if (this.#failures.size > 100) this.#forgetFailures(atMs)
  }

  recentFailures(serviceId: string, specVersion: number, nowMs: number): number {
    if (this.#failures.size === 0) return 0
    const times = this.#failures.get(`${serviceId}/${specVersion}`)
    return times ? times.filter((time) => Math.abs(nowMs - time) < FAILURE_MEMORY_MS).length : 0
  }

  #forgetFailures(nowMs: number): void {
    for (const [key, times] of this.#failures) {
      if (times.every((time) => Math.abs(nowMs - time) >= FAILURE_MEMORY_MS)) this.#failures.delete(key)
    }
  }

  #freeGenericResources(exceptSlot: string | undefined): FreeGenericResources {
    const free = new FreeGenericResources(this.node.description.Resources?.GenericResources ?? [])
    for (const [key, given] of this.#withGenericResources) if (key !== exceptSlot) free.take(given)
    return free
  }

  #count(task: Task, sign: 1 | -1): void {
    const key = slotKey(task)
    const before = this.#slots.get(key) ?? []
    const after = sign > 0 ? [...before, task] : before.filter(({ id }) => id !== task.id)
    if (after.length > 0) this.#slots.set(key, after)
    else this.#slots.delete(key)
    const room = slotRoom(after)
    this.#charge(task.serviceId, slotRoom(before), -1)
    this.#charge(task.serviceId, room, 1)
    if (room.generic.length > 0) this.#withGenericResources.set(key, room.generic)
    else this.#withGenericResources.delete(key)
    for (const port of hostPortsOf(task)) add(this.#hostPorts, port, sign)
    if (!isActive(task)) return
    this.#active += sign
    add(this.#activeByService, task.serviceId, sign)
  }

  #charge(serviceId: string, { nanoCpus, memoryBytes, replicas }: SlotRoom, sign: 1 | -1): void {
    this.#nanoCpus += sign * nanoCpus
    this.#memoryBytes += sign * memoryBytes
    add(this.#replicas, serviceId, sign * replicas)
  }
}
