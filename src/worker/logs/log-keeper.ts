// Copies the log of each task to the node's log store when its container has ended. It reads through the engine's API, which works with
// every log driver that `docker logs` works with, and costs nothing while tasks run.

import { setMaxListeners } from 'node:events'
import { KEPT_LIMITS, type LogOrigin } from '../../api/logs/kept-logs.ts'
import { framesOf, isLine, timeOfLine } from '../../api/logs/log-frames.ts'
import type { LogOptions } from '../../api/logs/log-options.ts'
import type { DiskPressure } from '../../api/nodes/disk-pressure.ts'
import type { Task } from '../../api/objects.ts'
import type { KeptLogSettings } from '../../api/settings/cluster-settings.ts'
import { isTerminal } from '../../api/spec.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, parseTime, sleep } from '../../lib/time/clock.ts'
import { SteadyTime } from '../../lib/time/steady-time.ts'
import { type LogSafeguards, originOf } from '../docker/log-links.ts'
import type { Executor, ObservedContainer } from '../executor.ts'
import { boundsUnder, taskRoomBytes } from './eviction.ts'
import { LogPacker } from './log-file.ts'
import type { LogFolder } from './log-folder.ts'
import { LogStore } from './log-store.ts'

export interface LogKeeperOptions {
  readonly folder: LogFolder
  readonly executor: Pick<Executor, 'logs'>
  readonly safeguards: LogSafeguards
  readonly pressure: () => readonly DiskPressure[]
  readonly clock: Clock
  readonly log: Log
}

interface Entry {
  readonly taskId: string
  origin: LogOrigin | undefined
  /** the task's container; undefined once it has been removed */
  container: ObservedContainer | undefined
  /** the wall time at which the container ended; undefined while it runs */
  endedMs: number | undefined
  /** Aborts when the container is no longer needed: the engine has opened its log, or the copy has ended. */
  readonly opened: AbortController
  readonly copied: AbortController
}

const WHOLE_LOG: LogOptions = {
  follow: false,
  tail: KEPT_LIMITS.lines,
  since: '',
  until: '',
  stdout: true,
  stderr: true,
  details: true,
}
const AT_ONCE = 4
const REMOVAL_WAIT_MS = 3_000
const READER_WAIT_MS = 3_000
const COPY_MS = 60_000
const TRIM_EVERY_MS = 600_000

export class LogKeeper {
  readonly store: LogStore
  readonly #options: LogKeeperOptions
  readonly #time: SteadyTime
  readonly #entries = new Map<string, Entry>()
  /** Entries with work to do. Those that are also in `#urgent` go first, because a reader or a container's removal waits for them. */
  readonly #due = new Set<Entry>()
  readonly #urgent = new Set<Entry>()
  readonly #busy = new Map<Entry, Promise<void>>()
  readonly #loaded = new AbortController()
  /** The limits for kept logs; undefined until a leader has sent them. Defaults are not used, since they could evict wanted logs. */
  #settings: KeptLogSettings | undefined
  /** the signal that was passed to `run`; set once the log store is loaded */
  #running: AbortSignal | undefined
  #isListed = false
  #wake = new AbortController()

  constructor(options: LogKeeperOptions) {
    this.#options = options
    this.#time = new SteadyTime(options.clock)
    this.store = new LogStore(options.folder, options.log)
  }

  set(settings: KeptLogSettings): void {
    if (settings.sizeBytes === this.#settings?.sizeBytes && settings.ageMs === this.#settings.ageMs) return
    this.#settings = settings
    this.#wake.abort()
  }

  pressureChanged(): void {
    this.#wake.abort()
  }

  /** Runs until `signal` aborts. A failure may lose logs, but never stops the node. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    while (!signal.aborted) {
      this.#wake = new AbortController()
      try {
        if (!this.#running) await this.store.load()
        this.#running = signal
        this.#loaded.abort()
        await this.#tidy()
      } catch (error) {
        log.warn({ err: errorMessage(error) }, 'could not tidy the kept logs')
      }
      this.#work()
      await sleep(clock, TRIM_EVERY_MS, signal, this.#wake.signal)
    }
    await Promise.all(this.#busy.values())
  }

  /** Call this with all containers after each connection to the engine. */
  onList(containers: readonly ObservedContainer[], taskOf: (taskId: string) => Task | undefined): void {
    const listed = new Set(containers.map(({ taskId }) => taskId))
    for (const entry of this.#entries.values()) if (!listed.has(entry.taskId)) this.#gone(entry)
    for (const container of containers) this.onChange(container, taskOf(container.taskId))
    for (const entry of this.#entries.values()) if (!entry.copied.signal.aborted) this.#due.add(entry)
    this.#isListed = true
    this.#wake.abort()
  }

  onChange(container: ObservedContainer, task: Task | undefined): void {
    const entry = this.#entries.get(container.taskId) ?? this.#insert(container.taskId)
    const before = entry.container?.state
    entry.origin ??= task && originOf(task)
    if (entry.endedMs !== undefined || container.state === before) return
    entry.container = container
    if (container.state === 'exited') {
      const reportedMs = task && isTerminal(task.status.state) ? parseTime(task.status.timestamp) : 0
      entry.endedMs = (before === undefined && reportedMs) || this.#options.clock.wallMs()
    }
    if (container.state !== 'created') this.#due.add(entry)
    this.#work()
  }

  onGone({ taskId, containerId }: Pick<ObservedContainer, 'taskId' | 'containerId'>): void {
    const entry = this.#entries.get(taskId)
    if (entry?.container?.containerId === containerId) this.#gone(entry)
  }

  /** Call this before an ended container is removed. Waits until its log is open: the engine sends an open log even after removal. */
  async beforeRemoval(container: ObservedContainer, signal: AbortSignal): Promise<void> {
    if (container.state !== 'exited' || !this.#running || this.#running.aborted) return
    this.onChange(container, undefined)
    const entry = this.#entries.get(container.taskId)!
    if (this.#due.has(entry)) this.#urgent.add(entry)
    await sleep(this.#options.clock, REMOVAL_WAIT_MS, entry.opened.signal, signal)
  }

  /** Waits briefly until pending logs have been copied to the log store. `choose` selects the logs to wait for. */
  async settled(
    choose: (coming: readonly { readonly origin: LogOrigin }[]) => readonly { readonly origin: LogOrigin }[],
    signal: AbortSignal,
  ): Promise<void> {
    const { clock } = this.#options
    const endMs = clock.nowMs() + READER_WAIT_MS
    await sleep(clock, READER_WAIT_MS, this.#loaded.signal, signal)
    const coming = [...this.#entries.values()].flatMap(({ origin, endedMs }) =>
      origin && endedMs !== undefined ? [{ origin }] : [],
    )
    const entries = choose(coming).map(({ origin }) => this.#entries.get(origin.taskId)!)
    for (const entry of entries) if (this.#due.has(entry)) this.#urgent.add(entry)
    for (const { copied } of entries) await sleep(clock, Math.max(0, endMs - clock.nowMs()), copied.signal, signal)
  }

  /**
   * Deletes the service's kept logs. Lines that its existing containers have printed so far will not be kept later either.
   * @returns the number of deleted logs
   */
  async delete(serviceName: string): Promise<number> {
    const { safeguards, clock } = this.#options
    await sleep(clock, READER_WAIT_MS, this.#loaded.signal)
    if (!this.#running) throw new Error('it cannot read its kept logs: see the log of its swarmd')
    const retained = (await safeguards.retained()).filter((origin) => origin.serviceName === serviceName)
    const present = [...this.#entries.values()].filter(({ origin }) => !origin || origin.serviceName === serviceName)
    const taskIds = this.#isListed ? [...present, ...retained].map(({ taskId }) => taskId) : undefined
    const count = await this.store.delete(serviceName, clock.wallMs(), taskIds)
    for (const { taskId } of retained) await safeguards.release(taskId)
    return count
  }

  /** `delete` for each service of which the node has a log from this stack. */
  async deleteStack(stack: string): Promise<number> {
    const { safeguards, clock } = this.#options
    await sleep(clock, READER_WAIT_MS, this.#loaded.signal)
    const known = [...this.store.logs.values(), ...this.#entries.values()].flatMap(({ origin }) => origin ?? [])
    const own = [...known, ...(await safeguards.retained())].filter((origin) => origin.stack === stack)
    let count = 0
    for (const name of new Set(own.map(({ serviceName }) => serviceName))) count += await this.delete(name)
    return count
  }

  #gone(entry: Entry): void {
    const isOver = entry.copied.signal.aborted || entry.container?.state === 'created'
    entry.container = undefined
    entry.endedMs ??= this.#options.clock.wallMs()
    if (isOver) this.#forget(entry)
    else this.#due.add(entry)
    this.#work()
  }

  #forget(entry: Entry): void {
    entry.copied.abort()
    if (this.#entries.get(entry.taskId) === entry) this.#entries.delete(entry.taskId)
  }

  #insert(taskId: string, origin?: LogOrigin): Entry {
    const [opened, copied] = [new AbortController(), new AbortController()]
    // Any number of readers may wait for one copy.
    setMaxListeners(0, copied.signal, this.#loaded.signal)
    const entry: Entry = { taskId, origin, container: undefined, endedMs: undefined, opened, copied }
    this.#entries.set(taskId, entry)
    return entry
  }

  #bounds(): KeptLogSettings | undefined {
    const bounds = this.#settings && boundsUnder(this.#settings, this.#options.pressure())
    return bounds && !this.#time.provesAge(bounds.ageMs) ? { ...bounds, ageMs: Infinity } : bounds
  }

  async #tidy(): Promise<void> {
    const { safeguards, clock } = this.#options
    const bounds = this.#bounds()
    if (bounds) await this.store.trim(bounds, clock.wallMs())
    if (!this.#isListed) return
    // A retained log without an entry belongs to a container that was removed while swarmd was stopped.
    for (const origin of await safeguards.retained())
      if (!this.#entries.has(origin.taskId)) this.#gone(this.#insert(origin.taskId, origin))
    // Link the logs of running containers again, because the engine may have rotated the file that `safeguards` retains.
    for (const entry of this.#entries.values()) if (entry.endedMs === undefined) this.#due.add(entry)
  }

  #work(): void {
    const signal = this.#running
    const bounds = this.#bounds()
    if (!signal || signal.aborted || !bounds) return
    for (const queue of [this.#urgent, this.#due]) {
      for (const entry of queue) {
        if (this.#busy.size >= AT_ONCE) return
        if (this.#busy.has(entry)) continue
        this.#urgent.delete(entry)
        this.#due.delete(entry)
        const done = this.#serve(entry, bounds, signal).finally(() => {
          this.#busy.delete(entry)
          this.#work()
        })
        this.#busy.set(entry, done)
      }
    }
  }

  async #serve(entry: Entry, bounds: KeptLogSettings, signal: AbortSignal): Promise<void> {
    const { safeguards, log } = this.#options
    const { taskId, container, origin, endedMs } = entry
    if (entry.copied.signal.aborted) return
    try {
      if (endedMs !== undefined) await this.#copy(entry, endedMs, bounds, signal)
      else if (container?.state === 'running' && origin && bounds.sizeBytes > 0)
        return await safeguards.retain(container, origin, signal)
      await safeguards.release(taskId)
    } catch (error) {
      // The log is tried again after the next `onList`, when the engine is back.
      if (signal.aborted || errorCode(error) === 'ENGINE_UNAVAILABLE') return
      log.warn({ taskId, err: errorMessage(error) }, 'could not keep the log of a task')
      await safeguards.release(taskId).catch(() => {})
    }
    if (endedMs === undefined) return
    entry.opened.abort()
    entry.copied.abort()
    if (!entry.container) this.#forget(entry)
  }

  async #copy(entry: Entry, endedMs: number, bounds: KeptLogSettings, signal: AbortSignal): Promise<void> {
    const { executor, safeguards, clock } = this.#options
    const { taskId, container } = entry
    if (this.store.logs.has(taskId) || bounds.sizeBytes === 0 || clock.wallMs() - endedMs >= bounds.ageMs) return
    const origin = entry.origin ?? (await this.#unassignedOrigin(entry, signal))
    if (!origin) return
    const pack = async (chunks: AsyncIterable<Uint8Array>) => {
      const packer = new LogPacker(taskRoomBytes(bounds))
      const deletedUs = this.store.deletedUntilUs(origin)
      for await (const frames of framesOf(chunks)) {
        for (const frame of frames.filter(({ stream }) => isLine(stream))) {
          entry.opened.abort()
          if (deletedUs === undefined || timeOfLine(frame.payload) > deletedUs) packer.add(frame)
        }
        if (signal.aborted) break
      }
      return packer.finish(origin, endedMs)
    }
    const fromEngine = (from: ObservedContainer) =>
      withinTime(clock, COPY_MS, signal, (limited) => pack(executor.logs(from, WHOLE_LOG, limited))).catch(
        (error: unknown) => {
          // The container is being removed, or its log driver cannot be read.
          if (errorCode(error) !== 'ENGINE_ERROR') throw error
        },
      )
    const packed = (container && (await fromEngine(container))) ?? (await pack(safeguards.read(taskId)))
    signal.throwIfAborted()
    if (packed) await this.store.add(packed.log, packed.bytes, this.#bounds() ?? bounds, clock.wallMs())
  }

  /** Finds out whose log this is if the task is not in the assignments, which can happen after a restart of the worker. */
  async #unassignedOrigin({ taskId, container }: Entry, signal: AbortSignal): Promise<LogOrigin | undefined> {
    const { safeguards } = this.#options
    const retained = (await safeguards.retained()).find((origin) => origin.taskId === taskId)
    return retained ?? (container && (await safeguards.originOf(container, signal)))
  }
}
