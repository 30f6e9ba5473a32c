// Chooses a node for each pending task, whose state then changes from PENDING to ASSIGNED. The controller's keys are service ids: a pass
// places the pending tasks of one service, and takes into account the assignments of other services that are proposed but not applied yet.
// A task that fits on no node shows the reason in Docker Swarm's words. It is tried again when a node changes or, if that could help, when
// another task ends.
//
// New replicas are usually never PENDING, because the orchestrator asks for their nodes before it creates them (`withNodes`).

import { bindSources, overlaps } from '../../api/bind-sources.ts'
import { occupiesNode } from '../../api/object-facts.ts'
import type { Service, Task, TaskPlacement } from '../../api/objects.ts'
import { type TaskWait, waitText } from '../../api/observe/task-wait.ts'
import { networkOwnerName } from '../../api/service-labels.ts'
import { isToRun } from '../../api/spec.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { SetMap } from '../../lib/collections/set-map.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { Controller, Decision, ReconcileContext } from '../loop/controller.ts'
import { packChanges } from '../loop/pack-changes.ts'
import { statusAfter } from '../loop/task-status.ts'
import { bindHomePreferences } from '../placement/bind-home-filter.ts'
import { awaitsBindReports, filledSourcePreference } from '../placement/bind-source-filter.ts'
import { ClusterMap } from '../placement/cluster-map.ts'
import { waitsFor } from '../placement/dependencies.ts'
import type { Filter, SharedFilter } from '../placement/filter.ts'
import {
  diskPressure,
  type Explanation,
  explain,
  filtersFor,
  filtersOfSlot,
  firstRefusing,
  firstReportedCause,
  passes,
  refusalOf,
  Tally,
  usesWireguard,
} from '../placement/filters.ts'
import { formerNodePreference } from '../placement/former-node.ts'
import { mayKeepRoom, stoppedForMoves } from '../placement/kept-room.ts'
import type { NodeInfo } from '../placement/node-info.ts'
import type { Shortlist } from '../placement/node-ranking.ts'
import { placeTasks, replacedTasks, spreadLabels, spreadOver } from '../placement/placement.ts'
import { nodesToRetry, rejectionsOf } from '../placement/rejections.ts'
import { removedWriterWait } from '../placement/removed-writers.ts'
import { sharedBindPreferences, sharedPaths } from '../placement/shared-binds.ts'
import { startsAfterOthers, tasksInSlotOf } from '../placement/slot-room.ts'
import { type Change, type StoreEvent, type StoreView, type Transaction, updateTo } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { writtenPaths } from '../tasks/bind-data.ts'
import { hostnameOfNew } from '../tasks/kept-hostname.ts'
import { otherWriter } from '../tasks/other-task.ts'
import { joinersOf, taskToJoin } from '../tasks/pods.ts'
import { hasZeroReplicas } from '../tasks/service-settings.ts'
import { isStoppingWriter } from '../tasks/shared-places.ts'
import { hasEnded, isLive, newest } from '../tasks/slots.ts'
import { joinersFilter } from './joiner-needs.ts'
import { readyToPlace } from './returning-nodes.ts'
import type { NodeTest, VolumePlacement } from './volume-placement.ts'

/** Maximum number of tasks that are placed in one pass, so that a pass stays short. The remaining tasks follow in the next pass. */
const MAX_TASKS_PER_PASS = 200
/** Maximum number of tasks that a pass places one by one. It is lower, because each such placement reads all nodes of the service. */
const MAX_SINGLES_PER_PASS = 20
/** Maximum length of the text that is stored with a task and says why other nodes were refused. */
const MAX_REFUSED_LENGTH = 100
/** How often the ages in the message of a task that waits for a volume are updated. */
const WAIT_TEXT_MS = 60_000
/** Retry delay for a task whose volume is part of another service's unanswered proposal. */
const SHARED_NAME_MS = 20
/** How often to check whether the wait for reports on bind sources is over. A report itself ends it at once. */
const REPORT_POLL_MS = 500
/** No event tells that a moving replica has ceased to need its room. */
const KEPT_ROOM_POLL_MS = 5_000

export class Scheduler implements Controller {
  readonly name = 'scheduler'
  readonly #volumes: VolumePlacement
  readonly #map = new ClusterMap()
  /** For each service id, the tasks whose assignment to a node is proposed but not answered yet. */
  readonly #proposed = new Map<string, Pass['proposed']>()
  /** by service id: the tasks that `withNodes` has assigned in the orchestrator's unanswered proposals */
  readonly #creating = new Map<string, Pass['proposed']>()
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
    if (event.objectKind === 'node' || event.objectKind === 'volume' || event.objectKind === 'cluster') {
      yield* emptied(this.#unplaced)
      // An awaited global service may have lost its last node.
      if (event.objectKind === 'node') yield* this.#dependent.keys()
    } else if (event.objectKind === 'service') {
      const service = next ?? old
      // After a change of its labels, the service may no longer wait for its volumes or for other services.
      if (this.#unplaced.has(event.id) || this.#dependent.has(event.id)) yield event.id
      if (service?.kind === 'service') yield* this.#awaited.of(service.spec.Name ?? '')
      // Once it has replicas again, its stopping tasks share their volumes.
      if (old?.kind === 'service' && hasZeroReplicas(old.spec) && view.tasksOfService(old.id).some(isStoppingWriter))
        yield* emptied(this.#needRoom)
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
    const dependency = writer ?? (waiting.length > 0 ? waitsFor(view, service) : undefined)
    const awaited = dependency?.services ?? waiting.flatMap((task) => networkOwnerName(task.serviceLabels) ?? [])
    if (awaited.length > 0) this.#dependent.set(serviceId, awaited)
    for (const name of awaited) this.#awaited.add(name, serviceId)
    if (dependency) {
      return {
        transactions: packChanges(
          waiting.flatMap((task) => left(task, dependency.text, context.nowMs, dependency.wait)),
        ),
      }
    }
    const last = newest(waiting)
    const ready = last && awaitsBindReports(view, last, context.nowMs) ? [] : readyToPlace(view, waiting, context)
    const pollAtMs = ready.length < waiting.length ? context.nowMs + REPORT_POLL_MS : undefined
    if (pollAtMs !== undefined) this.#unplaced.add(serviceId)
    const batch = ready.toSorted(byTurn).slice(0, MAX_TASKS_PER_PASS)
    const pass = new Pass(this.#map, this.#volumes, view, context, (name) =>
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
    if (view.tasksOfService(service.id).some(isWaiting) || waitsFor(view, service) || removedWriterWait(view, tasks))
      return transactions
    if (readyToPlace(view, tasks, context).length < tasks.length) return transactions
    const pass = new Pass(this.#map, this.#volumes, view, context, () => false)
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

  #confirm(proposals: Map<string, Pass['proposed']>, serviceId: string, view: StoreView): void {
    for (const { id, nodeId } of proposals.get(serviceId)?.values() ?? []) this.#map.confirm(id, nodeId, view)
    proposals.delete(serviceId)
  }
}

/** One pass over the waiting tasks of one service. */
class Pass {
  readonly units: (readonly Change[])[] = []
  /** the tasks as they are after their assignment, by id */
  readonly proposed = new Map<string, Task>()
  /** the volume names of the proposed tasks */
  readonly names = new Set<string>()
  /** Set if tasks are left without a node: true if they may fit when another task ends, false if only a change of a node can help. */
  unplaced: boolean | undefined
  againAtMs: number | undefined
  /** `node/name` of each volume record that this pass has already changed */
  readonly #bound = new Set<string>()
  #replaced: ReadonlyMap<string, number> = new Map()
  readonly #view: StoreView
  readonly #context: ReconcileContext
  readonly #map: ClusterMap
  readonly #volumes: VolumePlacement
  readonly #isProposed: (name: string) => boolean
  readonly #nowMs: number
  readonly #isEncrypted: (networkId: string) => boolean

  constructor(
    map: ClusterMap,
    volumes: VolumePlacement,
    view: StoreView,
    context: ReconcileContext,
    isProposed: (name: string) => boolean,
  ) {
    this.#isProposed = isProposed
    this.#map = map
    this.#volumes = volumes
    this.#view = view
    this.#context = context
    this.#nowMs = context.nowMs
    this.#isEncrypted = (networkId) => usesWireguard(view, networkId)
  }

  run(tasks: readonly Task[]): void {
    const arriving = tasks.some(mayKeepRoom) ? this.#volumes.arrivingTasks(this.#view, []) : []
    const kept = stoppedForMoves(this.#view, arriving).filter((task) => this.#map.keepFor(task))
    for (const task of tasks) if (task.nodeId) this.#confirm(task)
    const free = tasks.filter((task) => !task.nodeId)
    for (const [, group] of groupBy(free, (task) => task.specVersion)) this.#place(group)
    for (const { id, nodeId } of kept)
      if (this.proposed.get(id)?.nodeId !== nodeId) this.#map.confirm(id, nodeId, this.#view)
    if (kept.length > 0 && this.unplaced) this.#requeueIn(KEPT_ROOM_POLL_MS)
  }

  /** Checks whether a global service's task can run on its node, which the orchestrator has already chosen. */
  #confirm(task: Task): void {
    const info = this.#map.get(task.nodeId)
    if (!info) return
    const filters = this.#volumes.filtersWithVolumes(this.#view, task)
    if (passes(filters, info)) this.#assign(task, info, 'scheduler confirmed task can run on preassigned node')
    else {
      const { text, dependsOnTasks } = explain(filters, [info])
      this.#leave(task, text, dependsOnTasks)
    }
  }

  /** Places tasks that belong to the same service and the same version of its spec. */
  #place(group: readonly Task[]): void {
    const first = group[0]!
    const unstored = group.filter(({ id }) => !this.#view.get('task', id))
    const tasks = [...this.#view.tasksOfService(first.serviceId), ...unstored]
    const forJoiners = (task: Task): readonly Filter[] => joinersFilter(this.#view, task, this.#volumes)
    const isInPod = networkOwnerName(first.serviceLabels) !== undefined || hasJoiners(this.#view, first)
    const avoidsEmpty = group.some((task) => filledSourcePreference(this.#view, task).length > 0)
    const hasBindData = avoidsEmpty || writtenPaths(first).length > 0 || sharedPaths(this.#view, first).length > 0
    const hasFormerNode = formerNodePreference(first).length > 0
    if (isInPod || hasBindData || hasFormerNode || this.#volumes.trackedMounts(this.#view, first).length > 0) {
      const replacing = [...groupBy(tasks.filter(isLive), ({ slot }) => slot).values()]
        .filter(({ length }) => length > 1)
        .flat()
      for (const task of group) {
        // If a task is put off, so are the later replicas: they must spread around the first one, which has no choice.
        if ((this.againAtMs ?? Infinity) <= this.#nowMs + SHARED_NAME_MS) return
        // A later replica may have to stay where it is, so it counts there until its successor has a node.
        this.#replaced = replacedTasks(
          replacing.filter(({ id, nodeId }) => id === task.id || nodeId || this.proposed.has(id)),
        )
        this.#placeWithVolumes(task, [...filtersOfSlot(this.#view, task), ...forJoiners(task)])
      }
      return
    }
    this.#replaced = replacedTasks(tasks)
    const shared = filtersFor(first, this.#isEncrypted)
    const needsRoom = shared.some(({ dependsOnTasks }) => dependsOnTasks)
    const isSingle = (task: Task): boolean => nodesToRetry(task).length > 0 || (needsRoom && this.#hasOwnRoom(task))
    const singles = new Set(group.filter(isSingle))
    for (const task of singles) {
      if (this.proposed.size >= MAX_SINGLES_PER_PASS) {
        this.#requeueIn(0)
        return
      }
      const own = filtersOfSlot(this.#view, task)
      const filters = own.map((filter) => (filter.what === diskPressure.what ? diskPressure : filter))
      this.#placeTogether([task], shared, filters)
    }
    const alike = group.filter((task) => !singles.has(task))
    if (alike.length > 0) this.#placeTogether(alike, shared, shared)
  }

  #hasOwnRoom(task: Task): boolean {
    const there = tasksInSlotOf(this.#view, task).filter(({ id, nodeId }) => this.#map.get(nodeId)?.has(id))
    return there.some(hasEnded) || (there.length > 0 && startsAfterOthers(this.#view, task))
  }

  /**
   * Places tasks with the same requirements together.
   * @param shared the filters for the cached ranking of nodes
   * @param filters the filters that decide; they may differ from `shared` only on nodes that the service has used
   */
  #placeTogether(group: readonly Task[], shared: readonly SharedFilter[], filters: readonly Filter[]): void {
    const first = group[0]!
    const { nodes, tally } = this.#shortlist(first, shared, group.length)
    const unfit = this.#spread(group, filters, nodes, tally)
    const rest = tally.refusedBy(diskPressure) > 0 ? this.#placeAtHome(unfit) : unfit
    if (rest.length === 0) return
    const now = this.#shortlist(first, shared, 0)
    for (const info of now.nodes) now.tally.add(firstRefusing(filters, info))
    this.#leaveAll(
      rest,
      now.tally.explain(filters, (filter) => firstReportedCause(filters, filter, this.#map.nodes())),
    )
  }

  #shortlist(task: Task, filters: readonly SharedFilter[], taskCount: number): Shortlist {
    const own = [...this.#view.tasksOfService(task.serviceId), ...this.proposed.values()].map(({ nodeId }) => nodeId)
    const used = new Set<NodeInfo>()
    for (const nodeId of [...own, ...this.#map.failedOn(task.serviceId), ...rejectionsOf(this.#view, task).nodeIds]) {
      const info = this.#map.get(nodeId)
      if (info) used.add(info)
    }
    return this.#map.ranking(filters, spreadLabels(task)).shortlist(used, taskCount)
  }

  /** Places tasks that fit nowhere else on their slot's current node, despite disk pressure. Returns the tasks that still have no node. */
  #placeAtHome(tasks: readonly Task[]): readonly Task[] {
    const short =
      tasks.length > 0 ? [...this.#map.nodes()].filter(({ node }) => node.description.DiskPressure?.length) : []
    if (short.length === 0) return tasks
    return tasks.flatMap((task) => this.#spread([task], filtersOfSlot(this.#view, task), short))
  }

  /** Places a task that mounts volumes, or writes to its node or relies on it. Such tasks are placed one by one, because each slot has its own data. */
  #placeWithVolumes(task: Task, others: readonly Filter[]): void {
    const names = [
      ...this.#volumes.trackedMounts(this.#view, task).map(({ name }) => name),
      ...sharedPaths(this.#view, task),
    ]
    // Wait for the other proposal, so that services that share a volume get the same node even if they are deployed together.
    if (names.some(this.#isProposed)) {
      this.#requeueIn(SHARED_NAME_MS)
      return
    }
    const filter = this.#volumes.volumeFilter(this.#view, task, others)
    if (filter?.waitText) {
      this.#leave(task, filter.waitText, true, { For: 'volume' })
      return
    }
    // A task that a node has rejected must get to try the others.
    const isFree = !filter?.needed.length && rejectionsOf(this.#view, task).nodeIds.size === 0
    const companions = isFree ? this.#volumes.companionNodes(this.#view, task) : undefined
    if (companions?.names.some(this.#isProposed)) {
      this.#requeueIn(SHARED_NAME_MS)
      return
    }
    const filters = filter ? [...others, filter] : others
    const preferred = this.#map.get(filter?.preferredNodeId ?? '')
    const forBinds = isFree
      ? [
          bindHomePreferences(this.#view, task),
          formerNodePreference(task),
          sharedBindPreferences(this.#view, task),
          filledSourcePreference(this.#view, task),
        ].reduce(combined)
      : []
    const preferences = combined(companions?.preferences ?? [], forBinds)
    const nodes = preferred && passes(filters, preferred) ? [preferred] : this.#preferredNodes(preferences, filters)
    if (this.#spread([task], filters, nodes).length === 0) {
      if (this.proposed.has(task.id)) for (const name of names) this.names.add(name)
      return
    }
    const volume = filter?.needed.find(({ move }) => move) ?? filter?.needed[0]
    if (!volume) {
      this.#leaveAll([task], explain(filters, this.#map.nodes()))
      return
    }
    const claims = this.#volumes.claimFoundData(this.#view, task)
    if (claims.changes.length > 0 && this.#reserve(claims.places)) this.units.push(claims.changes)
    const home = this.#map.get(volume.nodeId)
    const refusal = home?.node.status.state === 'ready' ? refusalOf(filters, home) : undefined
    const obstacle = refusal ? `${refusal.reason}${refusal.detail && ` (${refusal.detail})`}` : ''
    const rival = home && refusal && passes(others, home) ? filter?.rivalOn(volume.nodeId) : undefined
    const writer = rival && { Data: volume.spec.Name, ...otherWriter(this.#view, task, rival, this.#nowMs) }
    const wait: TaskWait = volume.move ? { For: 'volume-move' } : { For: 'volume', ...writer }
    const text =
      this.#volumes.apartText(this.#view, task) ??
      this.#volumes.waitText(this.#view, volume, { obstacle, writer: writer && waitText(wait) }, this.#nowMs)
    this.#leave(task, text, true, wait)
    this.#requeueIn(WAIT_TEXT_MS)
  }

  /** The nodes that pass the earliest test which some fitting node passes; all nodes if there is no such test. */
  #preferredNodes(tests: readonly NodeTest[], filters: readonly Filter[]): Iterable<NodeInfo> {
    for (const test of tests) {
      const nodes = [...this.#map.nodes()].filter((info) => test(info) && passes(filters, info))
      if (nodes.length > 0) return nodes
    }
    return this.#map.nodes()
  }

  #requeueIn(delayMs: number): void {
    this.againAtMs = Math.min(this.againAtMs ?? Infinity, this.#nowMs + delayMs)
  }

  /**
   * Spreads the tasks over those of `nodes` that pass the filters.
   * @param tally counts fitting and refused nodes; the results for `nodes` are added to it
   * @returns the tasks that fit on none of the nodes
   */
  #spread(
    group: readonly Task[],
    filters: readonly Filter[],
    nodes: Iterable<NodeInfo>,
    tally = new Tally(),
  ): readonly Task[] {
    const first = group[0]!
    let kept: Omit<TaskPlacement, 'there'> | undefined
    let next = 0
    const all = [...nodes]
    const fitting = new Set<string>()
    for (const info of all) {
      const refusing = firstRefusing(filters, info)
      tally.add(refusing)
      if (!refusing) fitting.add(info.node.id)
    }
    const placeOn = (isWanted: (nodeId: string) => boolean): void => {
      if (next === group.length) return
      placeTasks({
        serviceId: first.serviceId,
        specVersion: first.specVersion,
        count: group.length - next,
        spread: spreadOver(spreadLabels(first)),
        nodes: all,
        nowMs: this.#nowMs,
        replaced: this.#replaced,
        admits: ({ node }) => fitting.has(node.id) && isWanted(node.id),
        fits: (info) => passes(filters, info),
        place: (info) => {
          kept ??= this.#kept(tally, filters)
          const there = info.activeOf(first.serviceId) - (this.#replaced.get(info.node.id) ?? 0)
          this.#assign(group[next++]!, info, 'scheduler assigned task to node', { ...kept, there })
        },
      })
    }
    const rejecting = rejectionsOf(this.#view, first).nodeIds
    placeOn((nodeId) => !rejecting.has(nodeId))
    const retried = nodesToRetry(first).find((nodeId) => fitting.has(nodeId))
    if (rejecting.size > 0) placeOn((nodeId) => retried === undefined || nodeId === retried)
    return group.slice(next)
  }

  #leaveAll(tasks: readonly Task[], { text, dependsOnTasks }: Explanation): void {
    const error = text ? `no suitable node (${text})` : 'no suitable node'
    for (const task of tasks) this.#leave(task, error, dependsOnTasks)
  }

  #kept(tally: Tally, filters: readonly Filter[]): Omit<TaskPlacement, 'there'> {
    const { nodes, fit } = tally
    const at = formatTime(this.#nowMs)
    if (nodes === fit) return { at, nodes, fit }
    return { at, nodes, fit, refused: tally.explain(filters).text.slice(0, MAX_REFUSED_LENGTH) }
  }

  #assign(task: Task, info: NodeInfo, message: string, placement?: TaskPlacement): void {
    const binding = this.#volumes.bindVolumes(this.#view, task, info.node.id, this.#context)
    if (!this.#reserve(binding.places)) return
    const wanted = task.spec.Resources?.Reservations?.GenericResources ?? []
    const sharesRoom = info.hasSlotOf(task) && startsAfterOthers(this.#view, task)
    const given = wanted.length > 0 ? info.roomFor(task, sharesRoom).freeGenericResources().choose(wanted) : []
    const chosen = { nodeId: info.node.id, genericResources: given ?? [], ...(placement ? { placement } : {}) }
    const joined = taskToJoin(this.#view, task, info.node.id)
    const keptHostname = hostnameOfNew(this.#view, task)
    const fields = {
      ...binding.fields,
      ...(joined && { joinedTaskId: joined.id }),
      ...(keptHostname && { keptHostname }),
    }
    const assigned: Task = { ...task, ...chosen, ...fields, ...(sharesRoom && { sharesRoom }) }
    const status = statusAfter(task, { state: 'assigned', message }, this.#nowMs)
    // Write the whole task only if one of its fields changes. Otherwise, as for most global tasks, a version check is enough.
    const hasNewFields =
      task.nodeId !== assigned.nodeId ||
      sharesRoom ||
      assigned.genericResources.length > 0 ||
      Object.keys(fields).length > 0
    const write = hasNewFields ? updateTo(assigned) : unchanged(task)
    this.units.push([write, { kind: 'task-status', taskId: task.id, status }, ...binding.changes])
    const proposed = { ...assigned, status }
    this.proposed.set(task.id, proposed)
    this.#map.propose(proposed)
  }

  /**
   * Reserves volume records (`node/name`) for one change, because a pass may change each only once. If one of them is already reserved,
   * returns false and schedules another pass.
   */
  #reserve(places: readonly string[]): boolean {
    const isFree = !places.some((place) => this.#bound.has(place))
    if (isFree) for (const place of places) this.#bound.add(place)
    else this.againAtMs = this.#nowMs
    return isFree
  }

  #leave(task: Task, error: string, dependsOnTasks: boolean, wait: TaskWait = { For: 'node' }): void {
    this.unplaced = (this.unplaced ?? false) || dependsOnTasks
    this.units.push(...left(task, error, this.#nowMs, wait))
  }
}

/**
 * Returns the changes for a task that gets no node: they store the reason and release the task's addresses, so that waiting tasks cannot
 * exhaust a network. That is safe with every version of swarmd, because the allocator gives an assigned task the addresses that it lacks.
 */
function left(task: Task, error: string, nowMs: number, wait: TaskWait): readonly (readonly Change[])[] {
  const changes: Change[] = []
  if (hasAddresses(task)) {
    const attachments = task.attachments.map((attachment) => ({ ...attachment, addresses: [] }))
    changes.push(updateTo({ ...task, attachments }))
  }
  // Two writers can have the same name, and so the same text.
  if (task.status.error !== error || writerId(task.status.wait) !== writerId(wait)) {
    const status = statusAfter(task, { state: 'pending', message: task.status.message, error, wait }, nowMs)
    changes.push({ kind: 'task-status', taskId: task.id, status })
  }
  return changes.length > 0 ? [changes] : []
}

function writerId(wait: TaskWait | undefined): string | undefined {
  return wait?.For === 'volume' ? wait.TaskID : undefined
}

/** Joins two lists of preferences. The second decides only among the nodes that the first finds equally good. */
function combined(first: readonly NodeTest[], second: readonly NodeTest[]): readonly NodeTest[] {
  const refined = (test: NodeTest): readonly NodeTest[] => second.map((other) => (info) => test(info) && other(info))
  return [...first.flatMap((test) => [...refined(test), test]), ...second]
}

function hasOtherState(old: Task, next: Task): boolean {
  return old.status.state !== next.status.state || old.desiredState !== next.desiredState
}

function hasJoiners(view: StoreView, { serviceId }: Task): boolean {
  const service = view.get('service', serviceId)
  return service !== undefined && joinersOf(view, service).length > 0
}

function hasAddresses(task: Task): boolean {
  return task.attachments.some(({ addresses }) => addresses.length > 0)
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
 * Whether the scheduler has not tried to place the task yet. A waiting task that still has addresses also counts as new: an older version
 * of swarmd did not release them, so the next pass has to.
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
