// Decides when pending tasks are placed, which takes them from PENDING to ASSIGNED. The controller's keys are service ids: a pass
// (placement-pass.ts) places the pending tasks of one service, and counts the assignments of other services that are only proposed so far.
// A task that fits on no node shows the reason in Docker Swarm's words. It is tried again when a node changes or, if that could help, when
// another task ends.
//
// New replicas are usually never PENDING, because the orchestrator asks for their nodes before it creates them (`withNodes`).

import { bindSources, overlaps } from '../../api/mounts/bind-sources.ts'
import { occupiesNode } from '../../api/object-facts.ts'
import type { Service, Task } from '../../api/objects.ts'
import { networkOwnerName } from '../../api/services/service-labels.ts'
import { isToRun } from '../../api/spec.ts'
import { SetMap } from '../../lib/collections/set-map.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { Controller, Decision, ReconcileContext } from '../loop/controller.ts'
import { packChanges } from '../loop/pack-changes.ts'
import { awaitsBindReports, awaitsLastWrites } from '../placement/bind-source-filter.ts'
import { ClusterMap } from '../placement/cluster-map.ts'
import { waitsFor } from '../placement/dependencies.ts'
import { removedWriterWait } from '../placement/removed-writers.ts'
import type { Change, StoreEvent, StoreView, Transaction } from '../store/types.ts'
import { hasZeroReplicas } from '../tasks/service-settings.ts'
import { isStoppingWriter } from '../tasks/shared-places.ts'
import { newest } from '../tasks/slots.ts'
import { hasAddresses, leavePending } from './leave-pending.ts'
import { PlacementPass } from './placement-pass.ts'
import { readyToPlace } from './returning-nodes.ts'
import type { VolumePlacement } from './volume-placement.ts'

/** Maximum number of tasks that are placed in one pass, so that a pass stays short. The remaining tasks follow in the next pass. */
const MAX_TASKS_PER_PASS = 200
/** How often to check whether the wait for reports on bind sources is over. A report itself ends it at once. */
const REPORT_POLL_MS = 500

export class Scheduler implements Controller {
  readonly name = 'scheduler'
  readonly #volumes: VolumePlacement
  readonly #map = new ClusterMap()
  /** For each service id, the tasks whose assignment to a node is proposed but not answered yet. */
  readonly #proposed = new Map<string, PlacementPass['proposed']>()
  /** by service id: the tasks that `withNodes` has assigned in the orchestrator's unanswered proposals */
  readonly #creating = new Map<string, PlacementPass['proposed']>()
  /** by service id: the names of the volumes, and the shared directories, that the tasks in `#proposed` mount */
  readonly #proposedNames = new Map<string, ReadonlySet<string>>()
  /** ids of services with tasks that fit on no node */
  readonly #unplaced = new Set<string>()
  /** those of `#unplaced` whose tasks may fit after another task ends */
  readonly #needRoom = new Set<string>()
  /** ids of services whose tasks wait for other services, with the names of these other services */
  readonly #dependent = new Map<string, readonly string[]>()
  /** the reverse of `#dependent`: by service name, the ids of the services that wait for it */
  readonly #awaited = new SetMap()
  #hasReadStore = false

  constructor(volumes: VolumePlacement) {
    this.#volumes = volumes
  }

  *start(view: StoreView): Iterable<string | undefined> {
    this.#hasReadStore = false
    this.#proposed.clear()
    this.#creating.clear()
    this.#proposedNames.clear()
    this.#unplaced.clear()
    this.#needRoom.clear()
    this.#dependent.clear()
    this.#awaited.clear()
    yield* this.#map.build(view)
    this.#hasReadStore = true
    for (const service of view.list('service')) {
      if (view.tasksOfService(service.id).some(isWaiting)) yield service.id
      else yield undefined
    }
  }

  *affected(event: StoreEvent, view: StoreView): Iterable<string> {
    if (this.#map.observe(event, view)) yield* emptied(this.#needRoom)
    const { old, new: next } = event
    if (['node', 'volume', 'cluster', 'stack'].includes(event.objectKind)) {
      yield* emptied(this.#unplaced)
      // An awaited global service may have lost its last node.
      if (event.objectKind === 'node') yield* this.#dependent.keys()
    } else if (event.objectKind === 'service') {
      const service = next ?? old
      // After a change of its labels, the service may no longer wait for its volumes or for other services.
      if (this.#unplaced.has(event.id) || this.#dependent.has(event.id)) yield event.id
      if (service?.kind === 'service') yield* this.#awaited.of(service.spec.Name ?? '')
      // The stopping tasks of a service without replicas keep other writers off their volumes. Once the service has replicas again, they
      // share those volumes, so a waiting task may fit although no task has ended.
      if (old?.kind === 'service' && hasZeroReplicas(old.spec) && view.tasksOfService(old.id).some(isStoppingWriter))
        yield* emptied(this.#needRoom)
    } else if (event.objectKind === 'release') {
      // The step of an optional dependency may have failed.
      if (next?.kind === 'release' && this.#dependent.size > 0)
        for (const { service, state } of next.steps) if (state !== 'done') yield* this.#awaited.of(service)
    } else if (event.objectKind === 'task') {
      if (next?.kind === 'task' && (old?.kind !== 'task' || hasOtherState(old, next))) {
        if (this.#dependent.size > 0) yield* this.#awaited.of(next.serviceName)
      }
      if (next?.kind === 'task' && isWaiting(next)) {
        if (old?.kind !== 'task' || !isWaiting(old)) yield next.serviceId
      } else if (old?.kind === 'task' && makesRoom(old, next?.kind === 'task' ? next : undefined)) {
        yield* emptied(this.#needRoom)
      }
    }
  }

  reconcile(view: StoreView, serviceId: string, context: ReconcileContext): Decision {
    this.#unplaced.delete(serviceId)
    this.#needRoom.delete(serviceId)
    for (const name of this.#dependent.get(serviceId) ?? []) this.#awaited.delete(name, serviceId)
    this.#dependent.delete(serviceId)
    const service = view.get('service', serviceId)
    // The tasks of a removed service get no node, because they are about to be removed too.
    const waiting = service ? view.tasksOfService(serviceId).filter(isWaiting) : []
    const writer = removedWriterWait(view, waiting)
    // That wait also ends when the writer's node goes down, or its task is deleted.
    if (writer) for (const ids of [this.#unplaced, this.#needRoom]) ids.add(serviceId)
    const dependency = writer ?? (waiting.length > 0 ? waitsFor(view, service, context.nowMs) : undefined)
    const awaited = dependency?.services ?? waiting.flatMap((task) => networkOwnerName(task.serviceLabels) ?? [])
    if (awaited.length > 0) this.#dependent.set(serviceId, awaited)
    for (const name of awaited) this.#awaited.add(name, serviceId)
    if (dependency) {
      return {
        transactions: packChanges(
          waiting.flatMap((task) => leavePending(task, dependency.text, context.nowMs, dependency.wait)),
        ),
        requeueAtMs: dependency.againAtMs,
      }
    }
    const last = newest(waiting)
    const settled = waiting.filter((task) => !awaitsLastWrites(view, task, context.nowMs))
    const ready = last && awaitsBindReports(view, last, context.nowMs) ? [] : readyToPlace(view, settled, context)
    const pollAtMs = ready.length < waiting.length ? context.nowMs + REPORT_POLL_MS : undefined
    if (pollAtMs !== undefined) this.#unplaced.add(serviceId)
    const batch = ready.toSorted(byTurn).slice(0, MAX_TASKS_PER_PASS)
    const pass = new PlacementPass(this.#map, this.#volumes, view, context, (name) =>
      [...this.#proposedNames.values()].some((names) => [...names].some((other) => overlaps(name, other))),
    )
    pass.run(batch)
    if (pass.proposed.size > 0) this.#proposed.set(serviceId, pass.proposed)
    if (pass.names.size > 0) this.#proposedNames.set(serviceId, pass.names)
    if (pass.unplaced !== undefined) this.#unplaced.add(serviceId)
    if (pass.unplaced) this.#needRoom.add(serviceId)
    const more = ready.length > batch.length && (pass.unplaced === undefined || batch.some(isNew))
    const againAtMs = pollAtMs === undefined ? pass.againAtMs : Math.min(pollAtMs, pass.againAtMs ?? Infinity)
    return { transactions: packChanges(pass.units), requeueAtMs: more ? context.nowMs : againAtMs }
  }

  settled(serviceId: string, view: StoreView): void {
    this.#proposedNames.delete(serviceId)
    this.#confirm(this.#proposed, serviceId, view)
  }

  /**
   * Rewrites the orchestrator's transactions so that new tasks are created with a node, as ASSIGNED, which saves two writes. It does so
   * only if no task has volumes and the transactions do nothing but create tasks, because stopping a task would change the free resources.
   * Call `created` when the proposal is answered.
   */
  withNodes(
    view: StoreView,
    service: Service,
    transactions: readonly Transaction[],
    context: ReconcileContext,
  ): readonly Transaction[] {
    const changes = transactions.flat()
    const tasks = changes.flatMap((one) => (one.kind === 'create' && one.object.kind === 'task' ? one.object : []))
    const isPlain = (task: Task): boolean =>
      isWaiting(task) &&
      !task.nodeId &&
      this.#volumes.trackedMounts(view, task).length === 0 &&
      bindSources(task).length === 0
    if (!this.#hasReadStore || tasks.length === 0 || tasks.length < changes.length || !tasks.every(isPlain))
      return transactions
    if (
      view.tasksOfService(service.id).some(isWaiting) ||
      waitsFor(view, service, context.nowMs) ||
      removedWriterWait(view, tasks)
    )
      return transactions
    if (readyToPlace(view, tasks, context).length < tasks.length) return transactions
    const pass = new PlacementPass(this.#map, this.#volumes, view, context, () => false)
    pass.run(tasks.slice(0, MAX_TASKS_PER_PASS))
    this.#creating.set(service.id, pass.proposed)
    const placed = (change: Change): Change => {
      const object = change.kind === 'create' && pass.proposed.get(change.object.id)
      return object ? { kind: 'create', object } : change
    }
    return transactions.map((one) => one.map(placed))
  }

  created(serviceId: string, view: StoreView): void {
    this.#confirm(this.#creating, serviceId, view)
  }

  #confirm(proposals: Map<string, PlacementPass['proposed']>, serviceId: string, view: StoreView): void {
    for (const { id, nodeId } of proposals.get(serviceId)?.values() ?? []) this.#map.confirm(id, nodeId, view)
    proposals.delete(serviceId)
  }
}

function hasOtherState(old: Task, next: Task): boolean {
  const [was, is] = [old.status, next.status]
  return (
    was.state !== is.state ||
    old.desiredState !== next.desiredState ||
    was.health !== is.health ||
    was.listeningPorts?.length !== is.listeningPorts?.length ||
    was.wait?.For !== is.wait?.For
  )
}

/**
 * Returns the ids and clears the set, so that further events do not queue the same services. `reconcile` adds a service again if it still
 * waits.
 */
function emptied(serviceIds: Set<string>): readonly string[] {
  const all = [...serviceIds]
  serviceIds.clear()
  return all
}

function isWaiting(task: Task): boolean {
  return task.status.state === 'pending' && isToRun(task.desiredState)
}

/**
 * Whether the scheduler has not tried to place the task yet. A waiting task that still has addresses also counts as new: an earlier version
 * has stored it without releasing them, so the next pass has to.
 */
function isNew(task: Task): boolean {
  return task.status.error === '' || hasAddresses(task)
}

function byTurn(a: Task, b: Task): number {
  return Number(isNew(b)) - Number(isNew(a)) || a.slot - b.slot || compareText(a.id, b.id)
}

/** Whether the task's change has freed resources, a host-mode port, or a place below a node's maximum number of replicas. */
function makesRoom(old: Task, next: Task | undefined): boolean {
  if (!occupiesNode(old)) return false
  if (!next || !occupiesNode(next)) return true
  return isToRun(old.desiredState) && !isToRun(next.desiredState)
}
