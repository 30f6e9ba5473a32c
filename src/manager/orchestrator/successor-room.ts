// Predicts whether the successor of a running task would get a node, so that no task is stopped without a replacement. It uses the
// scheduler's own filters. In doubt it predicts that the successor fits: resources count as free if a task is about to release them.

import type { Node, Service, Task } from '../../api/objects.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { networksOfTask } from '../addresses/wanted-networks.ts'
import { explain, passes, refusalOf } from '../placement/filters.ts'
import { hostPortsOf, NodeInfo } from '../placement/node-info.ts'
import type { StoreView } from '../store/types.ts'
import { nodeSuitsService } from '../tasks/constraint.ts'
import { isLive, isStarting, mayRun, slotKey } from '../tasks/slots.ts'
import { isPaused } from '../tasks/update-run.ts'
import { newTask } from './new-task.ts'
import type { VolumeTies } from './service-ties.ts'

/**
 * Create one instance per service and pass. It reserves the resources of each successor that fits, so that two successors do not count on
 * the same resources.
 */
export class SuccessorRoom {
  readonly #view: StoreView
  readonly #service: Service
  readonly #volumes: VolumeTies
  readonly #infos = new Map<string, NodeInfo>()
  /** For each slot key, the successor for which resources are reserved, and the node on which they are reserved. */
  readonly #booked = new Map<string, { readonly task: Task; readonly info: NodeInfo }>()
  #hasBookedWaiting = false

  constructor(view: StoreView, service: Service, volumes: VolumeTies) {
    this.#view = view
    this.#service = service
    this.#volumes = volumes
  }

  /**
   * Reserves resources for a task with the current spec in place of `old`.
   * @returns why no node fits; undefined if one does
   */
  claim(old: Task): string | undefined {
    this.#bookWaiting()
    const earlier = this.#booked.get(slotKey(old))
    earlier?.info.remove(earlier.task.id)
    const node = this.#view.get('node', old.nodeId)
    const home = node && this.#infoOf(node)
    home?.remove(old.id)
    const successor = this.#successorOf(old)
    if (this.#book(successor, node)) return undefined
    const filters = this.#volumes.filtersWithVolumes(this.#view, successor)
    const { text } = explain(filters, this.#candidates(successor, node))
    const there = home && refusalOf(filters, home)
    home?.put(old)
    const hostname = node?.description.Hostname || old.nodeId
    // Leave out details that change with every task, such as free resources, because each new text causes a write to the store.
    const detail =
      there?.detail && !filters.find(({ what }) => what === there.reason)?.dependsOnTasks ? ` (${there.detail})` : ''
    const name = `${old.serviceName}.${old.slot > 0 ? old.slot : hostname}`
    return `no suitable node (${text}) for the successor of ${name}, which keeps running${there ? `; on its node ${hostname}: ${there.reason}${detail}` : ''}${this.#moveAdvice(successor)}`
  }

  /** Whether a node will take this waiting task once the stopped tasks have ended. The scheduler's "no node" may be outdated. */
  fits(task: Task): boolean {
    if (task.status.wait?.For === 'services' || this.#service.hold) return false
    const filters = this.#volumes.filtersWithVolumes(this.#view, { ...task, desiredState: 'ready' })
    return [...this.#candidates(task, this.#view.get('node', task.nodeId))].some((info) => passes(filters, info))
  }

  fitsOnlyUpdated(task: Task): boolean {
    return !this.fits(task) && this.claim(task) === undefined
  }

  #moveAdvice(successor: Task): string {
    const { volumeFilter, volumeReference } = this.#volumes
    const volume = volumeFilter(this.#view, successor, [])?.needed.find(({ storage }) => storage === 'plain')
    return volume
      ? `; \`swarmctl volume move ${shellText([volumeReference(this.#view, volume)])} NODE\` moves its data`
      : ''
  }

  /** Reserves resources for the successors that earlier passes have created and that still wait for a node. */
  #bookWaiting(): void {
    if (this.#hasBookedWaiting) return
    this.#hasBookedWaiting = true
    for (const task of this.#view.tasksOfService(this.#service.id)) {
      if (!isStarting(task) || mayRun(task) || task.origin?.kind !== 'update') continue
      if (task.specVersion !== this.#service.specVersion) continue
      const predecessor = this.#view.get('task', task.origin.predecessorId ?? '')
      this.#book(this.#successorOf(task), this.#view.get('node', predecessor?.nodeId ?? task.nodeId))
    }
  }

  #book(task: Task, home: Node | undefined): boolean {
    const filters = this.#volumes.filtersWithVolumes(this.#view, task)
    for (const info of this.#candidates(task, home)) {
      if (!passes(filters, info)) continue
      const wanted = task.spec.Resources?.Reservations?.GenericResources ?? []
      info.put({ ...task, genericResources: info.freeGenericResources().choose(wanted) ?? [] })
      this.#booked.set(slotKey(task), { task, info })
      return true
    }
    return false
  }

  /** The nodes that the task could get. The old task's node (`home`) comes first, so that most updates need to read no other node. */
  *#candidates(task: Task, home: Node | undefined): Iterable<NodeInfo> {
    if (home) yield this.#infoOf(home)
    if (task.nodeId !== '') return
    for (const node of this.#view.list('node')) if (node.id !== home?.id) yield this.#infoOf(node)
  }

  /** The next task of the slot, with the ports and networks that the allocator would give it. */
  #successorOf(old: Task): Task {
    const service = this.#service
    const nodeId = old.slot > 0 ? '' : old.nodeId
    const request = {
      id: `after-${old.id}`,
      slot: old.slot,
      nodeId,
      desiredState: 'ready',
      origin: { kind: 'update' },
    } as const
    const task = newTask(service, undefined, request, 0)
    const attachments = networksOfTask(this.#view, service, task).map(({ networkId }) => ({
      networkId,
      addresses: [],
      aliases: [],
    }))
    const spec = service.spec.EndpointSpec ?? {}
    return { ...task, attachments, endpoint: { spec, ports: spec.Ports ?? [], virtualIps: [] } }
  }

  #infoOf(node: Node): NodeInfo {
    const known = this.#infos.get(node.id)
    if (known) return known
    const info = new NodeInfo(node)
    for (const task of this.#view.tasksOfNode(node.id)) {
      const lasting = isLive(task) && mayRun(task) ? this.#lastingPart(task, node) : undefined
      if (lasting) info.put(lasting)
    }
    this.#infos.set(node.id, info)
    return info
  }

  /**
   * If the task belongs to another service that is being updated, returns it with only the resources and ports that it will still hold
   * after that update, or undefined if it will leave the node. Otherwise two services that swap nodes or ports would wait for each other.
   */
  #lastingPart(task: Task, node: Node): Task | undefined {
    const owner = this.#view.get('service', task.serviceId)
    if (!owner || owner.id === this.#service.id || owner.specVersion === task.specVersion) return task
    if (isPaused(owner.updateStatus?.State)) return task
    const { TaskTemplate: next, EndpointSpec } = owner.spec
    if (!nodeSuitsService(node, owner.spec)) return undefined
    const [before = {}, after = {}] = [task.spec.Resources?.Reservations, next?.Resources?.Reservations]
    const Reservations = {
      NanoCPUs: Math.min(before.NanoCPUs ?? 0, after.NanoCPUs ?? 0),
      MemoryBytes: Math.min(before.MemoryBytes ?? 0, after.MemoryBytes ?? 0),
    }
    const held = hostPortsOf(task)
    const endpoint = { spec: {}, ports: EndpointSpec?.Ports ?? [], virtualIps: [] }
    const ports = endpoint.ports.filter((port) =>
      hostPortsOf({ endpoint: { ...endpoint, ports: [port] } }).some((one) => held.includes(one)),
    )
    return {
      ...task,
      spec: { Resources: { Reservations } },
      endpoint: { ...endpoint, ports },
      genericResources: after.GenericResources?.length ? task.genericResources : [],
    }
  }
}
