// Tracks the state of this node's containers with one stream of engine events. After each connection, it lists all containers, so that
// missed events do not matter. Each container is inspected by one request at a time, so that the last reported state is also the newest.

import type { Readable } from 'node:stream'
import { backoffMs } from '../../lib/async/backoff.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { CodedError } from '../../lib/errors.ts'
import { type Clock, sleep, type Timer } from '../../lib/time/clock.ts'
import type { ContainerWatcher, ObservedContainer } from '../executor.ts'
import type { MemoryWatch } from '../usage/memory-watch.ts'
import { NODE_ID_LABEL, TASK_ID_LABEL } from './container-body.ts'
import { hasOpenPort } from './container-processes.ts'
import { isEngineError } from './docker-over.ts'
import { checkRunner, EarlyChecks } from './early-checks.ts'
import { type EngineClient, lines } from './engine-client.ts'
import { ENDED_BY_ENGINE, type EngineExits } from './engine-exits.ts'
import { ManualStops } from './manual-stops.ts'
import { type InspectedContainer, isIncomplete, observed } from './observed.ts'
import { listSteps } from './step-containers.ts'
import type { TaskFiles } from './task-files.ts'

/** The fields that are read from GET /events. */
interface EngineEvent {
  readonly Action: string
  readonly Actor: { readonly ID: string; readonly Attributes: Readonly<Record<string, string>> }
}

interface Known {
  readonly container: ObservedContainer
  /** sequence number of the request (an inspection or a creation) that returned this state */
  readonly seen: number
}

const RECONNECT_MS = { first: 50, max: 1_000 }
const INSPECTS_AT_ONCE = 8
/**
 * The container events to subscribe to. `oom` is needed because an engine may notice an OOM kill only after the container's exit. `kill` is
 * needed because it may mean that the engine is shutting down. `create` is needed because a slow engine may finish the request of a swarmd
 * that has ended since.
 */
const EVENTS = ['create', 'start', 'die', 'destroy', 'health_status', 'oom', 'kill', 'stop']
/**
 * Intervals at which a starting container is inspected for failed health checks. Polling is cheaper than events here: the only event for a
 * failed check is `exec_die`, which also fires for every check of every healthy container.
 */
const HEALTH_POLL_MS = { first: 2_000, max: 15_000 }
/**
 * A user waits to see the first failed check, and a rollback may wait for the later ones of a first start. So the interval stays short
 * until then, for this many inspections at most.
 */
const QUICK_LOOKS = 150
/** An engine whose log driver hangs may never report an exit. */
const LATE_EXIT_MS = 60_000
const NOT_STARTED = 'the machine restarted before the container started'

export class ContainerTracker {
  readonly stops: ManualStops
  readonly #engine: EngineClient
  readonly #exits: EngineExits
  readonly #memory: Pick<MemoryWatch, 'killIn'> | undefined
  readonly #files: Pick<TaskFiles, 'isLost'> | undefined
  readonly #nodeId: string
  readonly #clock: Clock
  readonly #early: EarlyChecks
  readonly #known = new Map<string, Known>()
  /** the newest unfinished inspection of each container */
  readonly #inspections = new Map<string, Promise<ObservedContainer | undefined>>()
  readonly #starting = new Set<string>()
  readonly #stopping = new Set<string>()
  /** Ids of the containers for which an `oom` event has arrived. A busy engine can send that event and still leave `OOMKilled` false. */
  readonly #withOomEvent = new Set<string>()
  /** ids of tasks whose container is being created by this process, with the container's id once its event has arrived */
  readonly #making = new Map<string, string | undefined>()
  /** timers for the next inspection of containers that wait for their first successful health check */
  readonly #checkTimers = new Map<string, Timer>()
  /** Inspects a container and reports its state to the watcher. Set only while the engine's events are being read. */
  #tell: ((containerId: string) => void) | undefined
  #count = 0
  /**
   * The pending check of whether the engine is shutting down. The check begins when another process sends a signal to a container. This
   * field is cleared if the engine turns out to be still running.
   */
  #signalCheck: Promise<void> | undefined

  constructor(options: {
    readonly engine: EngineClient
    readonly exits: EngineExits
    readonly memory?: Pick<MemoryWatch, 'killIn'> | undefined
    readonly files?: Pick<TaskFiles, 'isLost'>
    readonly nodeId: string
    /** the /proc in which the engine's processes show */
    readonly proc?: string | undefined
    readonly clock: Clock
  }) {
    this.stops = new ManualStops(options.engine, options.clock)
    this.#engine = options.engine
    this.#exits = options.exits
    this.#memory = options.memory
    this.#files = options.files
    this.#nodeId = options.nodeId
    this.#clock = options.clock
    this.#early = new EarlyChecks({
      run: checkRunner(options.engine, options.clock),
      listens: (container, hints) => hasOpenPort(container, hints, options.proc),
      onChange: (containerId) => this.#tell?.(containerId),
      clock: options.clock,
    })
  }

  /** Runs until `signal` aborts. @throws {CodedError} ENGINE_TOO_OLD */
  async watch(watcher: ContainerWatcher, signal: AbortSignal): Promise<void> {
    signal.addEventListener('abort', () => this.#early.forgetAll(), { once: true })
    let failures = 0
    while (!signal.aborted) {
      try {
        await this.#follow(watcher, signal, () => {
          failures = 0
        })
      } catch (error) {
        if (signal.aborted) return
        if (error instanceof CodedError && error.code === 'ENGINE_TOO_OLD') throw error
        const { hasLiveRestore } = this.#exits
        watcher.onLost(error, { hasLiveRestore, isShuttingDown: this.#signalCheck !== undefined && !hasLiveRestore })
      }
      this.#signalCheck = undefined
      this.#engine.forget()
      await sleep(this.#clock, backoffMs(RECONNECT_MS, failures++), signal)
    }
  }

  /**
   * Call this before creating a task's container with several requests, and call the returned function afterwards. In between, the tracker
   * does not remove the container for being incomplete.
   */
  making(taskId: string): () => void {
    this.#making.set(taskId, undefined)
    return () => {
      const containerId = this.#making.get(taskId)
      this.#making.delete(taskId)
      if (containerId && !this.#known.has(containerId)) this.#tell?.(containerId)
    }
  }

  /** Records a container that this process has just created, and returns its state. */
  created(taskId: string, containerId: string): ObservedContainer {
    const container: ObservedContainer = {
      taskId,
      containerId,
      state: 'created',
      pid: 0,
      exitCode: 0,
      error: '',
      health: 'none',
      ports: [],
    }
    this.#known.set(containerId, { container, seen: ++this.#count })
    return container
  }

  /**
   * Call this before this process starts a container, and the returned function after the start. In between, the container's start events
   * are ignored, because this process inspects the container itself.
   */
  starting(containerId: string): () => void {
    this.#starting.add(containerId)
    this.#withOomEvent.delete(containerId)
    return () => this.#starting.delete(containerId)
  }

  /**
   * Call this before this process stops a container, and call the returned function afterwards. In between, the container's exit is not
   * attributed to a shutdown of the engine.
   */
  stopping(containerId: string): () => void {
    this.#stopping.add(containerId)
    this.stops.stopping(containerId)
    return () => this.#stopping.delete(containerId)
  }

  removed(containerId: string): void {
    this.#early.forget(containerId)
    this.#known.delete(containerId)
  }

  /** Inspects a container after the earlier inspections have ended; undefined if it does not exist. */
  inspect(containerId: string): Promise<ObservedContainer | undefined> {
    const before = this.#inspections.get(containerId)
    const look = (async () => {
      await before?.catch(() => {}) // the caller of the earlier inspection gets its error
      return this.#look(containerId)
    })()
    this.#inspections.set(containerId, look)
    const done = () => {
      if (this.#inspections.get(containerId) === look) this.#inspections.delete(containerId)
    }
    look.then(done, done)
    return look
  }

  /**
   * The state of a container whose process is gone. A busy engine calls it running for seconds, which would let a program that exits at
   * once pass the monitor period.
   */
  async awaitExit(container: ObservedContainer, signal: AbortSignal | undefined): Promise<ObservedContainer> {
    const { containerId } = container
    await withinTime(this.#clock, LATE_EXIT_MS, signal, (limited) =>
      this.#engine.docker(limited).getContainer(containerId).wait(),
    ).catch(() => {}) // the inspection says what has become of the container
    return (await this.inspect(containerId)) ?? container
  }

  async #look(containerId: string): Promise<ObservedContainer | undefined> {
    const seen = ++this.#count
    try {
      const inspected: InspectedContainer = await this.#engine.docker().getContainer(containerId).inspect()
      const State = this.#withOomEvent.has(containerId) ? { ...inspected.State, OOMKilled: true } : inspected.State
      const shown = observed({ ...inspected, State }, this.#memory)
      const container = await this.#withCause({ ...shown, ...this.#early.healthOf(inspected, shown) }, inspected)
      if (isIncomplete(inspected) && !this.#making.has(container.taskId)) {
        await this.#engine.docker().getContainer(containerId).remove({ v: true, force: true })
        this.#known.delete(containerId)
        return undefined
      }
      this.#known.set(containerId, { container, seen })
      if (!this.#checkTimers.has(containerId)) this.#followChecks(containerId, 0)
      return container
    } catch (error) {
      if (!isEngineError(error, 404)) throw error
      this.removed(containerId)
      return undefined
    }
  }

  #followChecks(containerId: string, looks: number): void {
    const awaitsCheck = (): boolean => {
      const container = this.#known.get(containerId)?.container
      if (container?.state !== 'running') return false
      // The engine sends no event when an unhealthy container fails again.
      const isCounted = container.health === 'unhealthy' && container.streak !== undefined
      return container.health === 'starting' || isCounted || this.#early.overrules(containerId)
    }
    this.#checkTimers.delete(containerId)
    if (!this.#tell || !awaitsCheck()) return
    const { failedCheck, streak } = this.#known.get(containerId)?.container ?? {}
    const isQuick = looks < QUICK_LOOKS && (!failedCheck || streak !== undefined) && !this.#early.overrules(containerId)
    const timer = this.#clock.setTimer(backoffMs(HEALTH_POLL_MS, isQuick ? 0 : looks), () => {
      if (awaitsCheck()) this.#tell?.(containerId)
      this.#followChecks(containerId, looks + 1)
    })
    this.#checkTimers.set(containerId, timer)
  }

  /**
   * Marks the container if a shutdown of the engine or machine has caused its exit. If the exit code is 0, this also sets an error, so that
   * the task does not count as complete. A container that a reboot has left without its files can never start, so it has ended too.
   */
  async #withCause(container: ObservedContainer, { State, Mounts }: InspectedContainer): Promise<ObservedContainer> {
    const { taskId, containerId, state, exitCode, error } = container
    if (state === 'created' && !this.#making.has(taskId) && Mounts?.some(({ Source }) => this.#files?.isLost(Source)))
      return { ...container, state: 'exited', isEndedByNode: true, error: NOT_STARTED }
    if (state !== 'exited' || this.#stopping.has(containerId)) return container
    const before = this.#known.get(containerId)?.container
    const isSameEnd = before?.state === 'exited' && before.startedAt === container.startedAt
    const wasEnded = isSameEnd ? before.isEndedByNode : await this.#exits.wasEnded(container, State.FinishedAt ?? '')
    if (!wasEnded) return container
    return { ...container, isEndedByNode: true, error: error || (exitCode === 0 ? ENDED_BY_ENGINE : '') }
  }

  async #follow(watcher: ContainerWatcher, signal: AbortSignal, connected: () => void): Promise<void> {
    const label = [`${NODE_ID_LABEL}=${this.#nodeId}`]
    const events = await this.#engine.events({ type: ['container'], label, event: [...EVENTS] }, signal)
    const reading = this.#read(events, watcher)
    this.#tell = (containerId) => {
      this.inspect(containerId).then(
        (container) => container && watcher.onChange(container),
        () => {}, // ignore the error: if the engine is lost, the stream of events ends too
      )
    }
    try {
      // If the event stream breaks during the listing, the listing ends too.
      await Promise.race([this.#list(label, watcher, signal), reading.ended])
      reading.begin()
      connected()
      await reading.ended
      throw new CodedError('ENGINE_UNAVAILABLE', 'the engine closed its stream of events', { retryable: true })
    } finally {
      this.#tell = undefined
      for (const timer of this.#checkTimers.values()) timer.cancel()
      this.#checkTimers.clear()
      events.destroy()
      await reading.ended.catch(() => {}) // `destroy` causes an error here, and any other error was already thrown above
    }
  }

  /**
   * Starts to read events at once, because the engine drops events for slow readers. The events are queued until the returned `begin` is
   * called, and are handled from then on.
   */
  #read(events: Readable, watcher: ContainerWatcher): { readonly ended: Promise<void>; begin: () => void } {
    let backlog: EngineEvent[] | undefined = []
    const handle = (event: EngineEvent) => this.#handle(event, watcher, (error) => events.destroy(error))
    const ended = (async () => {
      for await (const line of lines(events)) {
        const event = JSON.parse(line) as EngineEvent
        if (backlog) backlog.push(event)
        else handle(event)
      }
    })()
    ended.catch(() => {}) // callers await this promise too, and get its error
    return {
      ended,
      begin: () => {
        const waiting = backlog ?? []
        backlog = undefined
        for (const event of waiting) handle(event)
      },
    }
  }

  async #list(label: readonly string[], watcher: ContainerWatcher, signal: AbortSignal): Promise<void> {
    const done = await this.#exits.lists(this.#engine, signal)
    const steps = await listSteps(this.#engine, this.#nodeId, signal)
    const begun = ++this.#count
    const listed = await this.#engine.docker(signal).listContainers({ all: true, filters: { label: [...label] } })
    const ids = listed.map(({ Id }) => Id)
    const there = new Set(ids)
    // Keep containers that were created during the listing, because they may be missing from the list.
    for (const [id, { seen }] of this.#known) if (!there.has(id) && seen < begun) this.removed(id)
    for (const id of this.#withOomEvent) if (!there.has(id)) this.#withOomEvent.delete(id)
    const looker = async () => {
      for (let id = ids.shift(); id !== undefined; id = ids.shift()) await this.inspect(id)
    }
    await Promise.all(Array.from({ length: INSPECTS_AT_ONCE }, looker))
    done()
    watcher.onList(
      [...this.#known.values()].map(({ container }) => container),
      steps.map(({ taskId }) => taskId),
    )
  }

  #handle(event: EngineEvent, watcher: ContainerWatcher, broken: (error: Error) => void): void {
    const { ID: containerId, Attributes: attributes } = event.Actor
    const taskId = attributes[TASK_ID_LABEL] ?? ''
    const [action = ''] = event.Action.split(':')
    this.stops.saw(containerId, action)
    if (action === 'stop') return
    const before = this.#known.get(containerId)?.container
    if (action === 'kill') {
      if (this.#stopping.has(containerId) || this.#exits.hasLiveRestore) return
      this.#signalCheck ??= this.#exits.requireRunning().then(() => {
        this.#signalCheck = undefined
      }, broken)
      return
    }
    if (action === 'oom') this.#withOomEvent.add(containerId)
    if (action === 'destroy') {
      this.#withOomEvent.delete(containerId)
      const gone = () => {
        this.removed(containerId)
        watcher.onGone({ taskId, containerId })
      }
      // If an inspection of the container is unfinished, report the removal after its result.
      const look = this.#inspections.get(containerId)
      if (look) look.then(gone, gone)
      else gone()
      return
    }
    if (action === 'create' && this.#making.has(taskId)) {
      this.#making.set(taskId, containerId)
      return
    }
    if (action === 'create' && before) return
    if (action === 'start' && this.#starting.has(containerId)) return
    this.inspect(containerId).then(
      (container) => {
        if (container) watcher.onChange(container)
        // The container was removed right after its end (docker rm -f), so only the event knows its exit code.
        else if (action === 'die' && before)
          watcher.onChange({ ...before, state: 'exited', pid: 0, exitCode: Number(attributes.exitCode ?? 0) })
      },
      // The container's state is unknown now, so connect again and list all containers.
      (error: unknown) => broken(error instanceof Error ? error : new Error(String(error))),
    )
  }
}
