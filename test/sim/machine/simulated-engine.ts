// Simulates a machine's container engine on virtual time, for the simulator and for tests. Containers follow a script: slow pulls, crashes,
// failing health checks, restarts of the engine.

import { commandHooks, type HookPhase } from '../../../src/api/hooks/task-hooks.ts'
import type { DataMount } from '../../../src/api/mounts/data-mounts.ts'
import { isImageVolume } from '../../../src/api/mounts/image-volumes.ts'
import type { Task } from '../../../src/api/objects.ts'
import type { ContainerSpec, NodeDescription, PortConfig } from '../../../src/api/spec.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import { type Clock, formatTime, type Timer } from '../../../src/lib/time/clock.ts'
import { ENDED_BY_ENGINE } from '../../../src/worker/docker/engine-exits.ts'
import {
  type ContainerWatcher,
  type EngineLoss,
  type Listeners,
  type ObservedContainer,
  preparationLost,
} from '../../../src/worker/executor.ts'
import { SimulatedHooks } from './simulated-hooks.ts'

/** The script of a container. By default, each step succeeds after a short time, and the container runs until it is stopped. */
export interface Behaviour {
  readonly pullMs?: number
  /** True: neither the registry nor the engine has the image. */
  readonly imageMissing?: boolean
  /** if set, the engine refuses to create the container with this error */
  readonly createError?: string
  readonly createMs?: number
  /** if set, the container's start fails with this error */
  readonly startError?: string
  readonly startMs?: number
  /** when the program begins to accept connections; at its start by default */
  readonly listensAfterMs?: number
  readonly exit?: { readonly afterMs: number; readonly code: number; readonly outOfMemory?: true }
  /** the interval of the health check, which the engine tells from the start on */
  readonly intervalMs?: number
  /** results of the container's health check, in order; undefined: it has no health check */
  readonly health?:
    | readonly {
        readonly afterMs: number
        readonly verdict: 'starting' | 'healthy' | 'unhealthy'
        /** set if the check exits with 1 */
        readonly output?: string
        /** set if the node has run the check, and not the engine */
        readonly isUnconfirmed?: true
      }[]
    | undefined
  /** a health check that runs regularly, and fails until `passesMs` after the start; `health` must be empty then */
  readonly checks?: { readonly intervalMs: number; readonly retries: number; readonly passesMs: number }
  /** how long the container runs on after the stop signal, and its exit code; by default it ends at once with 0 */
  readonly stop?: { readonly afterMs: number; readonly code: number }
  readonly output?: readonly string[]
  /** the TCP ports on which the program listens; 80 by default */
  readonly ports?: readonly number[]
  /** whether it listens on loopback from its start */
  readonly isOnLoopback?: boolean
}

/** What happens to a program, whether or not the engine is up to tell of it. `kill`: its container is killed or removed while it runs. */
export type ProgramEvent =
  | { readonly kind: 'start'; readonly hasHealthCheck: boolean }
  | { readonly kind: 'listen' | 'healthy' | 'unhealthy' | 'signal' | 'kill' }
  | { readonly kind: 'exit'; readonly code: number }

interface SimulatedContainer {
  view: ObservedContainer
  readonly task: Task
  readonly behaviour: Behaviour
  readonly ports: readonly PortConfig[]
  readonly graceMs: number
  readonly hooks: SimulatedHooks
  readonly log: { readonly line: string; readonly time: string }[]
  /** timers of the container's script, cancelled when the container ends */
  timers: Timer[]
  whenEnded: (() => void)[]
  startedMs?: number
  isFromEarlierBoot?: boolean
  wasStopped?: boolean
}

const DEFAULT_GRACE_MS = 10_000
const EPHEMERAL_PORT = 32_768

/** A machine's engine. It outlives the executor and the worker that use it. */
export class SimulatedEngine {
  /** the volumes that plain containers have writable */
  readonly writtenByHand = new Set<string>()
  /** the plain containers that run, by name */
  readonly runByHand = new Map<string, ContainerSpec>()
  /** ids of the exited containers that it refuses to start */
  readonly disabled = new Set<string>()
  readonly #clock: Clock
  readonly #behaviour: (task: Task) => Behaviour
  readonly description: NodeDescription
  /** the images that it has pulled */
  readonly images = new Set<string>()
  /** the paths that every image declares as a `VOLUME` */
  readonly imageVolumes = new Set<string>()
  readonly #containers = new Map<string, SimulatedContainer>()
  readonly #watchers = new Set<{ readonly watcher: ContainerWatcher; readonly end: () => void }>()
  /** by task id; those of a removed container stay, because its step may */
  readonly #hooks = new Map<string, SimulatedHooks>()
  #up = true
  #hasLiveRestore = false
  /** set while it hangs: the requests that wait */
  #frozen: (() => void)[] | undefined
  #made = 0
  #starts = 0
  /** called when a running container gets its stop signal */
  /** by task id: the grace period after which the engine has killed its program */
  readonly outlastedGraceMs = new Map<string, number>()
  onStopSignal: (taskId: string) => void = () => {}
  /** called when a container is created, starts or ends */
  onState: (task: Task, state: ObservedContainer['state']) => void = () => {}
  /** called at `start`, at `signal`, and before a hook such as `pre_stop 1` */
  onMoment: (taskId: string, moment: string) => void = () => {}
  onProgram: (task: Task, event: ProgramEvent) => void = () => {}
  /** called when a container from before a boot starts again */
  /** ids of the containers that a user has sent a signal: after its restart, an engine shows them as stopped by hand */
  readonly signalled = new Set<string>()
  onResume: (task: Task) => void = () => {}
  /** moves the files of an anonymous volume into a named one, unless that has files */
  moveFiles: (from: string, to: DataMount) => void = () => {}
  /** why it cannot mount the task's folders now; empty if it can */
  mountError: (task: Task) => string = () => ''
  /** changes the script of a task's container */
  amend: (task: Task, script: Behaviour) => Behaviour = (_task, script) => script

  constructor(options: {
    readonly clock: Clock
    readonly description: NodeDescription
    /** returns the script for a task's container */
    readonly behaviour?: (task: Task) => Behaviour
  }) {
    this.#clock = options.clock
    this.description = options.description
    this.#behaviour = options.behaviour ?? (() => ({}))
  }

  /** All containers, in the order of their creation. */
  containers(): readonly ObservedContainer[] {
    return [...this.#containers.values()].map(({ view }) => view)
  }

  get up(): boolean {
    return this.#up
  }

  /** Stops the engine. Without live-restore, its containers stop too. */
  goDown(options: { readonly liveRestore?: boolean; readonly error?: Error } = {}): void {
    this.#up = false
    this.#hasLiveRestore = options.liveRestore === true
    this.thaw()
    for (const { watcher, end } of this.#watchers) {
      watcher.onLost(options.error ?? engineDown(), this.loss)
      end()
    }
    if (!options.liveRestore)
      for (const container of this.#containers.values())
        container.isFromEarlierBoot = container.view.state !== 'created'
    if (!options.liveRestore) for (const hooks of this.#hooks.values()) hooks.kill()
    if (!options.liveRestore)
      for (const container of this.#containers.values())
        if (container.view.state === 'running') {
          container.view = { ...container.view, isEndedByNode: true }
          this.#end(container, 255, 'silent')
        }
  }

  goUp(): void {
    this.#up = true
  }

  get loss(): EngineLoss {
    return { hasLiveRestore: this.#hasLiveRestore, isShuttingDown: !this.#hasLiveRestore }
  }

  /** As under SIGSTOP: connections stay, containers run, and requests and events wait. */
  freeze(): void {
    this.#frozen ??= []
  }

  thaw(): void {
    const waiting = this.#frozen ?? []
    this.#frozen = undefined
    for (const go of waiting) go()
  }

  /** undefined unless it is frozen */
  thawed(): Promise<void> | undefined {
    const waiting = this.#frozen
    return waiting && new Promise((resolve) => waiting.push(resolve))
  }

  /** As the kernel knows it. */
  runs(containerId: string): boolean {
    return this.#containers.get(containerId)?.view.state === 'running'
  }

  /** Ends the container's process without a stop signal. */
  crash(taskId: string, exitCode: number, error = ''): void {
    const container = this.#ofTask(taskId)
    if (container?.view.state !== 'running') return
    container.view = { ...container.view, error, ...(error === ENDED_BY_ENGINE && { isEndedByNode: true }) }
    this.#end(container, exitCode)
  }

  kill(taskId: string): ObservedContainer | undefined {
    const container = this.#ofTask(taskId)
    if (container?.view.state === 'running') {
      this.onProgram(container.task, { kind: 'kill' })
      this.#end(container, 137)
    }
    return container?.view
  }

  taskAt(containerId: string): Task | undefined {
    return this.#containers.get(containerId)?.task
  }

  /** As `docker stop` does it. */
  stopByHand(taskId: string): void {
    const container = this.#ofTask(taskId)
    if (container?.view.state !== 'running') return
    container.wasStopped = true
    this.#end(container, 0)
  }

  setHealth(taskId: string, health: 'healthy' | 'unhealthy'): void {
    const container = this.#ofTask(taskId)
    if (container?.view.state === 'running') this.#change(container, { health })
  }

  /** Removes the container without the worker, as a user could. */
  destroy(taskId: string): void {
    const container = this.#ofTask(taskId)
    if (container) this.#remove(container)
  }

  watch(watcher: ContainerWatcher, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const entry = {
        watcher,
        end: () => {
          this.#watchers.delete(entry)
          resolve()
        },
      }
      this.#watchers.add(entry)
      signal.addEventListener('abort', entry.end, { once: true })
      watcher.onList(
        this.containers(),
        [...this.#hooks].flatMap(([taskId, { hasStep }]) => (hasStep ? [taskId] : [])),
      )
    })
  }

  behaviourOf(task: Task): Behaviour {
    return this.amend(task, this.#behaviour(task))
  }

  /** The script of an existing container. */
  behaviourAt(containerId: string): Behaviour | undefined {
    return this.#containers.get(containerId)?.behaviour
  }

  /** @param creator the watcher of the executor that asks, which gets the result and needs no event */
  create(task: Task, behaviour: Behaviour, creator?: ContainerWatcher): ObservedContainer {
    const there = this.#ofTask(task.id)
    if (there) return there.view
    const number = ++this.#made
    const ports = (task.endpoint?.ports ?? [])
      .filter(({ PublishMode }) => PublishMode === 'host')
      .map(
        (port, at): PortConfig => ({ ...port, PublishedPort: port.PublishedPort || EPHEMERAL_PORT + number * 8 + at }),
      )
    const container: SimulatedContainer = {
      view: {
        taskId: task.id,
        containerId: number.toString(16).padStart(64, '0'),
        state: 'created',
        pid: 0,
        exitCode: 0,
        error: '',
        health: 'none',
        ports,
        ...(commandHooks('pre_stop', task.serviceLabels).length > 0 && { hasPreStop: true }),
        ...(this.imageVolumes.size > 0 && {
          volumes: task.spec.ContainerSpec?.Mounts?.some(isImageVolume) ? 'named' : 'anonymous',
        }),
      },
      hooks: this.#hooks.get(task.id) ?? new SimulatedHooks(task, this.#clock),
      task,
      behaviour,
      ports,
      graceMs: (task.spec.ContainerSpec?.StopGracePeriod ?? DEFAULT_GRACE_MS * 1e6) / 1e6,
      log: [],
      timers: [],
      whenEnded: [],
    }
    this.#containers.set(container.view.containerId, container)
    this.#hooks.set(task.id, container.hooks)
    this.onState(task, 'created')
    this.#emit((watcher) => watcher !== creator && watcher.onChange(container.view))
    return container.view
  }

  isFromEarlierBoot(containerId: string): boolean {
    return this.#containers.get(containerId)?.isFromEarlierBoot === true
  }

  wasStopped(containerId: string): boolean {
    return this.#containers.get(containerId)?.wasStopped === true
  }

  /** Starts an ended container, whose script then begins again. */
  restart(containerId: string): ObservedContainer | undefined {
    const container = this.#containers.get(containerId)
    if (container?.view.state !== 'exited' || this.disabled.has(containerId)) return container?.view
    const {
      outOfMemory: _memory,
      failedCheck: _check,
      isEndedByNode: _ended,
      streak: _streak,
      ...view
    } = container.view
    container.view = { ...view, state: 'created', exitCode: 0, error: '', ports: container.ports }
    container.wasStopped = false
    if (container.isFromEarlierBoot) this.onResume(container.task)
    container.isFromEarlierBoot = false
    container.hooks.reset()
    return this.start(containerId)
  }

  start(containerId: string): ObservedContainer | undefined {
    const container = this.#containers.get(containerId)
    if (!container) return undefined
    if (container.view.state !== 'created') return container.view
    container.startedMs = this.#clock.nowMs()
    this.onMoment(container.task.id, 'start')
    this.onState(container.task, 'running')
    const { health, intervalMs, exit, output, listensAfterMs, ports } = container.behaviour
    this.onProgram(container.task, { kind: 'start', hasHealthCheck: health !== undefined })
    const listen = (): void => this.onProgram(container.task, { kind: 'listen' })
    if (listensAfterMs) this.#later(container, listensAfterMs, listen)
    else if (ports?.length !== 0) listen()
    this.#change(container, {
      state: 'running',
      startedAt: formatTime(this.#clock.wallMs()).replace(/\d{6}Z$/, `${String(++this.#starts).padStart(6, '0')}Z`),
      pid: 1_000 + this.#starts,
      health: health ? 'starting' : 'none',
      ...(intervalMs && { intervalMs }),
    })
    const time = formatTime(this.#clock.wallMs())
    container.log.push(...(output ?? []).map((line) => ({ line, time })))
    for (const { afterMs, verdict, output: Output, isUnconfirmed } of health ?? [])
      this.#later(container, afterMs, () => {
        const { failedCheck: _earlier, isUnconfirmed: _unconfirmed, ...view } = container.view
        container.view = Output === undefined ? view : { ...view, failedCheck: { ExitCode: 1, Output } }
        this.#change(container, { health: verdict, ...(isUnconfirmed && { isUnconfirmed }) })
      })
    this.#checkLater(container)
    if (exit)
      this.#later(container, exit.afterMs, () => {
        const LimitBytes = container.task.spec.Resources?.Limits?.MemoryBytes ?? 0
        if (exit.outOfMemory) container.view = { ...container.view, outOfMemory: { LimitBytes } }
        this.#end(container, exit.code)
      })
    return container.view
  }

  /** undefined unless the container runs */
  listeningPorts(containerId: string): Listeners | undefined {
    const container = this.#containers.get(containerId)
    if (container?.view.state !== 'running') return undefined
    const { ports = [80], listensAfterMs = 0, isOnLoopback = false } = container.behaviour
    const listens = this.#clock.nowMs() >= (container.startedMs ?? 0) + listensAfterMs
    return { ports: listens ? ports : [], isOnLoopback }
  }

  hooksOf(taskId: string): SimulatedHooks | undefined {
    return this.#hooks.get(taskId)
  }

  async runHooks(taskId: string, phase: HookPhase, signal: AbortSignal): Promise<void> {
    const begin = (number: number): boolean => {
      if (!this.#up) throw engineDown()
      if (phase === 'pre_start' && !this.#ofTask(taskId)) throw preparationLost('No such container')
      const isPossible = this.#ofTask(taskId)?.view.state === (phase === 'pre_start' ? 'created' : 'running')
      if (isPossible) this.onMoment(taskId, `${phase} ${number}`)
      return isPossible
    }
    await this.#hooks.get(taskId)?.run(phase, begin, signal)
  }

  /** As in Docker, a container whose command is missing stays `created`, with the exit code of a shell. */
  refuseStart(containerId: string): void {
    const container = this.#containers.get(containerId)
    if (container) this.#change(container, { exitCode: 127 })
  }

  /** Resolves when the container has ended. */
  async stop(containerId: string, givenMs?: number): Promise<ObservedContainer | undefined> {
    const container = this.#containers.get(containerId)
    if (!container) return undefined
    if (container.view.state === 'running') {
      container.wasStopped = true
      this.onMoment(container.task.id, 'signal')
      this.onStopSignal(container.view.taskId)
      this.onProgram(container.task, { kind: 'signal' })
      const { afterMs, code } = container.behaviour.stop ?? { afterMs: 0, code: 0 }
      const graceMs = givenMs ?? container.graceMs
      if (afterMs <= graceMs) this.#later(container, afterMs, () => this.#end(container, code))
      else
        this.#later(container, graceMs, () => {
          this.outlastedGraceMs.set(container.task.id, graceMs)
          this.#end(container, 137)
        })
      await new Promise<void>((resolve) => container.whenEnded.push(resolve))
    }
    return this.#containers.get(containerId)?.view
  }

  remove(containerId: string): void {
    const container = this.#containers.get(containerId)
    if (container) this.#remove(container)
  }

  logOf(containerId: string): readonly { readonly line: string; readonly time: string }[] {
    return this.#containers.get(containerId)?.log ?? []
  }

  /** Resolves when the container has ended or was removed. */
  ended(containerId: string, signal: AbortSignal): Promise<void> {
    const container = this.#containers.get(containerId)
    if (container?.view.state !== 'running' || signal.aborted) return Promise.resolve()
    return new Promise((resolve) => {
      container.whenEnded.push(resolve)
      signal.addEventListener('abort', () => resolve(), { once: true })
    })
  }

  #ofTask(taskId: string): SimulatedContainer | undefined {
    return [...this.#containers.values()].find(({ view }) => view.taskId === taskId)
  }

  #checkLater(container: SimulatedContainer): void {
    const { checks } = container.behaviour
    if (!checks) return
    this.#later(container, checks.intervalMs, () => {
      const { streak: { failures = 0, startsMs = [] } = {}, ...view } = container.view
      container.view = view
      if (this.#clock.nowMs() - container.startedMs! >= checks.passesMs) {
        this.#change(container, { health: 'healthy' })
        return
      }
      const { retries } = checks
      // This is no event of the program, because it has not worked yet.
      container.view = { ...view, health: failures + 1 >= retries ? 'unhealthy' : 'starting' }
      const streak = { failures: failures + 1, retries, startsMs: [...startsMs, this.#clock.wallMs()].slice(-5) }
      this.#change(container, { streak })
      this.#checkLater(container)
    })
  }

  #later(container: SimulatedContainer, afterMs: number, fire: () => void): void {
    container.timers.push(
      this.#clock.setTimer(afterMs, () => {
        if (container.view.state === 'running') fire()
      }),
    )
  }

  #change(container: SimulatedContainer, change: Partial<ObservedContainer>): void {
    container.view = { ...container.view, ...change }
    const { health } = change
    if (health === 'healthy' || health === 'unhealthy') this.onProgram(container.task, { kind: health })
    this.#emit((watcher) => watcher.onChange(container.view))
  }

  #emit(event: (watcher: ContainerWatcher) => void): void {
    if (this.#frozen) this.#frozen.push(() => this.#emit(event))
    else if (this.#up) for (const { watcher } of this.#watchers) event(watcher)
  }

  #end(container: SimulatedContainer, exitCode: number, notice: 'told' | 'silent' = 'told'): void {
    for (const timer of container.timers) timer.cancel()
    container.timers = []
    container.hooks.kill()
    this.onState(container.task, 'exited')
    this.onProgram(container.task, { kind: 'exit', code: exitCode })
    const change = { state: 'exited', exitCode, pid: 0, ports: [] } as const
    if (notice === 'told') this.#change(container, change)
    else container.view = { ...container.view, ...change }
    for (const call of container.whenEnded) call()
    container.whenEnded = []
  }

  #remove(container: SimulatedContainer): void {
    this.kill(container.task.id)
    this.#containers.delete(container.view.containerId)
    this.#emit((watcher) => watcher.onGone(container.view))
  }
}

export function engineDown(): CodedError {
  return new CodedError('ENGINE_UNAVAILABLE', 'the simulated engine is down', { retryable: true })
}
