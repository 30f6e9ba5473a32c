// Keeps each task's container in the state that the managers want: asks nextStep, has the step carried out or its status reported, and
// repeats this whenever the assignment or the container changes. Each task has one step at a time.

import { isDeepStrictEqual } from 'node:util'
import { type HookPhase, taskHooks } from '../../api/hooks/task-hooks.ts'
import type { OverlayEndpoint } from '../../api/networks/data-plane.ts'
import type { NextImageReport, Task, TaskStatus } from '../../api/objects.ts'
import type { NodeStatusJson } from '../../api/observe/own-restarts.ts'
import type { WorkerWait } from '../../api/observe/task-wait.ts'
import { checksReadiness } from '../../api/services/service-labels.ts'
import { type BindSourceStates, compareTaskStates, isTerminal } from '../../api/spec.ts'
import { Scope, untilAborted } from '../../lib/async/scope.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { DataPlane } from '../../overlay/control/client.ts'
import type { ContainerWatcher, Executor, ObservedContainer, ResolvedTask } from '../executor.ts'
import type { LeaderContact } from '../session/leader-contact.ts'
import type { NodeVolumes } from '../volumes/node-volumes.ts'
import { ContactWatch } from './contact-watch.ts'
import { DiskGuard, type DiskGuardOptions } from './disk-guard.ts'
import { Drains } from './drains.ts'
import { firstStartLeftMs } from './first-start.ts'
import { Joiners } from './joiners.ts'
import { LeaderlessRestarts, type ResumeSupport } from './leaderless-restarts.ts'
import { nextStep, restReason, type Step, type TaskView } from './next-step.ts'
import { PortWatch } from './port-watch.ts'
import { awaitsRestart } from './restart-step.ts'
import { StatusReporter } from './status-reporter.ts'
import { StepRunner } from './step-runner.ts'
import { containerRuns, desiredOf, lastSeen, NO_STATUS, newEntry, type TaskEntry } from './task-entry.ts'
import { WaitReporter } from './wait-reporter.ts'
import { Waiters } from './waiters.ts'
import { type LastKnown, mayComplete } from './without-engine.ts'
import { WriteWatch } from './write-watch.ts'
import { WriterGuard } from './writer-guard.ts'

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
  /** undefined: no task waits for a missing disk */
  readonly disks?: DiskGuardOptions['disks'] | undefined
  /** tells how recently a leader has answered; undefined: all tasks may run without a leader */
  readonly contact?: Pick<LeaderContact, 'within'>
  /** undefined: no task is resumed after a boot */
  readonly resumes?: ResumeSupport
  /** Called when a container has ended or a task was removed. */
  readonly onEnded?: () => void
  /** Resolves when the started container of an HTTP proxy can take requests. Throws as an executor does. */
  readonly proxyReady?: (taskId: string, signal: AbortSignal) => Promise<void>
}

/** A task's connections count as idle after this time without a packet. */
export const QUIET_MS = 500

/** Key in `#changes` for callers that wait until this node has no task left. */
const ANY = ''

export class TaskManager implements ContainerWatcher {
  readonly #options: TaskManagerOptions
  readonly #entries = new Map<string, TaskEntry>()
  readonly #scope = new Scope()
  /** woken with a task's id when the task changes */
  readonly #changes = new Waiters()
  /** tasks whose start waits until another container has stopped writing to their volumes, or whose stop waits for their joiners */
  readonly #heldBack = new Set<TaskEntry>()
  /** Whether the containers' states are known: true from the engine's list of containers until the engine stops answering. */
  #listed = false
  #confirmed = false
  #isHalted = false

  readonly #reporter: StatusReporter
  readonly #restarts: LeaderlessRestarts
  readonly #contact: ContactWatch
  readonly #drains: Drains
  readonly #joiners: Joiners
  readonly #writers: WriterGuard
  readonly #writes: WriteWatch
  readonly #disks: DiskGuard | undefined
  readonly #runner: StepRunner
  readonly #waits: WaitReporter

  constructor(options: TaskManagerOptions) {
    this.#options = options
    const poke = (entry: TaskEntry): void => this.#poke(entry)
    const reporter = new StatusReporter({ ...options, isHalted: () => this.#isHalted })
    const shared = { ...options, entries: this.#entries, changes: this.#changes, reporter, poke }
    this.#reporter = reporter
    this.#restarts = new LeaderlessRestarts({ ...shared, diskWait: (entry) => this.#disks?.waitOf(entry) })
    this.#contact = new ContactWatch({ ...shared, signal: this.#scope.signal })
    this.#drains = new Drains({ ...shared, quietMs: QUIET_MS })
    this.#joiners = new Joiners({ entries: this.#entries, contact: this.#contact, restarts: this.#restarts })
    this.#writers = new WriterGuard({
      ...shared,
      mayRestart: (taskId) => this.mayRestart(taskId),
      step: (entry) => this.#step(entry),
    })
    this.#disks = options.disks && new DiskGuard({ ...shared, disks: options.disks, scope: this.#scope })
    this.#writes = new WriteWatch(shared)
    this.#waits = new WaitReporter(shared)
    this.#runner = new StepRunner({
      ...shared,
      onWait: (entry) => this.#followWait(entry),
      scope: this.#scope,
      restarts: this.#restarts,
      drains: this.#drains,
      writers: this.#writers,
      resolve: (entry) => this.#resolve(entry),
      observe: (container) => this.#observe(container),
      isListed: () => this.#listed,
    })
  }

  /** Runs until `signal` aborts or `close` is called; rejects if an invariant is broken. */
  async run(signal: AbortSignal): Promise<void> {
    this.#scope.spawn('stop', () => untilAborted(signal))
    await this.#scope.wait()
  }

  async close(): Promise<void> {
    this.#contact.close()
    this.#waits.close()
    for (const entry of this.#entries.values()) {
      this.#runner.cancelRetry(entry)
      entry.delay?.cancel()
      entry.ports?.close()
      entry.server?.close()
      this.#writes.close(entry)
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
    if (returning) this.#restarts.takeOver(entry, task)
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

  sessionBegan(): void {
    this.#restarts.sessionBegan()
  }

  sessionEnded(): void {
    this.#restarts.sessionEnded()
    for (const entry of this.#sorted()) if (this.#restarts.hasOutage(entry)) this.#poke(entry)
  }

  /** Call this when the managers have stored a status. Unlike the answer to a heartbeat, that shows that the leader has a quorum. */
  acknowledged(taskId: string, status: TaskStatus): void {
    const entry = this.#entries.get(taskId)
    if (!entry || !this.#restarts.hasOutage(entry) || !awaitsRestart(status)) return
    this.#restarts.leaderAnswered(entry)
    this.#poke(entry)
  }

  /** Call this when no node sends new connections to these tasks any more. */
  withdrawn(taskIds: readonly string[]): void {
    for (const id of taskIds) {
      const entry = this.#entries.get(id)
      if (entry) this.#drains.withdrawn(entry)
    }
  }

  /**
   * Returns a test of whether another task's container still runs here with an end point's address. The managers may consider that
   * task ended, and have given its address to a new task.
   */
  occupancy(): (endpoint: OverlayEndpoint) => boolean {
    const lingering = [...this.#entries.values()].filter((entry) => {
      const runs = entry.hasStep || containerRuns(entry)
      return runs && (!entry.assigned || isTerminal(entry.status.state))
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
    for (const entry of this.#entries.values()) this.#restarts.leaderAnswered(entry)
    this.pokeAll()
  }

  /**
   * Call this when the worker is about to stop. From then on, no step begins and no exit is reported. Otherwise a task that ends because
   * the machine shuts down would count as failed, wait for its restart delay, and could be scheduled on this node again.
   */
  halt(): void {
    this.#isHalted = true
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
    return entry !== undefined && this.#restarts.mayRestart(entry)
  }

  nodeStatus(): NodeStatusJson {
    return this.#restarts.nodeStatus(this.#sorted())
  }

  /** Adds to a running task's status whether this node has prefetched the image for the service's update. */
  reportNextImage(taskId: string, nextImage: NextImageReport): void {
    const entry = this.#entries.get(taskId)
    if (entry?.status.state !== 'running' || isDeepStrictEqual(entry.status.nextImage, nextImage)) return
    this.#reporter.amend(entry, { nextImage })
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
      await this.#changes.next(taskId, signal)
    }
  }

  /** Resolves when the engine has listed its containers and no task is left, or when `signal` aborts. */
  async untilEmpty(signal: AbortSignal): Promise<void> {
    while (!signal.aborted && !(this.#listed && this.#entries.size === 0)) await this.#changes.next(ANY, signal)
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
    this.#changes.wake(ANY)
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
      this.#followWait(entry)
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
    if (entry && !this.#isHalted) this.#reporter.amend(entry, { error })
  }

  /** Ends a task while the engine does not answer. If the engine shows its container later, the container is stopped. */
  giveUp(taskId: string, state: 'shutdown' | 'failed' | 'rejected', error: string): void {
    const entry = this.#entries.get(taskId)
    if (!entry || this.#isHalted || (state === 'failed' && this.#restarts.keepForResume(entry, error))) return
    if (state !== 'shutdown') entry.status = { ...entry.status, cause: { ...entry.status.cause, EndedByNode: true } }
    const message = state === 'shutdown' ? state : entry.status.message
    this.#reporter.report(entry, { kind: 'report', state, message, error })
    this.#changed(entry)
  }

  #insert(taskId: string, container: TaskEntry['container']): TaskEntry {
    const entry = newEntry(taskId, container)
    this.#entries.set(taskId, entry)
    return entry
  }

  #sorted(): readonly TaskEntry[] {
    return [...this.#entries.values()].sort((a, b) => compareText(a.taskId, b.taskId))
  }

  #observe(container: ObservedContainer): TaskEntry {
    const entry = this.#entries.get(container.taskId) ?? this.#insert(container.taskId, container)
    const before = entry.container
    const older =
      typeof before === 'object' &&
      before.containerId === container.containerId &&
      RANK[container.state] < RANK[before.state] &&
      !(container.state === 'running' && container.startedAt !== before.startedAt && hasRestartBegun(entry))
    if (!older) {
      entry.container = container
      this.#writers.forget(entry)
    } else if (container.state === 'running' && container.startedAt !== before.startedAt)
      this.#writers.startedAgain(entry, container)
    if (container.state !== 'created') {
      entry.hasTriedStart = true
      entry.resolved = undefined
    }
    return entry
  }

  /** Wakes everyone who waits for the task, ends the delay of a retry, and decides the next step. */
  #changed(entry: TaskEntry): void {
    this.#runner.cancelRetry(entry)
    const { performing, container } = entry
    const runs = containerRuns(entry)
    if (performing?.kind === 'prepare' && (!entry.assigned || compareTaskStates(desiredOf(entry), 'complete') > 0))
      performing.abort.abort()
    if (performing?.kind === 'drain' && !runs && container !== 'unknown') performing.abort.abort()
    if (performing && isKilled(entry) && takesTimeToStop(performing)) performing.abort.abort()
    this.#contact.follow(entry)
    if (!runs) this.#options.onEnded?.()
    this.#poke(entry)
    this.#changes.wake(entry.taskId)
  }

  /** Decides the next step of the task, and of those that may wait for it. */
  #poke(entry: TaskEntry): void {
    this.#step(entry)
    this.#writers.checkStartedAgain(entry)
    this.#reporter.reportSeen(entry)
    for (const other of [...this.#heldBack]) this.#step(other)
    for (const other of this.#joiners.all()) this.#step(other)
  }

  #step(entry: TaskEntry): void {
    this.#advance(entry)
    this.#followWait(entry)
  }

  #followWait(entry: TaskEntry): void {
    if (!this.#scope.signal.aborted) this.#waits.follow(entry, isOnItsWay(entry) ? this.#waitOf(entry) : undefined)
  }

  #waitOf(entry: TaskEntry): WorkerWait | undefined {
    if (entry.performing) return entry.stepWait
    // A step is tried again only if the engine has failed it.
    if (this.#runner.isBusy(entry)) return { For: 'engine' }
    if (this.#heldBack.has(entry) && entry.container !== 'unknown') return this.#writers.writerWait(entry)
    const For = restReason(this.#view(entry, 0))
    return this.#disks?.waitOf(entry) ?? (For && { For })
  }

  /** Takes the task's next steps, until one of them takes time or the task must wait. */
  #advance(entry: TaskEntry): void {
    this.#heldBack.delete(entry)
    this.#joiners.release(entry)
    entry.delay?.cancel()
    if (this.#confirmed && desiredOf(entry) === 'ready') entry.isInDoubt = false
    this.#abortNeedlessHooks(entry)
    while (!this.#runner.isBusy(entry) && !this.#scope.signal.aborted) {
      this.#watchPorts(entry)
      this.#writers.watchServer(entry)
      const step = this.#decide(entry)
      if (this.#writes.holdsBack(entry, step) || this.#writers.holdsBackEnd(entry, step)) return
      if ((beginsWriting(entry, step) && this.#writers.awaitsWriter(entry)) || this.#joiners.holdsBack(entry, step)) {
        this.#heldBack.add(entry)
        return
      }
      if (this.#disks?.holdsBack(entry, step, beginsWriting(entry, step))) return
      switch (step.kind) {
        case 'rest':
          if (step.forMs) entry.delay = this.#options.clock.setTimer(Math.ceil(step.forMs), () => this.#poke(entry))
          this.#reporter.reportNews(entry)
          return
        case 'report':
          if (step.restartPhase) this.#restarts.beginPhase(entry, step)
          else this.#reporter.report(entry, step)
          break
        case 'forget':
          this.#entries.delete(entry.taskId)
          this.#writes.close(entry)
          this.#joiners.forget(entry)
          this.#writers.forget(entry)
          this.#options.onEnded?.()
          this.#changes.wake(entry.taskId)
          this.#changes.wake(ANY)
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
          this.#runner.perform(entry, step)
          return
      }
    }
  }

  #decide(entry: TaskEntry): Step {
    if (this.#isHalted || (!entry.task && !this.#confirmed)) return { kind: 'rest' }
    const graceMs = firstStartLeftMs(entry, this.#options.clock.wallMs())
    const view = this.#view(entry, graceMs)
    const step = this.#restarts.nextStep(entry, view) ?? nextStep(view)
    return step.kind === 'rest' && graceMs > 0 ? { kind: 'rest', forMs: graceMs } : step
  }

  #view(entry: TaskEntry, graceMs: number): TaskView {
    const waits = entry.task !== undefined && entry.status.state === 'preparing'
    return {
      assigned: entry.assigned,
      desired: desiredOf(entry),
      status: entry.status,
      container: entry.container,
      // Prepare only after the complete assignments: a stored task may have run and been removed since, and must not run again.
      dependencies: !this.#confirmed || (waits && !this.#resolve(entry)) ? 'missing' : 'present',
      mayCreate: this.#mayCreate(entry),
      isDeferred: entry.isDeferred,
      unhealthy: entry.unhealthy,
      isKilled: isKilled(entry),
      drain: this.#drains.isDue(entry) ? 'due' : 'none',
      contact: this.#contact.of(entry)?.kind,
      mayBeReplaced: !this.#confirmed || entry.task?.unknownSince !== undefined,
      dueHooks: dueHooks(entry),
      hasStep: entry.hasStep,
      hasTriedStart: entry.hasTriedStart,
      awaitsPorts: entry.ports?.isWaiting === true,
      checksReadiness: checksReadiness(entry.task?.serviceLabels),
      isInFirstStart: graceMs > 0,
      hasEarlyTraffic: entry.task?.mayServeEarly === true && entry.status.isUnconfirmed === true,
      owner: this.#joiners.ownerOf(entry),
    }
  }

  /** The client of a one-off command is attached to the first container, so a second one would run unseen. */
  #mayCreate(entry: TaskEntry): boolean {
    if (!entry.task || entry.task.oneOff || entry.hasTriedStart || entry.isInDoubt) return false
    return entry.container === 'absent' && (!this.#confirmed || this.#resolve(entry) !== undefined)
  }

  #resolve({ task, resolved }: TaskEntry): ResolvedTask | undefined {
    return task && (this.#options.resolve(task) ?? (resolved && { ...resolved, task }))
  }

  #watchPorts(entry: TaskEntry): void {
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

  #abortNeedlessHooks(entry: TaskEntry): void {
    const { performing } = entry
    if (performing?.kind !== 'hooks' || entry.container === 'unknown') return
    const step = this.#decide(entry)
    // Keep waiting for a `pre_start` step if the task's container was removed, or the next prune could take the step's exit code.
    if (step.kind === 'prepare') return
    if (step.kind !== 'hooks' || step.phase !== performing.phase) performing.abort.abort()
  }
}

const RANK = { created: 0, running: 1, exited: 2 } as const

/** Unless a restart has begun, the task treats its container as ended even if a user starts it by hand. */
function hasRestartBegun({ status }: TaskEntry): boolean {
  return status.restarts !== undefined || status.restartPhase !== undefined
}

/** A restarted container must listen where it did before. */
function asStarting({ publicPorts: _ports, ...task }: Task, status: TaskStatus): { task: Task; status: TaskStatus } {
  return { task: { ...task, awaitedPorts: status.listeningPorts ?? [] }, status: { ...status, state: 'starting' } }
}

/** Whether the task is wanted, and this node has begun with it, but it does not run yet. */
function isOnItsWay(entry: TaskEntry): boolean {
  const { state, error } = entry.status
  const isWanted = entry.assigned && compareTaskStates(desiredOf(entry), 'complete') <= 0
  return isWanted && error === '' && (state === 'preparing' || state === 'ready' || state === 'starting')
}

function isKilled({ task }: TaskEntry): boolean {
  return task?.stopGraceMs === 0 && task.unknownSince === undefined
}

function takesTimeToStop(step: Step): boolean {
  if (step.kind === 'hooks') return step.phase === 'pre_stop'
  return step.kind === 'drain' || (step.kind === 'stop' && step.why !== 'killed')
}

function beginsWriting({ hasStep }: TaskEntry, step: Step): boolean {
  if (step.kind === 'hooks') return step.phase === 'pre_start' && !hasStep
  return step.kind === 'start' || step.kind === 'restart'
}

function dueHooks({ task, status, container, endedHooks }: TaskEntry): readonly HookPhase[] {
  const isStarting = compareTaskStates(status.state, 'running') < 0
  const atStart = (['pre_start', 'post_start'] as const).filter(
    (phase) =>
      (isStarting || (phase === 'post_start' && status.restartPhase === 'starting')) &&
      taskHooks(phase, task?.serviceLabels).length > 0,
  )
  const atStop = typeof container === 'object' && container.hasPreStop ? (['pre_stop'] as const) : []
  return [...atStart, ...atStop].filter((phase) => !endedHooks.has(phase))
}
