// One pass over the waiting tasks of one service: chooses a node for each, or finds the reason why none fits, and collects the changes for
// the store. The scheduler decides when a pass runs, and proposes its changes.

import type { Task, TaskPlacement } from '../../api/objects.ts'
import { type TaskWait, waitText } from '../../api/observe/task-wait.ts'
import { networkOwnerName } from '../../api/services/service-labels.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import { statusAfter } from '../loop/task-status.ts'
import { filledSourcePreference } from '../placement/bind-source-filter.ts'
import type { ClusterMap } from '../placement/cluster-map.ts'
import { diskPreference } from '../placement/disk-preference.ts'
import type { Filter, SharedFilter } from '../placement/filter.ts'
import {
  diskPressure,
  type Explanation,
  explain,
  filtersOfSlot,
  firstRefusing,
  firstReportedCause,
  passes,
  refusalOf,
  sharedFilters,
  Tally,
} from '../placement/filters.ts'
import { folderPreferences, logPreference } from '../placement/folder-preferences.ts'
import { formerNodePreference } from '../placement/former-node.ts'
import { mayKeepRoom, stoppedForMoves } from '../placement/kept-room.ts'
import type { NodeInfo } from '../placement/node-info.ts'
import type { Shortlist } from '../placement/node-ranking.ts'
import { placeTasks, replacedTasks, spreadLabels, spreadOver } from '../placement/placement.ts'
import { nodesToRetry, rejectionsOf } from '../placement/rejections.ts'
import { replicaPreference } from '../placement/replica-folders.ts'
import { sharedBindPreferences, sharedPaths } from '../placement/shared-binds.ts'
import { startsAfterOthers, tasksInSlotOf } from '../placement/slot-room.ts'
import { type Change, type StoreView, updateTo } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { writtenPaths } from '../tasks/bind-data.ts'
import { heldComposeFolders } from '../tasks/compose-folders.ts'
import { hostnameOfNew } from '../tasks/kept-hostname.ts'
import { otherWriter } from '../tasks/other-task.ts'
import { joinersOf, taskToJoin } from '../tasks/pods.ts'
import { hasEnded, isLive } from '../tasks/slots.ts'
import { joinersFilter } from './joiner-needs.ts'
import { leavePending } from './leave-pending.ts'
import { refusedNodeWait } from './refused-node-wait.ts'
import type { NodeTest, VolumePlacement } from './volume-placement.ts'

/** Maximum number of tasks that a pass places one by one. It is lower, because each such placement reads all nodes of the service. */
const MAX_SINGLES_PER_PASS = 20
/** Maximum length of the text that is stored with a task and says why other nodes were refused. */
const MAX_REFUSED_LENGTH = 100
/** How often the ages in the message of a task that waits for a volume are updated. */
const WAIT_TEXT_MS = 60_000
/** Retry delay for a task whose volume is part of another service's unanswered proposal. */
const SHARED_NAME_MS = 20
/** How often a task tries again while room is kept for a moving replica. No event tells when that room is free, so the task must poll. */
const KEPT_ROOM_POLL_MS = 5_000

export class PlacementPass {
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
  }

  run(tasks: readonly Task[]): void {
    const arriving = tasks.some(mayKeepRoom) ? this.#volumes.arrivingTasks(this.#view, []) : []
    const kept = stoppedForMoves(this.#view, arriving).filter((task) => this.#map.keepFor(task))
    for (const task of tasks) if (task.nodeId) this.#confirm(task)
    const free = tasks.filter((task) => !task.nodeId && !this.#waitsForRefusedNode(task))
    for (const [, group] of groupBy(free, (task) => task.specVersion)) this.#place(group)
    for (const { id, nodeId } of kept)
      if (this.proposed.get(id)?.nodeId !== nodeId) this.#map.confirm(id, nodeId, this.#view)
    if (kept.length > 0 && this.unplaced) this.#requeueIn(KEPT_ROOM_POLL_MS)
  }

  #waitsForRefusedNode(task: Task): boolean {
    const text = refusedNodeWait(this.#view, task, this.#volumes)
    if (text !== undefined) this.#leave(task, text, true, { For: 'volume' })
    return text !== undefined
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
    const isHeld = heldComposeFolders(this.#view, first).length > 0
    const hasBindData =
      avoidsEmpty || isHeld || writtenPaths(first).length > 0 || sharedPaths(this.#view, first).length > 0
    const hasFormerNode = formerNodePreference(first).length > 0
    const hasFilter = (task: Task): boolean => this.#volumes.volumeFilter(this.#view, task, []) !== undefined
    // Only some replicas may have a mount for their written files.
    const isBound = group.some((task) => task.spec.ContainerSpec?.Mounts?.length && hasFilter(task))
    if (isInPod || hasBindData || hasFormerNode || isBound) {
      const replacing = [...groupBy(tasks.filter(isLive), ({ slot }) => slot).values()]
        .filter(({ length }) => length > 1)
        .flat()
      for (const task of group) {
        // If a task is put off to the next pass, put off the later replicas too. That task may have to run where its data is. Replicas
        // that were placed before it could take the same node, and the service would not be spread.
        if ((this.againAtMs ?? Infinity) <= this.#nowMs + SHARED_NAME_MS) return
        // An old task counts on its node until its successor has a node, because that successor may have to stay with the data there.
        // Otherwise the node would look free, and this task could join it.
        this.#replaced = replacedTasks(
          replacing.filter(({ id, nodeId }) => id === task.id || nodeId || this.proposed.has(id)),
        )
        this.#placeWithVolumes(task, [...filtersOfSlot(this.#view, task), ...forJoiners(task)])
      }
      return
    }
    this.#replaced = replacedTasks(tasks)
    const shared = sharedFilters(this.#view, first)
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
    // Preferences apply only if no data ties the task to a node, and no node has rejected it. Otherwise a preference could send the
    // task to the rejecting node again and again.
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
          folderPreferences(this.#view, task),
          formerNodePreference(task),
          sharedBindPreferences(this.#view, task),
          replicaPreference(this.#view, task),
          filledSourcePreference(this.#view, task),
          logPreference(this.#view, task),
          diskPreference(this.#view, task),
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
    this.units.push(...leavePending(task, error, this.#nowMs, wait))
  }
}

/** Joins two lists of preferences. The second decides only among the nodes that the first finds equally good. */
function combined(first: readonly NodeTest[], second: readonly NodeTest[]): readonly NodeTest[] {
  const refined = (test: NodeTest): readonly NodeTest[] => second.map((other) => (info) => test(info) && other(info))
  return [...first.flatMap((test) => [...refined(test), test]), ...second]
}

function hasJoiners(view: StoreView, { serviceId }: Task): boolean {
  const service = view.get('service', serviceId)
  return service !== undefined && joinersOf(view, service).length > 0
}
