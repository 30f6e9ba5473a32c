// Samples this node's tasks with one timer, keeps their history, and answers the leader's queries.
//
// The history has a time axis of its own, which follows the monotonic clock. The wall clock only says how long swarmd was stopped.

import type { Task } from '../../api/objects.ts'
import type { DiskJson } from '../../api/observe/usage.ts'
import type { UsageQuery, UsageReport } from '../../api/observe/usage-report.ts'
import { isTerminal, type TaskState } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { Mutex } from '../../lib/async/mutex.ts'
import { inSlices, type Steps } from '../../lib/async/slices.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { ObservedContainer } from '../executor.ts'
import { historyRows } from './history-rows.ts'
import type { Meter } from './meter.ts'
import { RATE_MIN_MS, TaskSampler, type Use } from './task-sampler.ts'
import { decodeHistory, encodeHistory, type Owner, UsageHistory } from './usage-history.ts'
import { type ServiceTotals, UsageTotals } from './usage-totals.ts'

export interface HistoryStorage {
  /** Returns the saved history; undefined if none has been written. */
  read(): Promise<Uint8Array | undefined>
  write(bytes: Uint8Array): Promise<void>
}

export interface UsageMonitorOptions {
  readonly meter: Meter
  readonly storage: HistoryStorage
  readonly isShortOfDisk: () => boolean
  readonly disks?: () => readonly DiskJson[]
  readonly clock: Clock
  readonly log: Log
}

/** The node's tasks, also those that have ended. A container is undefined before its creation, and until the engine has answered after a restart. */
export type AssignedTasks = () => readonly {
  readonly task: Task
  readonly state: TaskState
  readonly container: ObservedContainer | undefined
}[]

interface Sampled {
  /** A restarted container has another process, and its counters begin again. */
  readonly pid: number
  readonly taskId: string
  readonly owner: Owner
  readonly sampler: TaskSampler
  readonly firstMs: number
  dueMs: number
}

export const SAMPLE_MS = 15_000
/**
 * The sampling interval for young tasks. It is short because a cgroup vanishes with its container: short jobs and crash loops would
 * otherwise be missed.
 */
const YOUNG_SAMPLE_MS = 1_000
/** A sample of all tasks is reused for requests that arrive within this time. */
const FRESH_MS = 400
export const SAVE_MS: number = 5 * 60_000

export class UsageMonitor {
  readonly #options: UsageMonitorOptions
  readonly #sampled = new Map<string, Sampled>()
  readonly #totals = new UsageTotals()
  readonly #mutex = new Mutex()
  #tasks: AssignedTasks = () => []
  #history: UsageHistory
  /** the offset that turns a time of the monotonic clock into a time on the history's axis */
  #axisMs: number
  #startMs = Infinity
  /** times of the last sample of all tasks, and of the last sample of any task */
  #allMs = -Infinity
  #anyMs = -Infinity
  #expectsTask = false
  #wake = new AbortController()

  constructor(options: UsageMonitorOptions) {
    this.#options = options
    this.#axisMs = options.clock.wallMs() - options.clock.nowMs()
    this.#history = new UsageHistory(this.#nowMs())
  }

  /** Runs until `signal` aborts, and then saves the history. If the disk fails, saved samples are lost, but the monitor keeps running. */
  async run(tasks: AssignedTasks, signal: AbortSignal): Promise<void> {
    const { clock } = this.#options
    await this.#mutex.run(async () => {
      await this.#load()
      this.#tasks = tasks
      this.#startMs = this.#nowMs()
    })
    let savedMs = this.#nowMs()
    while (!signal.aborted) {
      this.#expectsTask = false
      await this.#sample(this.#nowMs() - this.#allMs >= SAMPLE_MS ? 'all' : 'due')
      if (this.#nowMs() - savedMs >= SAVE_MS) {
        savedMs = this.#nowMs()
        await this.#save()
      }
      await sleep(clock, YOUNG_SAMPLE_MS, signal)
      if (this.#wake.signal.aborted) this.#wake = new AbortController()
      const waitMs = Math.ceil(this.#dueMs() - this.#nowMs())
      if (waitMs > 0 && !this.#expectsTask) await sleep(clock, waitMs, signal, this.#wake.signal)
    }
    await this.#save()
  }

  /** Call this when a task's container is about to start, or may have started. */
  poke(): void {
    this.#expectsTask = true
    this.#wake.abort()
  }

  /** Samples all tasks, unless that has just happened. */
  refresh(): Promise<void> {
    return this.#sample('all')
  }

  /** Answers a query of the leader. Takes about half a second longer if one of the tasks is too new to have rates yet. */
  async report(query: UsageQuery, signal: AbortSignal): Promise<UsageReport> {
    const { clock, disks } = this.#options
    const services = new Set(query.services.map(([serviceId]) => serviceId))
    const chosen = (): readonly Sampled[] =>
      [...this.#sampled.values()].filter(({ owner }) => services.has(owner.serviceId))
    await this.refresh()
    if (chosen().some(({ sampler }) => sampler.isUndecided)) await sleep(clock, RATE_MIN_MS + FRESH_MS / 4, signal)
    return await this.#mutex.run(async () => {
      await inSlices(this.#round('all'), clock)
      const { window } = query
      return {
        tasks: chosen().flatMap(({ taskId, sampler: { values } }) => (values ? [{ taskId, ...values }] : [])),
        problem: chosen().find(({ sampler }) => sampler.problem)?.sampler.problem ?? '',
        ...(query.by === 'node' && disks && { disks: disks() }),
        history: window ? await inSlices(historyRows(this.#history, query, window, this.#allMs), clock) : [],
      }
    })
  }

  totals(): readonly ServiceTotals[] {
    return this.#totals.list(
      [...this.#sampled.values()].map(({ owner, sampler }) => ({ owner, memoryBytes: sampler.memoryBytes })),
    )
  }

  #nowMs(): number {
    return this.#options.clock.nowMs() + this.#axisMs
  }

  #dueMs(): number {
    let dueMs = this.#allMs + SAMPLE_MS
    for (const one of this.#sampled.values()) dueMs = Math.min(dueMs, one.dueMs)
    return dueMs
  }

  #sample(which: 'all' | 'due'): Promise<void> {
    return this.#mutex.run(() => inSlices(this.#round(which), this.#options.clock))
  }

  *#round(which: 'all' | 'due'): Steps<void> {
    const roundMs = this.#nowMs()
    const unfinished = this.#follow(roundMs)
    const all = [...this.#sampled.values()]
    const isFresh = this.#anyMs === this.#allMs && roundMs - this.#allMs < FRESH_MS
    if (isFresh && all.every(({ firstMs }) => firstMs <= this.#allMs)) return
    const uses = new Map<Sampled, Use | undefined>()
    for (const one of all.filter(({ dueMs }) => which === 'all' || dueMs <= roundMs)) {
      uses.set(one, one.sampler.sample(this.#nowMs(), roundMs))
      one.dueMs = roundMs + Math.max(YOUNG_SAMPLE_MS, (roundMs - one.firstMs) / 2)
      yield
    }
    this.#record(uses, roundMs)
    this.#history.trim((taskId) => unfinished.has(taskId), roundMs)
    this.#anyMs = roundMs
    if (which === 'due') return
    const isBlind = all.length > 0 && all.every(({ sampler }) => sampler.problem)
    if (this.#allMs >= this.#startMs && !isBlind) this.#history.cover(this.#allMs, roundMs)
    this.#allMs = roundMs
    this.#totals.trim(
      this.#tasks().map(({ task }) => ownerOf(task)),
      roundMs,
    )
  }

  /** Keeps a sampler for each running container. @returns the ids of the unfinished tasks */
  #follow(nowMs: number): ReadonlySet<string> {
    const tasks = this.#tasks().filter(({ state }) => !isTerminal(state))
    const running = new Set<string>()
    for (const { task, state, container } of tasks) {
      if (state === 'starting' && container?.state === 'created') this.#expectsTask = true
      if (container?.state !== 'running') continue
      running.add(task.id)
      const known = this.#sampled.get(task.id)
      if (known && known.pid === container.pid) continue
      this.#sampled.set(task.id, {
        taskId: task.id,
        pid: container.pid,
        owner: ownerOf(task),
        sampler: new TaskSampler(() => this.#options.meter.gauge(container), this.#startMs),
        firstMs: nowMs,
        dueMs: nowMs,
      })
    }
    for (const taskId of this.#sampled.keys()) if (!running.has(taskId)) this.#sampled.delete(taskId)
    return new Set(tasks.map(({ task }) => task.id))
  }

  #record(uses: ReadonlyMap<Sampled, Use | undefined>, roundMs: number): void {
    const serviceBytes = new Map<string, number>()
    for (const { owner, sampler } of this.#sampled.values())
      serviceBytes.set(owner.serviceId, (serviceBytes.get(owner.serviceId) ?? 0) + sampler.memoryBytes)
    for (const [{ taskId, owner }, use] of uses) {
      if (!use) continue
      this.#history.add(taskId, owner, use, roundMs, serviceBytes.get(owner.serviceId) ?? 0)
      this.#totals.add(owner, use, roundMs)
    }
  }

  async #load(): Promise<void> {
    const { storage, clock, log } = this.#options
    try {
      const bytes = await storage.read()
      if (!bytes) return
      const { axisMs, wallMs, history } = decodeHistory(bytes)
      this.#axisMs = axisMs + Math.max(0, clock.wallMs() - wallMs) - clock.nowMs()
      this.#history = new UsageHistory(this.#nowMs(), history)
    } catch (error) {
      log.warn({ reason: errorMessage(error) }, 'could not read the history of usage; starting a new one')
    }
  }

  async #save(): Promise<void> {
    const { storage, isShortOfDisk, clock, log } = this.#options
    if (isShortOfDisk() || this.#history.services.size === 0) return
    try {
      await storage.write(
        encodeHistory({ axisMs: this.#nowMs(), wallMs: clock.wallMs(), history: this.#history.stored() }),
      )
    } catch (error) {
      log.warn({ reason: errorMessage(error) }, 'could not save the history of usage')
    }
  }
}

function ownerOf({ serviceId, serviceName, serviceLabels }: Task): Owner {
  return { serviceId, name: serviceName, stack: serviceLabels[STACK_LABEL] ?? '' }
}
