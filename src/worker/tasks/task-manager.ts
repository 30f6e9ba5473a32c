// Keeps each task's container in the state that the managers want: asks nextStep, lets the executor run the step, reports the
// status, and repeats this whenever the assignment or the container changes. Each task has one step at a time.

import { isDeepStrictEqual } from 'node:util'
import type { OverlayEndpoint } from '../../api/data-plane.ts'
import { LEVELS } from '../../api/feature-levels.ts'
import { type HookPhase, taskHooks } from '../../api/hooks/task-hooks.ts'
import type { NextImageReport, Task, TaskStatus } from '../../api/objects.ts'
import type { NodeStatusJson } from '../../api/observe/own-restarts.ts'
import { checksReadiness, drainTimeMs, firstStartMs } from '../../api/service-labels.ts'
import { type BindSourceStates, compareTaskStates, isTerminal, isToRun } from '../../api/spec.ts'
import { TIMES } from '../../api/times.ts'
import { backoffMs, jitteredMs } from '../../lib/async/backoff.ts'
import { Scope, untilAborted } from '../../lib/async/scope.ts'
import { AssertionError, assert, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { realClock } from '../../lib/time/awake-clock.ts'
import { type Clock, formatTime, parseTime, type Timer } from '../../lib/time/clock.ts'
import type { DataPlane } from '../../overlay/control/client.ts'
import {
  type ContainerWatcher,
  type Executor,
  type ObservedContainer,
  type ResolvedTask,
  taskFailed,
} from '../executor.ts'
import type { Contact, LeaderContact } from '../session/leader-contact.ts'
import type { Welcome } from '../session/session.ts'
import { hasConflictingWriter, type RunningTask, takesOver } from '../volumes/conflicting-writer.ts'
import { KeyedMutex } from '../volumes/keyed-mutex.ts'
import { type NodeVolumes, volumeGone } from '../volumes/node-volumes.ts'
import { type Exclusion, exclusionOf, failuresWith, policyAllows } from './may-restart.ts'
import { ALONE, failure, nextStep, type Step, type TaskView, UNHEALTHY } from './next-step.ts'
import { nodeTaskJson } from './node-status.ts'
import { type OwnerState, ownerState } from './owner-state.ts'
import { PortWatch } from './port-watch.ts'
import { awaitsRestart, enter, type Outage, refusalOf, restartStep, withRestart } from './restart-step.ts'
import { isSecondServer, mayKeepData, ServerWatch } from './server-watch.ts'
import { type CauseView, secretsOf, statusCause, unhealthyCause } from './status-cause.ts'
import { type LastKnown, mayComplete } from './without-engine.ts'

export interface TaskManagerOptions {
  readonly executor: Executor
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  /** collects the objects that the task's container needs; returns undefined while one of them has not arrived */
  readonly resolve: (task: Task) => ResolvedTask | undefined
  /**
   * Called when a task's status has changed.
   * @param unhealthy the container is being stopped because its health check failed
   */
  readonly onStatus: (task: Task, status: TaskStatus, unhealthy: boolean) => void
  /** tells when a task's connections are idle; undefined if the node has no data plane, so that tasks stop without draining */
  readonly dataPlane?: Pick<DataPlane, 'drained'> | undefined
  readonly volumes?: Pick<NodeVolumes, 'absence' | 'beginWriting' | 'hasCopies'> | undefined
  /** tells what this node has at the paths that its tasks bind */
  readonly bindSources?: () => BindSourceStates | undefined
  /** tells how recently a leader has answered; undefined: all tasks may run without a leader */
  readonly contact?: Pick<LeaderContact, 'within'>
  /** Called when a container has ended or a task was removed. */
  readonly onEnded?: () => void
  /** Resolves when the started container of an HTTP proxy can take requests. Throws as an executor does. */
  readonly proxyReady?: (taskId: string, signal: AbortSignal) => Promise<void>
}

type Effect = Exclude<Step, { kind: 'rest' | 'report' | 'forget' }>

/** The parts of a status that may change while its state stays. */
type Facts = Pick<
  TaskStatus,
  | 'cause'
  | 'databaseTarget'
  | 'databasePath'
  | 'isNotReady'
  | 'checkWaitMs'
  | 'imageStartPeriodMs'
  | 'listeningPorts'
  | 'quickPorts'
  | 'missedPorts'
  | 'isOnLoopback'
>

interface Entry {
  readonly taskId: string
  /**
   * The task as the managers have assigned it. undefined for a container that was found on this node without an assignment; after a restart
   * of the worker, the assignment may still arrive.
   */
  task: Task | undefined
  status: TaskStatus
  assigned: boolean
  unhealthy: boolean
  /** true once no node sends new connections to the task's end point any more */
  withdrawn: boolean
  drained: boolean
  readonly endedHooks: Set<HookPhase>
  hasStep: boolean
  hasTriedStart: boolean
  /** true for a job that an earlier worker has left ready: that worker may have started it before it stored the next status */
  isInDoubt: boolean
  isDeferred: boolean
  /** what the task was prepared from; kept until it starts, because managers withdraw the secrets of a driver once the task is ready */
  resolved: ResolvedTask | undefined
  /** how many steps have failed with PREPARATION_LOST */
  losses: number
  /** true while the container's stop waits for the tasks that have joined its network namespace */
  awaitsJoiners: boolean
  container: TaskView['container']
  /** the container as the engine last reported it; used only while `container` is 'unknown' */
  lastSeen: ObservedContainer | undefined
  performing: (Effect & { readonly abort: AbortController }) | undefined
  failuresInRow: number
  retry: Timer | undefined
  /** timer for the next check of the contact with a leader, if the task must stop without that contact */
  watch: Timer | undefined
  /** watches the ports on which the container listens; set while the container runs and may get traffic */
  ports: PortWatch | undefined
  /** looks for other database servers on the task's data; set while the task has a container and may have data */
  server: ServerWatch | undefined
  outage: Outage | undefined
  /** timer for the end of a restart's delay */
  delay: Timer | undefined
}

const RETRY_MS = { first: 200, max: 15_000 }
/**
 * How long a stopping task waits for the message that its end point is withdrawn. Managers send this message within a minute, even if some
 * nodes do not answer. Some older managers never send it, so the limit for them is short.
 */
const WITHDRAWAL_MAX_MS = 90_000
const OLDER_WITHDRAWAL_MAX_MS = 1_000
/** A task's connections count as idle after this time without a packet. */
export const QUIET_MS = 500

/** How often `pre_stop` is retried while the engine does not answer, before the task stops without it. */
const PRE_STOP_RETRIES = 3

/** How often a task is prepared again because something that it needs was removed in the middle of a step. */
const LOSSES_MAX = 5

/** Key in `#waiting` for callers that wait until this node has no task left. */
const ANY = ''

const NO_STATUS: TaskStatus = { state: 'new', timestamp: '', message: '', error: '', container: undefined, ports: [] }

export class TaskManager implements ContainerWatcher {
  readonly #options: TaskManagerOptions
  readonly #log: Log
  readonly #entries = new Map<string, Entry>()
  readonly #scope = new Scope()
  readonly #waiting = new Map<string, Set<() => void>>()
  /** tasks whose start waits until another container has stopped writing to their volumes, or whose stop waits for their joiners */
  readonly #heldBack = new Set<Entry>()
  /** tasks that run in the network namespace of another task, and so depend on its changes */
  readonly #joiners = new Set<Entry>()
  /** The containers that somebody has started again after their end. Their tasks ignore that until a successor needs the data. */
  readonly #startedAgain = new Map<Entry, ObservedContainer>()
  readonly #serverStarts = new KeyedMutex()
  /** Whether the containers' states are known: true from the engine's list of containers until the engine stops answering. */
  #listed = false
  #confirmed = false
  #isHeld = false
  #withdrawalMaxMs = WITHDRAWAL_MAX_MS
  /**
   * Whether the leader stores the listening ports of tasks. They are reported only then: an older leader would drop them, and no later
   * leader would ask for them again.
   */
  #leaderKeepsPorts = false
  /** the same for `databaseTarget` */
  #leaderKeepsServers = false
  /** since when the worker has no session; undefined while it has one */
  #alone: { readonly sinceMs: number; readonly since: string } | undefined

  constructor(options: TaskManagerOptions) {
    this.#options = options
    this.#log = options.log
    this.sessionEnded()
  }

  /** Runs until `signal` aborts or `close` is called; rejects if an invariant is broken. */
  async run(signal: AbortSignal): Promise<void> {
    this.#scope.spawn('stop', () => untilAborted(signal))
    await this.#scope.wait()
  }

  async close(): Promise<void> {
    for (const entry of this.#entries.values()) {
      entry.retry?.cancel()
      entry.watch?.cancel()
      entry.delay?.cancel()
      entry.ports?.close()
      entry.server?.close()
      entry.performing?.abort.abort()
    }
    await this.#scope.close()
  }

  /**
   * Assigns a task, or changes its assignment.
   * @param known the status from before a restart of the worker
   */
  assign(task: Task, known?: { readonly status: TaskStatus; readonly unhealthy: boolean }): void {
    const entry = this.#entries.get(task.id) ?? this.#insert(task.id, this.#listed ? 'absent' : 'unknown')
    const returning = entry.task === undefined
    entry.task = task
    entry.assigned = true
    if (task.joinedTaskId !== undefined) this.#joiners.add(entry)
    if (returning && known) {
      entry.status = known.status
      entry.unhealthy = known.unhealthy
    }
    // The managers' status is newer if the worker has lost its stored state, or if the managers have declared the task ORPHANED.
    if (entry.status === NO_STATUS || compareTaskStates(task.status.state, entry.status.state) > 0)
      entry.status = task.status
    if (returning && awaitsRestart(entry.status)) entry.outage = this.#outage(task, entry.status, entry.status)
    // An earlier worker may have asked for the start, and its request outlives it.
    if (returning && compareTaskStates(entry.status.state, 'starting') >= 0) entry.hasTriedStart = true
    if (returning && entry.status.state === 'ready') entry.isInDoubt = mayComplete(task)
    this.#changed(entry)
  }

  /** Call this when the managers do not list the task any more. Stops the task, and removes its container and files. */
  unassign(taskId: string): void {
    const entry = this.#entries.get(taskId)
    if (!entry) return
    entry.assigned = false
    this.#changed(entry)
  }

  sessionBegan({ tellsWithdrawals, featureLevel = LEVELS.basics }: Welcome): void {
    this.#alone = undefined
    this.#leaderKeepsPorts = featureLevel >= LEVELS.listeningPorts
    this.#leaderKeepsServers = featureLevel >= LEVELS.soleServers
    this.#withdrawalMaxMs = tellsWithdrawals ? WITHDRAWAL_MAX_MS : OLDER_WITHDRAWAL_MAX_MS
    for (const { taskId, performing } of this.#sorted()) if (performing?.kind === 'drain') this.#wake(taskId)
  }

  sessionEnded(): void {
    const { clock } = this.#options
    this.#alone = { sinceMs: clock.nowMs(), since: formatTime(clock.wallMs()) }
    for (const entry of this.#sorted()) if (entry.outage) this.#poke(entry)
  }

  /** Call this when the managers have stored a status. Unlike the answer to a heartbeat, that shows that the leader has a quorum. */
  acknowledged(taskId: string, status: TaskStatus): void {
    const entry = this.#entries.get(taskId)
    if (!entry?.outage || !awaitsRestart(status)) return
    entry.outage = { ...entry.outage, hasLeader: true }
    this.#poke(entry)
  }

  /** Call this when no node sends new connections to these tasks any more. */
  withdrawn(taskIds: readonly string[]): void {
    for (const id of taskIds) {
      const entry = this.#entries.get(id)
      if (!entry) continue
      entry.withdrawn = true
      this.#wake(id)
    }
  }

  /**
   * Returns a test of whether another task's container still runs here with an end point's address. The managers may consider that
   * task ended, and have given its address to a new task.
   */
  occupancy(): (endpoint: OverlayEndpoint) => boolean {
    const lingering = [...this.#entries.values()].filter(({ assigned, status, hasStep, container }) => {
      const runs = hasStep || (typeof container === 'object' && container.state === 'running')
      return runs && (!assigned || isTerminal(status.state))
    })
    return ({ networkId, addresses, taskId }) =>
      lingering.some((entry) => {
        const own = (entry.task?.attachments ?? []).filter((attachment) => attachment.networkId === networkId)
        const has = (cidr: string): boolean => addresses.includes(cidr.split('/')[0] ?? '')
        return entry.taskId !== taskId && own.some((one) => one.addresses.some(has))
      })
  }

  /** Call this when the complete assignments have arrived. From then on, containers without a task are removed. */
  confirm(): void {
    this.#confirmed = true
    for (const entry of this.#entries.values()) entry.outage &&= { ...entry.outage, hasLeader: true }
    this.pokeAll()
  }

  /**
   * Call this when the worker is about to stop. From then on, no step begins and no exit is reported. Otherwise a task that ends because
   * the machine shuts down would count as failed, wait for its restart delay, and could be scheduled on this node again.
   */
  hold(): void {
    this.#isHeld = true
  }

  /** Decides the next step of all tasks again. Call this when an object has arrived that some tasks may need. */
  pokeAll(): void {
    for (const entry of this.#sorted()) this.#poke(entry)
  }

  status(taskId: string): TaskStatus | undefined {
    return this.#entries.get(taskId)?.status
  }

  /** Whether the task's container may start again if it has ended. */
  mayRestart(taskId: string): boolean {
    const entry = this.#entries.get(taskId)
    if (!entry?.assigned || entry.status.state !== 'running') return false
    return desiredOf(entry) === 'running' && !this.#exclusion(entry)
  }

  nodeStatus(): NodeStatusJson {
    const Tasks = this.#sorted().flatMap((entry) => {
      const { task, status, assigned } = entry
      if (!task || !assigned || !isToRun(task.desiredState)) return []
      const isAllowed = policyAllows(task, status, status.state !== 'complete', parseTime(status.timestamp))
      const hold = status.isStoppedByHand ? 'stopped' : entry.outage?.verdict === 'writer' ? 'writer' : undefined
      return nodeTaskJson(task, status, this.#exclusion(entry) ?? (isAllowed ? undefined : 'policy'), hold)
    })
    return { ...(this.#alone && { NoLeaderSince: this.#alone.since }), Tasks }
  }

  /** Adds to a running task's status whether this node has prefetched the image for the service's update. */
  reportNextImage(taskId: string, nextImage: NextImageReport): void {
    const entry = this.#entries.get(taskId)
    if (!entry?.task || entry.status.state !== 'running' || isDeepStrictEqual(entry.status.nextImage, nextImage)) return
    entry.status = later({ ...entry.status, nextImage })
    this.#options.onStatus(entry.task, entry.status, entry.unhealthy)
  }

  /** Ids of all tasks that may still have a container or files on this node. */
  taskIds(): ReadonlySet<string> {
    return new Set(this.#entries.keys())
  }

  /** Whether the task runs as far as the node knows, but the engine cannot show its container. */
  isUnseen(taskId: string): boolean {
    const entry = this.#entries.get(taskId)
    return entry?.container === 'unknown' && entry.status.state === 'running'
  }

  container(taskId: string): ObservedContainer | undefined {
    const container = this.#entries.get(taskId)?.container
    return typeof container === 'object' ? container : undefined
  }

  /**
   * Resolves when the task's container has started, or when it is clear that it never will. Readers of logs need this, because the engine
   * does not follow the log of a container that has not started.
   * @returns the container; undefined if the task will not get one
   */
  async waitForContainer(taskId: string, signal: AbortSignal): Promise<ObservedContainer | undefined> {
    for (;;) {
      const entry = this.#entries.get(taskId)
      if (!entry || signal.aborted) return undefined
      const container = this.container(taskId)
      const isOver = compareTaskStates(entry.status.state, 'running') > 0 || !entry.assigned
      if (isOver || (container && container.state !== 'created')) return container
      await this.#nextChange(taskId, signal)
    }
  }

  /** Resolves when the engine has listed its containers and no task is left, or when `signal` aborts. */
  async untilEmpty(signal: AbortSignal): Promise<void> {
    while (!signal.aborted && !(this.#listed && this.#entries.size === 0)) await this.#nextChange(ANY, signal)
  }

  onList(containers: readonly ObservedContainer[], withSteps: readonly string[] = []): void {
    this.#listed = true
    for (const taskId of withSteps) (this.#entries.get(taskId) ?? this.#insert(taskId, 'absent')).hasStep = true
    const seen = new Map(containers.map((container) => [container.taskId, container]))
    for (const container of containers) this.#observe(container)
    for (const entry of this.#sorted()) {
      // A container that is not listed is absent, unless a step is in progress, whose result may be newer than the list. An `unknown`
      // container becomes absent even then, because the step may fail and give no result.
      if (!seen.has(entry.taskId) && (!entry.performing || entry.container === 'unknown')) entry.container = 'absent'
      this.#changed(entry)
    }
    this.#wake(ANY)
  }

  onChange(container: ObservedContainer): void {
    this.#changed(this.#observe(container))
  }

  onGone(gone: Pick<ObservedContainer, 'taskId' | 'containerId'>): void {
    const entry = this.#entries.get(gone.taskId)
    if (typeof entry?.container !== 'object' || entry.container.containerId !== gone.containerId) return
    entry.container = 'absent'
    this.#changed(entry)
  }

  onLost(): void {
    this.#listed = false
    for (const entry of this.#entries.values()) {
      entry.lastSeen = lastSeen(entry)
      entry.container = 'unknown'
    }
  }

  lastKnown(): readonly LastKnown[] {
    return [...this.#entries.values()].map((entry) => {
      const { taskId, task, assigned, status, hasTriedStart, hasStep } = entry
      return { taskId, task: assigned ? task : undefined, status, container: lastSeen(entry), hasTriedStart, hasStep }
    })
  }

  /** Changes the error of a task that stays in its state. */
  setError(taskId: string, error: string): void {
    const entry = this.#entries.get(taskId)
    if (!entry?.task || this.#isHeld) return
    entry.status = later({ ...entry.status, error })
    this.#options.onStatus(entry.task, entry.status, entry.unhealthy)
  }

  /** Ends a task while the engine does not answer. If the engine shows its container later, the container is stopped. */
  giveUp(taskId: string, state: 'shutdown' | 'failed' | 'rejected', error: string): void {
    const entry = this.#entries.get(taskId)
    if (!entry || this.#isHeld) return
    if (state !== 'shutdown') entry.status = { ...entry.status, cause: { ...entry.status.cause, EndedByNode: true } }
    this.#report(entry, { kind: 'report', state, message: state === 'shutdown' ? state : entry.status.message, error })
    this.#changed(entry)
  }

  #insert(taskId: string, container: Entry['container']): Entry {
    const entry: Entry = {
      taskId,
      task: undefined,
      status: NO_STATUS,
      assigned: false,
      unhealthy: false,
      withdrawn: false,
      drained: false,
      endedHooks: new Set(),
      hasStep: false,
      hasTriedStart: false,
      isInDoubt: false,
      isDeferred: false,
      resolved: undefined,
      losses: 0,
      awaitsJoiners: false,
      container,
      lastSeen: undefined,
      performing: undefined,
      failuresInRow: 0,
      retry: undefined,
      watch: undefined,
      ports: undefined,
      server: undefined,
      outage: undefined,
      delay: undefined,
    }
    this.#entries.set(taskId, entry)
    return entry
  }

  #sorted(): readonly Entry[] {
    return [...this.#entries.values()].sort((a, b) => compareText(a.taskId, b.taskId))
  }

  #observe(container: ObservedContainer): Entry {
    const entry = this.#entries.get(container.taskId) ?? this.#insert(container.taskId, container)
    const before = entry.container
    const older =
      typeof before === 'object' &&
      before.containerId === container.containerId &&
      RANK[container.state] < RANK[before.state] &&
      !(container.state === 'running' && container.startedAt !== before.startedAt && hasRestartBegun(entry))
    if (!older) {
      entry.container = container
      this.#startedAgain.delete(entry)
    } else if (container.state === 'running' && container.startedAt !== before.startedAt)
      this.#startedAgain.set(entry, container)
    if (container.state !== 'created') {
      entry.hasTriedStart = true
      entry.resolved = undefined
    }
    return entry
  }

  /** Wakes everyone who waits for the task, ends the delay of a retry, and decides the next step. */
  #changed(entry: Entry): void {
    entry.retry?.cancel()
    entry.retry = undefined
    const { performing, container } = entry
    const runs = typeof container === 'object' && container.state === 'running'
    if (performing?.kind === 'prepare' && (!entry.assigned || compareTaskStates(desiredOf(entry), 'complete') > 0))
      performing.abort.abort()
    if (performing?.kind === 'drain' && !runs && container !== 'unknown') performing.abort.abort()
    this.#watchContact(entry)
    if (!runs) this.#options.onEnded?.()
    this.#poke(entry)
    this.#wake(entry.taskId)
  }

  #contact({ task }: Entry): Contact | undefined {
    return task?.stopAloneAfterMs === undefined ? undefined : this.#options.contact?.within(task.stopAloneAfterMs)
  }

  #watchContact(entry: Entry): void {
    entry.watch?.cancel()
    const contact = this.#contact(entry)
    const isOver = isTerminal(entry.status.state) || this.#entries.get(entry.taskId) !== entry
    if (!contact || isOver || this.#scope.signal.aborted) return
    const { performing } = entry
    if (contact.kind === 'lost' && performing?.kind === 'drain') performing.abort.abort()
    const delayMs = Math.min(Math.ceil(contact.leftMs) || TIMES.contactPollMs, TIMES.contactPollMs)
    entry.watch = realClock(this.#options.clock).setTimer(delayMs, () => {
      this.#watchContact(entry)
      if (this.#entries.get(entry.taskId) === entry) this.#poke(entry)
    })
  }

  #poke(entry: Entry): void {
    this.#step(entry)
    if (this.#startedAgain.has(entry) && this.#hasRunningSuccessor(entry)) this.#giveWay((ended) => ended === entry)
    this.#reportStartedAgain(entry)
    this.#reportSeen(entry)
    for (const other of [...this.#heldBack]) this.#step(other)
    for (const other of [...this.#joiners]) this.#step(other)
  }

  #step(entry: Entry): void {
    this.#heldBack.delete(entry)
    entry.awaitsJoiners = false
    entry.delay?.cancel()
    if (this.#confirmed && desiredOf(entry) === 'ready') entry.isInDoubt = false
    this.#abortNeedlessHooks(entry)
    while (!entry.performing && !entry.retry && !this.#scope.signal.aborted) {
      this.#watchPorts(entry)
      this.#watchServer(entry)
      const step = this.#decide(entry)
      const beginsWriting =
        step.kind === 'start' ||
        step.kind === 'restart' ||
        (step.kind === 'hooks' && step.phase === 'pre_start' && !entry.hasStep)
      if (beginsWriting && this.#awaitsWriter(entry)) {
        this.#heldBack.add(entry)
        return
      }
      if (this.#stopsJoinersFirst(entry, step)) {
        entry.awaitsJoiners = true
        this.#heldBack.add(entry)
        return
      }
      switch (step.kind) {
        case 'rest':
          if (step.forMs) entry.delay = this.#options.clock.setTimer(Math.ceil(step.forMs), () => this.#poke(entry))
          this.#reportNews(entry)
          return
        case 'report':
          this.#report(entry, step)
          break
        case 'forget':
          this.#entries.delete(entry.taskId)
          this.#joiners.delete(entry)
          this.#startedAgain.delete(entry)
          this.#options.onEnded?.()
          this.#wake(entry.taskId)
          this.#wake(ANY)
          return
        case 'prepare':
        case 'start':
        case 'check-restart':
        case 'restart':
        case 'hooks':
        case 'remove-steps':
        case 'drain':
        case 'stop':
        case 'remove':
          this.#perform(entry, step)
          return
      }
    }
  }

  #awaitsWriter({ task, server }: Entry): boolean {
    if (!task) return false
    this.#giveWay((ended) => ended.task !== undefined && takesOver(task, ended.task))
    return server?.other !== undefined || hasConflictingWriter(task, () => this.#runningTasks())
  }

  /** Lets ended tasks see that their container runs again, so that they end it. */
  #giveWay(isInTheWay: (ended: Entry) => boolean): void {
    for (const [ended, container] of this.#startedAgain) {
      if (typeof ended.container !== 'object' || !isTerminal(ended.status.state) || !isInTheWay(ended)) continue
      this.#log.warn(
        { taskId: ended.taskId },
        'ending the container of an ended task, because its successor needs the data',
      )
      this.#startedAgain.delete(ended)
      ended.container = container
      this.#step(ended)
    }
  }

  #hasRunningSuccessor({ task: ended }: Entry): boolean {
    return [...this.#entries.values()].some(({ taskId, task, status, performing }) => {
      const runs = this.container(taskId)?.state === 'running' || performing?.kind === 'start'
      return runs && !isTerminal(status.state) && task && ended && takesOver(task, ended)
    })
  }

  /** A program that shuts down cleanly writes its own state over that of the one which has taken its data. */
  async #mustKill(entry: Entry, container: ObservedContainer): Promise<boolean> {
    return this.#hasRunningSuccessor(entry) || isSecondServer(this.#options.executor.databases, container, entry.task)
  }

  #watchServer(entry: Entry): void {
    const { task, status, container } = entry
    if (container === 'unknown') return
    if (!task || !mayKeepData(task) || container === 'absent' || isTerminal(status.state)) {
      entry.server?.close()
      entry.server = undefined
      return
    }
    entry.server ??= new ServerWatch({
      ...this.#options,
      task,
      container,
      reported: status.cause?.OtherServer,
      databases: this.#options.executor.databases,
      starts: this.#serverStarts,
      mayRestart: (taskId) => this.mayRestart(taskId),
      onLook: (others) => {
        this.#giveWay((ended) => others.some(({ taskId }) => taskId === ended.taskId))
        this.#reportNews(entry)
        this.#poke(entry)
      },
    })
    entry.server.follow(container)
  }

  /**
   * Joiners need the network until their end, and must not run on while a VPN client takes its tunnel down. But a task that has failed, or
   * that the managers may already have replaced, stops at once, together with its joiners. A restart waits too, because a joiner would stay
   * in the old network namespace.
   */
  #stopsJoinersFirst(entry: Entry, step: Step): boolean {
    if (step.kind === 'restart') return this.#hasRunningJoiner(entry)
    if (step.kind !== 'stop' || step.why !== 'wanted') return false
    if (entry.status.error !== '' || isTerminal(entry.status.state) || this.#contact(entry)?.kind === 'lost')
      return false
    return this.#hasRunningJoiner(entry)
  }

  #hasRunningJoiner(entry: Entry): boolean {
    return [...this.#joiners].some(
      ({ task, container }) =>
        task?.joinedTaskId === entry.taskId && typeof container === 'object' && container.state === 'running',
    )
  }

  #ownerState({ task }: Entry): OwnerState | undefined {
    if (task?.joinedTaskId === undefined) return undefined
    const owner = this.#entries.get(task.joinedTaskId)
    if (!owner) return ownerState(task, undefined)
    const { container, status, awaitsJoiners, performing } = owner
    const isOver =
      typeof container === 'object' &&
      (container.state === 'exited' || owner.unhealthy || status.restartPhase === 'stopping')
    const isRestarting = isOver && this.mayRestart(owner.taskId)
    return ownerState(task, {
      container,
      status,
      isStopping: awaitsJoiners || performing?.kind === 'stop',
      isRestarting,
    })
  }

  #exclusion({ task, status, outage }: Entry): Exclusion | undefined {
    return refusalOf(outage) ?? (task && exclusionOf(task, status, this.#options.bindSources?.()))
  }

  /** @param before the status while the container ran */
  #outage(task: Task, before: TaskStatus, { restartPhase }: Pick<TaskStatus, 'restartPhase'>): Outage {
    const { clock } = this.#options
    const failures = restartPhase === 'failed' ? failuresWith(task, before, clock.wallMs()) : 0
    return { sinceMs: clock.nowMs(), failures }
  }

  /** Call this before a report that begins a phase of a restart. */
  #beginPhase(entry: Entry, task: Task, step: Step & { kind: 'report' }): void {
    const { status, container, outage } = entry
    if (step.restartPhase !== 'starting') {
      entry.outage = this.#outage(task, status, step)
      return
    }
    assert(typeof container === 'object', 'a restart needs a container')
    const restarts = withRestart(status, container, outage?.failures ?? 0, this.#options.clock.wallMs())
    this.#log.info({ taskId: task.id, reason: restarts.reason }, 'restarting a task without a leader')
    entry.status = { ...status, restarts }
    entry.outage = undefined
    entry.unhealthy = false
    entry.endedHooks.clear()
  }

  #watchPorts(entry: Entry): void {
    const { task, status, container } = entry
    if (container === 'unknown') return
    const mayServe = entry.assigned && !isTerminal(status.state) && desiredOf(entry) === 'running'
    if (!task || !mayServe || task.httpRole === 'proxy' || container === 'absent' || container.state !== 'running') {
      entry.ports?.close()
      entry.ports = undefined
      return
    }
    // A worker that has lost its statuses must first advance the status to match the running container.
    if (compareTaskStates(status.state, 'starting') < 0) return
    const { executor, clock } = this.#options
    const watched = status.restartPhase ? asStarting(task, status) : { task, status }
    entry.ports ??= new PortWatch({ ...watched, container, clock, executor, onChange: () => this.#poke(entry) })
    entry.ports.follow(watched.task, container)
  }

  #abortNeedlessHooks(entry: Entry): void {
    const { performing } = entry
    if (performing?.kind !== 'hooks' || entry.container === 'unknown') return
    const step = this.#decide(entry)
    // Keep waiting for a `pre_start` step if the task's container was removed, or the next prune could take the step's exit code.
    if (step.kind === 'prepare') return
    if (step.kind !== 'hooks' || step.phase !== performing.phase) performing.abort.abort()
  }

  #runningTasks(): readonly RunningTask[] {
    return [...this.#entries.values()].flatMap((entry) => {
      const { task, container, performing, assigned, status } = entry
      const runs = typeof container === 'object' && container.state === 'running'
      if (!runs && performing?.kind !== 'start' && !entry.hasStep) return []
      const isOver = isTerminal(status.state) || compareTaskStates(desiredOf(entry), 'complete') > 0
      return [{ task, isStopping: !assigned || isOver, isAssigned: assigned }]
    })
  }

  #decide(entry: Entry): Step {
    if (this.#isHeld || (!entry.task && !this.#confirmed)) return { kind: 'rest' }
    const waits = entry.task !== undefined && entry.status.state === 'preparing'
    const graceMs = firstStartLeftMs(entry, this.#options.clock.wallMs())
    const view: TaskView = {
      assigned: entry.assigned,
      desired: desiredOf(entry),
      status: entry.status,
      container: entry.container,
      // Prepare only after the complete assignments: a stored task may have run and been removed since, and must not run again.
      dependencies: !this.#confirmed || (waits && !this.#resolve(entry)) ? 'missing' : 'present',
      mayCreate: this.#mayCreate(entry),
      isDeferred: entry.isDeferred,
      unhealthy: entry.unhealthy,
      drain: this.#options.dataPlane && hasEndpoint(entry) && !entry.drained ? 'due' : 'none',
      contact: this.#contact(entry)?.kind,
      mayBeReplaced: !this.#confirmed || entry.task?.unknownSince !== undefined,
      dueHooks: dueHooks(entry),
      hasStep: entry.hasStep,
      hasTriedStart: entry.hasTriedStart,
      awaitsPorts: entry.ports?.isWaiting === true,
      checksReadiness: checksReadiness(entry.task?.serviceLabels),
      isInFirstStart: graceMs > 0,
      hasEarlyTraffic: entry.task?.mayServeEarly === true && entry.status.isUnconfirmed === true,
      owner: this.#ownerState(entry),
    }
    const { task, outage } = entry
    const { clock } = this.#options
    const isExcluded = (): boolean => this.#exclusion(entry) !== undefined
    const times = { aloneSinceMs: this.#alone?.sinceMs, nowMs: clock.nowMs(), wallMs: clock.wallMs() }
    const step = (task && restartStep(view, { task, isExcluded, outage, ...times })) ?? nextStep(view)
    return step.kind === 'rest' && graceMs > 0 ? { kind: 'rest', forMs: graceMs } : step
  }

  /** The client of a one-off command is attached to the first container, so a second one would run unseen. */
  #mayCreate(entry: Entry): boolean {
    if (!entry.task || entry.task.oneOff || entry.hasTriedStart || entry.isInDoubt) return false
    return entry.container === 'absent' && (!this.#confirmed || this.#resolve(entry) !== undefined)
  }

  #resolve({ task, resolved }: Entry): ResolvedTask | undefined {
    return task && (this.#options.resolve(task) ?? (resolved && { ...resolved, task }))
  }

  #report(entry: Entry, step: Step & { kind: 'report' }): void {
    const { task, container } = entry
    if (!task) return
    const known = typeof container === 'object' ? container : undefined
    const isSame = step.state === entry.status.state
    const earliestMs = isSame ? parseTime(entry.status.timestamp) + 1 : 0
    if ((step.state === 'running' && !isSame) || step.isUnconfirmed) entry.ports?.hurry()
    if (step.restartPhase) this.#beginPhase(entry, task, step)
    entry.status = {
      state: step.state,
      timestamp: formatTime(Math.max(earliestMs, this.#options.clock.wallMs())),
      message: step.message,
      error: step.error,
      container: known
        ? {
            ContainerID: known.containerId,
            ...(known.pid > 0 && { PID: known.pid }),
            ...(known.exitCode !== 0 && { ExitCode: known.exitCode }),
          }
        : entry.status.container,
      ports: known?.state === 'running' ? known.ports : [],
      ...(task.httpRole === 'backend' && known?.exposedPorts && { exposedPorts: known.exposedPorts }),
      ...(entry.status.restarts && { restarts: entry.status.restarts }),
      ...(step.restartPhase && { restartPhase: step.restartPhase }),
      ...(step.isUnconfirmed && { isUnconfirmed: true }),
      ...this.#facts(entry, step),
    }
    if (step.error !== '' && !step.restartPhase) this.#log.info({ taskId: task.id, error: step.error }, 'task failed')
    this.#options.onStatus(task, entry.status, entry.unhealthy)
  }

  #causeView({ task, status, container, unhealthy, server }: Entry): CauseView {
    return {
      otherServer: server?.other,
      status,
      unhealthy,
      container: typeof container === 'object' ? container : undefined,
      secrets: () => task && secretsOf(task, this.#options.resolve(task)),
    }
  }

  #facts(entry: Entry, status: Pick<TaskStatus, 'state' | 'error' | 'restartPhase' | 'isUnconfirmed'>): Facts {
    const { state, error, restartPhase, isUnconfirmed } = status
    const isNotReady = state === 'running' && (restartPhase === 'starting' || failsReadiness(entry))
    const view = this.#causeView(entry)
    const cause = statusCause(state, { ...view, isFenced: error === ALONE, isNotReady })
    const tellsPorts = state === 'running' || isUnconfirmed || (state === 'starting' && entry.ports?.waitsOnlyForPorts)
    const watch = tellsPorts && this.#leaderKeepsPorts && !restartPhase ? entry.ports : undefined
    const { listeningPorts, quickPorts, missedPorts, isOnLoopback } = watch?.facts ?? entry.status
    const imageStartPeriodMs = entry.task?.spec.ContainerSpec?.Healthcheck?.StartPeriod
      ? 0
      : view.container?.startPeriodMs
    const checkWaitMs = view.container?.checkWaitMs ?? entry.status.checkWaitMs
    const databaseTarget = (this.#leaderKeepsServers && entry.server?.target) || entry.status.databaseTarget
    const databasePath = (this.#leaderKeepsServers && entry.server?.subpath) || entry.status.databasePath
    return {
      ...(cause && { cause }),
      ...(databaseTarget && { databaseTarget }),
      ...(databasePath && { databasePath }),
      ...(isNotReady && { isNotReady }),
      ...(imageStartPeriodMs && { imageStartPeriodMs }),
      ...(checkWaitMs && { checkWaitMs }),
      ...(listeningPorts && { listeningPorts }),
      ...(quickPorts && !isTerminal(state) && { quickPorts }),
      ...(missedPorts && !isTerminal(state) && { missedPorts }),
      ...(isOnLoopback && !isTerminal(state) && { isOnLoopback }),
    }
  }

  /** Reports changes that leave the state as it is, such as a failed check, a new port, or an OOM kill that was noticed late. */
  #reportNews(entry: Entry): void {
    const { task, status, container } = entry
    if (!task || !entry.assigned || this.#isHeld || typeof container !== 'object') return
    if (
      status.state !== 'running' &&
      !container.checkWaitMs &&
      !container.startPeriodMs &&
      !entry.server?.target &&
      !container.failedCheck &&
      !container.outOfMemory &&
      !entry.ports?.waitsOnlyForPorts
    )
      return
    const {
      cause: _cause,
      isNotReady: _ready,
      listeningPorts: _ports,
      quickPorts: _quick,
      missedPorts: _missed,
      isOnLoopback: _loopback,
      ...rest
    } = status
    const next = { ...rest, ...this.#facts(entry, status) }
    if (isDeepStrictEqual(next, status)) return
    entry.status = later(next)
    this.#options.onStatus(task, entry.status, entry.unhealthy)
  }

  #reportStartedAgain(entry: Entry): void {
    const { task, status } = entry
    if (
      !task ||
      !entry.assigned ||
      !this.#startedAgain.has(entry) ||
      !isTerminal(status.state) ||
      status.isStartedAgain
    )
      return
    entry.status = later({ ...status, isStartedAgain: true })
    this.#options.onStatus(task, entry.status, entry.unhealthy)
  }

  /** Tells the leader that the status of an unknown task is from after the silence. Call this when all other news is reported. */
  #reportSeen(entry: Entry): void {
    const { task, status, container } = entry
    const seenAfter = task?.unknownSince
    if (!task || seenAfter === undefined || status.seenAfter === seenAfter || isTerminal(status.state)) return
    if (!entry.assigned || this.#isHeld || container === 'unknown') return
    entry.status = later({ ...status, seenAfter })
    this.#options.onStatus(task, entry.status, entry.unhealthy)
  }

  #perform(entry: Entry, step: Effect): void {
    const abort = new AbortController()
    entry.performing = { ...step, abort }
    const { hasTriedStart } = entry
    if (step.kind === 'start') entry.hasTriedStart = true
    if (step.kind === 'restart') this.#report(entry, enter('starting', entry.status, entry.status.error))
    if (step.kind === 'hooks' && step.phase === 'pre_start') entry.hasStep = true
    if ('why' in step && step.why === 'unhealthy' && entry.task && !entry.unhealthy) {
      entry.unhealthy = true
      const cause = unhealthyCause(this.#causeView(entry))
      if (cause) entry.status = later({ ...entry.status, cause })
      // Report that the running task is unhealthy, so that managers withdraw its end point.
      if (entry.status.state === 'running')
        entry.status = {
          ...entry.status,
          timestamp: formatTime(Math.max(parseTime(entry.status.timestamp) + 1, this.#options.clock.wallMs())),
          error: UNHEALTHY,
        }
      this.#options.onStatus(entry.task, entry.status, true)
    }
    this.#scope.spawn(`task ${entry.taskId}`, async () => {
      try {
        const container = await this.#effect(entry, step, abort.signal)
        if (container === 'absent') entry.container = 'absent'
        // Ignore the result if the engine has stopped answering in the meantime: its next list will show the state.
        // `#observe` also ignores the result if an event has already brought a newer state.
        else if (container !== 'unchanged' && (entry.container !== 'unknown' || this.#listed)) this.#observe(container)
        entry.failuresInRow = 0
      } catch (error) {
        if (errorCode(error) === 'PREPARATION_LOST') this.#lost(entry, hasTriedStart, error)
        else if (errorCode(error) === 'OTHER_SERVER' && step.kind === 'start') entry.hasTriedStart = hasTriedStart
        else this.#failed(entry, step, error)
      } finally {
        entry.performing = undefined
      }
      this.#poke(entry)
      this.#wake(entry.taskId)
    })
  }

  async #effect(entry: Entry, step: Effect, signal: AbortSignal): Promise<ObservedContainer | 'absent' | 'unchanged'> {
    const { executor, volumes } = this.#options
    switch (step.kind) {
      case 'prepare': {
        for (const volume of entry.task?.requiredVolumes ?? []) {
          const absence = await volumes?.absence(volume)
          if (absence) throw taskFailed(volumeGone(volume.name, absence).message)
        }
        entry.resolved = this.#resolve(entry)
        if (!entry.resolved) return 'absent'
        const owner = this.#entries.get(entry.task?.joinedTaskId ?? '')
        const joinedContainerId = owner && (lastSeen(owner)?.containerId ?? owner.status.container?.ContainerID)
        const isFetched = entry.status.state !== 'preparing' || entry.losses > 0
        const resolved = { ...entry.resolved, joinedContainerId, isFetched }
        // A one-off command needs its container before its turn, because its client attaches to it.
        const isAhead = desiredOf(entry) === 'ready' && !resolved.task.oneOff
        entry.isDeferred = isAhead && (await executor.prepareWithoutContainer(resolved, signal))
        return entry.isDeferred ? 'unchanged' : executor.prepare(resolved, signal)
      }
      case 'check-restart':
        await this.#checkRestart(entry, step.container)
        return 'unchanged'
      case 'start':
      case 'restart': {
        const start = async (): Promise<ObservedContainer> => {
          if (entry.task && step.kind === 'start') await volumes?.beginWriting(entry.task)
          return executor[step.kind](step.container, signal)
        }
        const started = await (entry.server?.startAlone(start) ?? start())
        if (entry.task?.httpRole !== 'proxy') return started
        this.#observe(started)
        await this.#options.proxyReady?.(entry.taskId, signal)
        return started
      }
      case 'hooks':
        if (step.phase === 'pre_start' && entry.task) await volumes?.beginWriting(entry.task)
        await executor.runHooks(step.container, step.phase, signal)
        entry.endedHooks.add(step.phase)
        if (step.phase === 'pre_start') entry.hasStep = false
        return 'unchanged'
      case 'remove-steps':
        await executor.removeSteps(entry.taskId, signal)
        entry.hasStep = false
        return 'unchanged'
      case 'drain':
        await this.#drain(entry, signal)
        entry.drained = true
        return 'unchanged'
      case 'stop': {
        const hasEnded = !entry.task || isTerminal(entry.status.state)
        const end = hasEnded && (await this.#mustKill(entry, step.container)) ? 'kill' : 'stop'
        return (await executor[end](step.container, signal)) ?? 'absent'
      }
      case 'remove':
        await executor.remove(step.container, signal)
        return 'absent'
    }
  }

  async #checkRestart(entry: Entry, container: ObservedContainer): Promise<void> {
    const { executor, volumes, clock } = this.#options
    const { task } = entry
    if (!task) return
    const isOwnStop = entry.unhealthy || entry.status.restartPhase === 'with-owner'
    const obstacle = (await volumes?.hasCopies(task))
      ? 'copies'
      : await executor.restartObstacle(container, { soleWriterOf: task.soleWriterOf, isOwnStop })
    const verdict = obstacle ?? ((await entry.server?.findsOther()) ? 'writer' : 'allowed')
    const checkedMs = clock.nowMs()
    entry.outage = { sinceMs: checkedMs, failures: 0, ...entry.outage, verdict, checkedMs }
    if (obstacle !== 'stopped') return
    // The status is stored, so the next worker knows of the stop even if the engine has forgotten it.
    entry.status = later({ ...entry.status, isStoppedByHand: true })
    this.#options.onStatus(task, entry.status, entry.unhealthy)
  }

  /**
   * Waits until no node sends new connections to the task, and then until the task's connections are idle. The second wait is limited to
   * the service's drain time.
   */
  async #drain(entry: Entry, signal: AbortSignal): Promise<void> {
    const { clock, dataPlane } = this.#options
    const startMs = clock.nowMs()
    // Managers keep a task in the assignments until its end point is withdrawn, so a task that they have removed needs no wait.
    while (entry.assigned && !entry.withdrawn && !signal.aborted) {
      const leftMs = startMs + this.#withdrawalMaxMs - clock.nowMs()
      if (leftMs <= 0) break
      const late = new AbortController()
      const timer = clock.setTimer(leftMs, () => late.abort())
      await this.#nextChange(entry.taskId, AbortSignal.any([signal, late.signal]))
      timer.cancel()
    }
    const maxMs = drainTimeMs(entry.task?.serviceLabels)
    if (maxMs > 0 && !signal.aborted)
      await dataPlane?.drained({ taskId: entry.taskId, quietMs: Math.min(QUIET_MS, maxMs), maxMs }, signal)
  }

  /** @param hadTriedStart as before the failed step, which has started nothing */
  #lost(entry: Entry, hadTriedStart: boolean, error: unknown): void {
    entry.hasTriedStart = hadTriedStart
    if (entry.container !== 'unknown') entry.container = 'absent'
    if (++entry.losses > LOSSES_MAX && !isTerminal(entry.status.state))
      this.#report(entry, failure(entry.status, errorMessage(error)))
  }

  #failed(entry: Entry, step: Effect, error: unknown): void {
    if (error instanceof AssertionError) throw error
    const code = errorCode(error)
    if (code === 'STEP_ABORTED') return
    if (step.kind === 'hooks' && this.#endsHooks(entry, step.phase, error)) return
    if (step.kind === 'restart') {
      this.#restartFailed(entry, error)
      return
    }
    const final = code === 'TASK_FAILED' && (step.kind === 'prepare' || step.kind === 'start')
    // If the worker is stopping, it would miss the container's exit code. So report nothing: the next worker finds the failure itself.
    if (final && step.kind === 'start' && this.#scope.signal.aborted) return
    if (final) {
      if (!isTerminal(entry.status.state)) this.#report(entry, failure(entry.status, errorMessage(error)))
      return
    }
    // The engine does not answer, or could not stop or remove the container: try again until it succeeds.
    const delayMs = jitteredMs(backoffMs(RETRY_MS, entry.failuresInRow++), this.#options.random)
    this.#log.warn(
      { taskId: entry.taskId, step: step.kind, err: errorMessage(error) },
      'could not carry out a step of a task, will try again',
    )
    entry.retry = this.#options.clock.setTimer(delayMs, () => {
      entry.retry = undefined
      this.#poke(entry)
    })
  }

  /**
   * Handles a failure of the task's hooks.
   * @returns false if the hooks are to be tried again
   */
  #endsHooks(entry: Entry, phase: HookPhase, error: unknown): boolean {
    const isFinal =
      errorCode(error) === 'TASK_FAILED' || (phase === 'pre_stop' && entry.failuresInRow >= PRE_STOP_RETRIES)
    if (!isFinal) return false
    const { state, message } = entry.status
    if (phase === 'pre_stop') {
      entry.endedHooks.add(phase)
      this.#log.warn({ taskId: entry.taskId, err: errorMessage(error) }, 'pre_stop failed, stopping the task anyway')
    } else if (state === 'starting') this.#report(entry, { kind: 'report', state, message, error: errorMessage(error) })
    else this.#restartFailed(entry, error)
    return true
  }

  #restartFailed(entry: Entry, error: unknown): void {
    if (entry.status.restartPhase === 'starting' && !this.#scope.signal.aborted)
      this.#report(entry, enter('stopping', entry.status, errorMessage(error)))
  }

  #wake(taskId: string): void {
    const waiting = this.#waiting.get(taskId)
    this.#waiting.delete(taskId)
    for (const wake of waiting ?? []) wake()
  }

  #nextChange(taskId: string, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const waiting = this.#waiting.get(taskId) ?? new Set()
      this.#waiting.set(taskId, waiting)
      const wake = () => {
        signal.removeEventListener('abort', wake)
        waiting.delete(wake)
        resolve()
      }
      waiting.add(wake)
      signal.addEventListener('abort', wake, { once: true })
    })
  }
}

const RANK = { created: 0, running: 1, exited: 2 } as const

/**
 * Returns the status with a timestamp 1 ms later. Managers accept a status with an unchanged state only if it is newer, and so small a step
 * preserves the time at which the state began.
 */
function later(status: TaskStatus): TaskStatus {
  return { ...status, timestamp: formatTime(parseTime(status.timestamp) + 1) }
}

function lastSeen(entry: Entry): ObservedContainer | undefined {
  if (entry.container === 'unknown') return entry.lastSeen
  return entry.container === 'absent' ? undefined : entry.container
}

/** Unless a restart has begun, the task treats its container as ended even if a user starts it by hand. */
function hasRestartBegun({ status }: Entry): boolean {
  return status.restarts !== undefined || status.restartPhase !== undefined
}

/** A restarted container must listen where it did before. */
function asStarting({ publicPorts: _ports, ...task }: Task, status: TaskStatus): { task: Task; status: TaskStatus } {
  return { task: { ...task, awaitedPorts: status.listeningPorts ?? [] }, status: { ...status, state: 'starting' } }
}

function desiredOf(entry: Entry): Task['desiredState'] {
  return entry.task?.desiredState ?? 'remove'
}

function dueHooks({ task, status, container, endedHooks }: Entry): readonly HookPhase[] {
  const isStarting = compareTaskStates(status.state, 'running') < 0
  const atStart = (['pre_start', 'post_start'] as const).filter(
    (phase) =>
      (isStarting || (phase === 'post_start' && status.restartPhase === 'starting')) &&
      taskHooks(phase, task?.serviceLabels).length > 0,
  )
  const atStop = typeof container === 'object' && container.hasPreStop ? (['pre_stop'] as const) : []
  return [...atStart, ...atStop].filter((phase) => !endedHooks.has(phase))
}

function hasEndpoint({ task }: Entry): boolean {
  return task?.attachments.some(({ addresses }) => addresses.length > 0) === true
}

/**
 * Whether the task is out of load balancing because its health check fails. Only a successful check ends that: the health `starting` does
 * not, because a restarted engine reports it for every container.
 */
function failsReadiness({ task, status, container }: Entry): boolean {
  if (!checksReadiness(task?.serviceLabels)) return false
  const health = typeof container === 'object' && container.state === 'running' ? container.health : undefined
  return health === 'unhealthy' || (status.isNotReady === true && !status.restartPhase && health !== 'healthy')
}

/** How much longer the container may fail its health check, because it has not passed it since its start. */
function firstStartLeftMs({ task, status, container, unhealthy }: Entry, wallMs: number): number {
  if (typeof container !== 'object' || container.state !== 'running' || container.health !== 'unhealthy') return 0
  if (unhealthy || (status.state !== 'starting' && status.restartPhase !== 'starting')) return 0
  const limitMs = firstStartMs(task?.serviceLabels)
  return Math.min(limitMs, limitMs - (wallMs - parseTime(container.startedAt ?? status.timestamp)))
}
