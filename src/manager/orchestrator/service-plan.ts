// Collects the changes of one pass over a service. A pass writes each task and the service at most once; further changes wait for the next
// pass, which follows as soon as these changes are applied.

import { isEndedByNode } from '../../api/convergence/failure-series.ts'
import { isBeforeTurn, serves } from '../../api/convergence/slot-task.ts'
import { type NextImageState, nextImageOn } from '../../api/images/next-image.ts'
import type { Cluster, MoveReason, Node, Service, Task, Volume } from '../../api/objects.ts'
import { compareTaskStates, type ServiceSpec, type TaskState } from '../../api/spec.ts'
import { isYetToListen } from '../../api/tasks/listening.ts'
import type { Random } from '../../lib/random.ts'
import type { Stall } from '../../lib/time/awake-clock.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { givingWay } from '../addresses/giving-way.ts'
import type { Decision, ReconcileContext } from '../loop/controller.ts'
import { packChanges } from '../loop/pack-changes.ts'
import { statusAfter } from '../loop/task-status.ts'
import { endOfWait } from '../loop/waits.ts'
import { withRejections } from '../placement/rejections.ts'
import { tasksInSlotOf } from '../placement/slot-room.ts'
import { hasUntriedNode, needsEndOfPredecessor } from '../scheduler/successor-placement.ts'
import { type Change, MAX_CHANGES_PER_ENTRY, type StoreView, updateTo } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { withVolumeOfSlot } from '../tasks/database-volumes.ts'
import { withLiveSpecs } from '../tasks/live-specs.ts'
import { lossOf, objectChecks } from '../tasks/lost-objects.ts'
import { isMigration, isRunningMigration, isToBeRepeated } from '../tasks/migrations.ts'
import { isBypassedAsMissing } from '../tasks/missing-node.ts'
import { hasLostNetwork } from '../tasks/pods.ts'
import { currentTasks, shouldRestart } from '../tasks/restart-policy.ts'
import { ServerGap, stopsServers } from '../tasks/server-gap.ts'
import { serverStepOf } from '../tasks/server-steps.ts'
import { currentUpdateSettings, isJob, serviceKind, type UpdateSettings } from '../tasks/service-settings.ts'
import { hasClients } from '../tasks/serving.ts'
import { isDown, isLive, isOlder, isOnTrial, isRunning, mayRun, type Slot } from '../tasks/slots.ts'
import { stopAtField } from '../tasks/stop-time.ts'
import { DirtyTasks } from '../tasks/task-dirty.ts'
import { isPaused, isUnderWay, progressOf, startsFirst, waitsForPort } from '../tasks/update-run.ts'
import { AwaitedPorts, type ExpectedPorts } from './awaited-ports.ts'
import { continuedLog } from './continued-log.ts'
import { FirstStart, isInFirstStart } from './first-start.ts'
import { givenGraceField, joinersWithGrace } from './given-grace.ts'
import { asOfTask, isRepeatable } from './kept-version.ts'
import { type NewTask, newTask } from './new-task.ts'
import { MoveReasons, movingVolume, partnersOf } from './reasons.ts'
import type { ServiceTies, VolumeTies } from './service-ties.ts'
import { SuccessorRoom } from './successor-room.ts'
import { withTasksBeside } from './tasks-beside.ts'

/** Maximum number of changes in one pass, so that a pass stays short. The remaining changes follow in the next pass. */
const MAX_CHANGES = 300
/**
 * Maximum number of a service's tasks that are starting at the same time. An engine starts about ten tasks a second, so a higher limit
 * would not be faster, but a mistyped number of replicas would fill the managers' memory before anybody could correct it.
 */
const MAX_STARTING = 1_000
const STARTING_PAUSE_MS = 500

export class ServicePlan {
  readonly service: Service
  readonly nowMs: number
  readonly stalls: readonly Stall[]
  readonly steadySinceMs: number | undefined
  readonly room: SuccessorRoom
  readonly serverGap: ServerGap
  /** those of the rollback while there is one */
  readonly settings: UpdateSettings
  /** what the tasks of the current update have in `origin.updateId` */
  readonly updateId: string
  /** Both also hold for a rollback. */
  readonly isUpdating: boolean
  readonly isPaused: boolean
  readonly #reasons: MoveReasons
  readonly #view: StoreView
  readonly #volumes: VolumeTies
  readonly #cluster: Cluster | undefined
  readonly #random: Random
  readonly #dirty: DirtyTasks
  readonly #firstStart: FirstStart
  readonly #ties: ServiceTies
  /** by spec version */
  readonly #ports = new Map<number, AwaitedPorts>()
  readonly #units: (readonly Change[])[] = []
  /** the ids of the objects that this pass writes */
  readonly #written = new Set<string>()
  #changes = 0
  #requeueAtMs: number | undefined
  #isIrreversible = false
  #startsFirst: boolean | undefined
  #isUntried: boolean | undefined
  #slotsWithData: readonly number[] | undefined

  constructor(
    view: StoreView,
    service: Service,
    { nowMs, random, stalls = [], steadySinceMs }: ReconcileContext,
    ties: ServiceTies,
  ) {
    this.service = service
    this.nowMs = nowMs
    this.stalls = stalls
    this.steadySinceMs = steadySinceMs
    this.room = new SuccessorRoom(view, service, ties.volumes)
    this.settings = currentUpdateSettings(service)
    this.updateId = progressOf(service)?.id ?? `v${service.specVersion}`
    this.isUpdating = isUnderWay(service.updateStatus?.State)
    this.isPaused = isPaused(service.updateStatus?.State)
    this.serverGap = new ServerGap(view)
    this.#reasons = new MoveReasons(view, service, ties.volumes, this.serverGap)
    this.#view = view
    this.#volumes = ties.volumes
    this.#cluster = view.cluster()
    this.#random = random
    this.#dirty = new DirtyTasks(service)
    this.#firstStart = new FirstStart(view, service)
    this.#ties = ties
  }

  node(nodeId: string): Node | undefined {
    return this.#view.get('node', nodeId)
  }

  /** All tasks of the service, as they were before this pass. */
  storedTasks(): readonly Task[] {
    return this.#view.tasksOfService(this.service.id)
  }

  /** The slot's live tasks or, if the restart policy has given up, its last one. A vacant slot has none. */
  currentTasks(slot: Slot): readonly Task[] {
    return currentTasks(this.service, slot)
  }

  /** Whether the node is in touch with the leader and its peers. */
  isHeard(nodeId: string): boolean {
    const node = this.node(nodeId)
    return node?.status.state === 'ready' && !isBypassedAsMissing(node) && this.#ties.hasSession?.(nodeId) !== false
  }

  slotName({ serviceName, slot, nodeId }: Task): string {
    return `${serviceName}.${slot > 0 ? slot : this.node(nodeId)?.description.Hostname || nodeId}`
  }

  /** Whether the task's node is down or was removed. */
  hasLostNode(task: Task): boolean {
    return task.nodeId !== '' && isDown(this.node(task.nodeId)) && !this.isRunningMigration(task)
  }

  reasonToMove(task: Task): MoveReason | undefined {
    return this.#reasons.of(task)
  }

  /** Whether the task cannot stay where it is. A rebalancing only prefers another node. */
  mustMove(task: Task): boolean {
    const kind = this.#reasons.of(task)?.kind
    return kind !== undefined && kind !== 'rebalance'
  }

  /** The replicas of other services that stop together with this one, each with a plan of its service that is only for reading. */
  partnersOf(task: Task): readonly (readonly [ServicePlan, Task])[] {
    const context = { nowMs: this.nowMs, random: this.#random }
    return partnersOf(this.#view, task).flatMap((partner) => {
      const service = partner.serviceId === task.serviceId ? undefined : this.#view.get('service', partner.serviceId)
      if (!service || serviceKind(service.spec) !== 'replicated') return []
      return [[new ServicePlan(this.#view, service, context, this.#ties), partner] as const]
    })
  }

  /** Makes the store refuse a stop if the move of volumes has ended meanwhile. */
  moveChecks(moveId: string | undefined): readonly Change[] {
    const volume = moveId === undefined ? undefined : movingVolume(this.#view, moveId)
    return volume ? [unchanged(volume)] : []
  }

  /** Whether the task was rejected and should be retried at once on a node that has not rejected the spec yet. */
  retriesElsewhere(task: Task): boolean {
    if (task.status.state !== 'rejected' || !isLive(task) || this.changesVersion(task)) return false
    const ofSlot = this.#view.tasksOfSlot(task.serviceId, task.slot)
    return shouldRestart(this.service, task, ofSlot) && hasUntriedNode(this.#view, task, this.#volumes)
  }

  needsEndOfPredecessor(successor: Task): boolean {
    return needsEndOfPredecessor(this.#view, successor, this.#volumes)
  }

  /** Whether the node of the task that the successor replaces has the successor's image. */
  imageFor({ serviceId, slot, nodeId }: Task): NextImageState {
    const isOld = (task: Task): boolean => isRunning(task) && (slot > 0 || task.nodeId === nodeId)
    const old = this.#view.tasksOfSlot(serviceId, slot).find(isOld)
    return old ? nextImageOn(old, this.service, this.node(old.nodeId)) : 'unknown'
  }

  /** Whether the service is a migration, which must run once and to completion (tasks/migrations.ts). */
  get isMigration(): boolean {
    return isMigration(this.#view, this.service)
  }

  /**
   * Whether the task is a running migration, which keeps its node, never counts as outdated, and is not told to shut down. False for the
   * task of a `pre_start` step, whose rules are in jobs.ts.
   */
  isRunningMigration(task: Task): boolean {
    return !task.standsFor && isRunningMigration(this.#view, task)
  }

  /** Whether the task is a running migration with an outdated spec. An update can replace it only after it has ended. */
  isOutdatedMigration(task: Task): boolean {
    return this.#dirty.has(task, this.node(task.nodeId)) && this.isRunningMigration(task)
  }

  /** The slots that have volume data, the one with the oldest data first. */
  slotsWithData(): readonly number[] {
    this.#slotsWithData ??= this.#volumes.slotsWithData(this.#view, this.service)
    return this.#slotsWithData
  }

  /** The volumes and directories that belong to the task's replica alone. */
  dataOf(task: Task): readonly Volume[] {
    return this.slotsWithData().includes(task.slot) ? this.#view.volumesOfSlot(task.serviceName, task.slot) : []
  }

  isDataTakenOver(task: Task): boolean {
    return this.#volumes.isDataTakenOver(this.#view, task)
  }

  /** Whether a new task starts before the one that it replaces stops. */
  get startsFirst(): boolean {
    this.#startsFirst ??= startsFirst(this.#view, this.service)
    return this.#startsFirst
  }

  /** When half the time limit of the service's release is over; Infinity without one. Clients of 0.9.0 give up at that limit by their own clock. */
  get releaseHalfTimeMs(): number {
    const release = this.#view.get('release', this.service.releaseId ?? '')
    return release?.timeoutMs ? parseTime(release.meta.createdAt) + release.timeoutMs / 2 : Infinity
  }

  nodes(): readonly Node[] {
    return this.#view.list('node')
  }

  /** Whether the service's spec has changed in a relevant way since the task was created. */
  isDirty(task: Task): boolean {
    if (this.#dirty.has(task, this.node(task.nodeId))) return !this.isRunningMigration(task)
    return isToBeRepeated(this.#view, this.service, task)
  }

  /** Whether the task is outdated, but its successor gets the same version, because the new one is in doubt (kept-version.ts). */
  keepsVersion(task: Task): boolean {
    const { service } = this
    const isInDoubt = this.isPaused || waitsForPort(service) || (this.isUntried && this.#isLostBeforeTurn(task))
    if (!isInDoubt) return false
    // A copy that differs only in the placement stays a copy, even if it has landed on a node that meets the new constraints.
    const isOld = task.hasKeptVersion ? this.#dirty.has(task, undefined) : this.isDirty(task)
    return isOld && isRepeatable(this.#view, service, task)
  }

  /** Whether the task is a copy of an old version, and its slot still keeps that version. */
  isKeptCopy(task: Task): boolean {
    return task.hasKeptVersion === true && this.keepsVersion(task)
  }

  /** Whether an update is under way, and no task has shown yet that its version works. */
  get isUntried(): boolean {
    this.#isUntried ??=
      this.service.updateStatus?.State === 'updating' &&
      !this.storedTasks().some((task) => serves(task) && !isYetToListen(task) && !this.isDirty(task))
    return this.#isUntried
  }

  /** Whether the task has just lost its node or its pod, and no later task has begun in its slot. */
  #isLostBeforeTurn(task: Task): boolean {
    const isLost = this.hasLostNode(task) || isEndedByNode(task) || hasLostNetwork(task)
    const hasBegun = (one: Task): boolean => isOlder(task, one) && !isBeforeTurn(one) && !this.isDirty(one)
    return isLive(task) && isLost && !isOnTrial(task) && !tasksInSlotOf(this.#view, task).some(hasBegun)
  }

  /** Whether the task is outdated, and its successor gets the service's current spec. */
  changesVersion(task: Task): boolean {
    return this.isDirty(task) && !this.keepsVersion(task)
  }

  /** Names a removed secret, config or network without which no task of the spec can start. */
  lossOf(spec: ServiceSpec | undefined): string | undefined {
    return lossOf(this.#view, spec)?.text
  }

  objectChecks(spec: ServiceSpec): readonly Change[] {
    return objectChecks(this.#view, spec)
  }

  /** A random number from 0 up to 1, to spread events over time. */
  fraction(): number {
    return this.#random.float()
  }

  newId(): string {
    return this.#random.id()
  }

  /** Adds changes that are applied together. */
  add(...changes: readonly Change[]): void {
    if (changes.length === 0) return
    this.#units.push(changes)
    this.#changes += changes.length
    for (const change of changes) if (change.kind === 'update') this.#written.add(change.object.id)
  }

  /** Writes the task, unless this pass is full or has written it already. */
  note(task: Task): void {
    if (!this.#written.has(task.id) && !this.isFull) this.add(updateTo(task))
  }

  get isEmpty(): boolean {
    return this.#changes === 0
  }

  get isFull(): boolean {
    if (this.#changes < MAX_CHANGES) return false
    this.requeueAt(this.nowMs)
    return true
  }

  /** Whether the maximum number of starting tasks is reached. If it is, another pass follows after a short pause. */
  isCrowded(starting: number): boolean {
    if (starting < MAX_STARTING) return false
    this.requeueAt(this.nowMs + STARTING_PAUSE_MS)
    return true
  }

  /** Whether that time is ahead. If so, another pass follows then. */
  isBefore(atMs: number): boolean {
    if (atMs > this.nowMs) this.requeueAt(atMs)
    return atMs > this.nowMs
  }

  /** Whether a wait that began at a stored time still lasts. If so, another pass follows at its end. */
  isWithin(since: string, durationMs: number): boolean {
    return this.isBefore(endOfWait(parseTime(since), durationMs, this.nowMs))
  }

  requeueAt(atMs: number): void {
    this.#requeueAtMs = Math.min(this.#requeueAtMs ?? Number.POSITIVE_INFINITY, atMs)
  }

  updateService(change: Partial<Service>, ...together: readonly Change[]): void {
    const givers = change.spec ? givingWay(this.#view, [change.spec]) : []
    this.add(
      ...givers.map(updateTo),
      updateTo(withLiveSpecs(this.#view, this.service, { ...this.service, ...change })),
      ...together,
    )
  }

  /** The desired state of a task that should run. */
  get runningState(): TaskState {
    return isJob(this.service.spec) ? 'complete' : 'running'
  }

  /** @param before the task that the slot had until now; the new task gets its version if the slot keeps that */
  create(request: Omit<NewTask, 'id'>, before?: Task): Change {
    const kept = before && this.keepsVersion(before) ? asOfTask(this.service, before) : undefined
    const service = withVolumeOfSlot(this.#view, kept ?? this.service, request.slot)
    this.#isIrreversible ||= this.isMigration
    const bare = newTask(service, this.#cluster, { id: this.newId(), index: this.#view.index, ...request }, this.nowMs)
    const log = continuedLog(service, bare, before ?? this.#view.get('task', request.origin.predecessorId ?? ''))
    const task = this.#inTurnOnData(service, withTasksBeside(this.#view, service, { ...bare, ...log }))
    const object: Task = kept ? { ...task, endpoint: kept.endpoint, hasKeptVersion: true } : task
    return { kind: 'create', object: withRejections(this.#view, this.withPorts(object)) }
  }

  /** A release's server step is only prepared at first, and so is a server whose data a step has. */
  #inTurnOnData(service: Service, bare: Task): Task {
    const serverStep = serverStepOf(this.#view, service, bare)
    const task = serverStep ? { ...bare, serverStep } : bare
    return stopsServers(task) || this.serverGap.stepFor(task) ? { ...task, desiredState: 'ready' } : task
  }

  /** The task with the ports on which it is expected to listen, according to the current state. */
  withPorts(task: Task): Task {
    return this.#withFirstStart(task.origin ? expecting(task, this.#portsOf(task).of(task.origin)) : task)
  }

  /** Ends or shortens the task's wait for ports that no serving replica offers any more. */
  revisePorts(task: Task): void {
    const ports = this.#portsOf(task).revised(task)
    if (ports) this.note(expecting(task, ports))
  }

  /** Lets a task that does not serve yet follow a later release, or a change of its service's label or neighbours. */
  reviseFirstStart(task: Task): void {
    const next = isInFirstStart(task) ? this.#withFirstStart(task) : task
    if (next !== task) this.note(next)
  }

  #withFirstStart(task: Task): Task {
    if (task.hasKeptVersion || this.isDirty(task)) return task
    return this.#firstStart.applyTo(task, () => this.#portsOf(task).ofPredecessor(task))
  }

  #portsOf(task: Task): AwaitedPorts {
    const service = task.hasKeptVersion ? asOfTask(this.service, task) : this.service
    const ports = this.#ports.get(service.specVersion) ?? new AwaitedPorts(this.#view, service, this.#ties)
    this.#ports.set(service.specVersion, ports)
    return ports
  }

  update(task: Task, change: Partial<Task>): Change {
    return updateTo({ ...task, ...change })
  }

  /**
   * Tells the task to stop, unless it was already told. If no worker has seen the task yet, also sets its final state, because no worker
   * would report it.
   */
  stop(task: Task, desiredState: 'shutdown' | 'remove', change: Partial<Task> = {}): readonly Change[] {
    if (compareTaskStates(task.desiredState, desiredState) >= 0) return []
    if (desiredState === 'shutdown' && this.isRunningMigration(task)) return []
    if (hasClients(task)) this.#isIrreversible = true
    const unknown = desiredState === 'shutdown' && this.#mayReturn(task) && { unknownSince: formatTime(this.nowMs) }
    const grace = givenGraceField(this.#view, this, task, desiredState)
    const update = this.update(task, {
      ...grace,
      ...change,
      ...(unknown || stopAtField(task, this.nowMs)),
      desiredState,
    })
    if (desiredState === 'remove' || compareTaskStates(task.status.state, 'assigned') >= 0)
      return [update, ...joinersWithGrace(this.#view, task, grace)]
    const status = statusAfter(task, { state: 'shutdown', message: 'shutdown' }, this.nowMs)
    return [update, { kind: 'task-status', taskId: task.id, status }]
  }

  /** Whether the task may be running on a silent node. One-off commands and `pre_start` steps have ended for their callers by then. */
  #mayReturn(task: Task): boolean {
    const node = this.node(task.nodeId)
    if (!node || !isDown(node)) return false
    return mayRun(task) && task.desiredState !== 'ready' && !task.standsFor && !task.oneOff
  }

  decision(): Decision {
    if (this.#units.length > 0) this.requeueAt(this.nowMs)
    // Neither a stop nor the start of a migration can be taken back, so the store must refuse them if a user has changed the service since
    // this pass read it. A write of the service has that effect too.
    const checks = this.#isIrreversible && !this.#written.has(this.service.id) ? [unchanged(this.service)] : []
    const packed = packChanges(this.#units, MAX_CHANGES_PER_ENTRY - checks.length)
    return { transactions: packed.map((changes) => [...checks, ...changes]), requeueAtMs: this.#requeueAtMs }
  }
}

function expecting({ publicPorts: _before, hasNoModel: _lacked, ...task }: Task, ports: ExpectedPorts): Task {
  return { ...task, ...ports }
}
