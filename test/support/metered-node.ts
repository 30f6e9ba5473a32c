// The production UsageMonitor on virtual time, with containers whose load the test sets.

import type { Task } from '../../src/api/objects.ts'
import type { UsageValues } from '../../src/api/observe/usage.ts'
import type { UsageQuery, UsageReport } from '../../src/api/observe/usage-report.ts'
import { silentLog } from '../../src/lib/log.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'
import { NO_COUNTS, type Reading } from '../../src/worker/usage/meter.ts'
import { UsageMonitor } from '../../src/worker/usage/usage-monitor.ts'
import type { VirtualClock } from '../sim/world/virtual-clock.ts'

class MeteredContainer {
  readonly startMs: number
  /** if set, the kernel's files cannot be read */
  failure: Error | undefined
  readonly #clock: VirtualClock
  #load: Partial<UsageValues>
  #base = NO_COUNTS
  #baseMs: number

  constructor(clock: VirtualClock, load: Partial<UsageValues>) {
    this.#clock = clock
    this.#load = load
    this.startMs = this.#baseMs = clock.nowMs()
  }

  /** @param from the counters from which the container continues */
  set(load: Partial<UsageValues>, from: typeof NO_COUNTS = this.read()): void {
    this.#base = from
    this.#baseMs = this.#clock.nowMs()
    this.#load = load
  }

  read(): Reading {
    if (this.failure) throw this.failure
    const { Cores = 0, MemoryBytes = 0, ReceivedBytesPerSecond = 0, SentBytesPerSecond = 0 } = this.#load
    const seconds = (this.#clock.nowMs() - this.#baseMs) / 1e3
    return {
      cpuSeconds: this.#base.cpuSeconds + Cores * seconds,
      receivedBytes: this.#base.receivedBytes + ReceivedBytesPerSecond * seconds,
      sentBytes: this.#base.sentBytes + SentBytesPerSecond * seconds,
      memoryBytes: MemoryBytes,
    }
  }
}

export class MeteredNode {
  monitor!: UsageMonitor
  file: Uint8Array | undefined
  isShortOfDisk = false
  /** if set, writes fail with it */
  diskError: Error | undefined
  reads = 0
  readonly #clock: VirtualClock
  readonly #tasks = new Map<string, { readonly task: Task; readonly metered: MeteredContainer }>()
  /** those that have ended, and that the managers still list */
  readonly #history = new Map<string, Task>()
  #stop = new AbortController()
  #ended = Promise.resolve()

  constructor(clock: VirtualClock) {
    this.#clock = clock
    this.start()
  }

  start(): void {
    const clock = this.#clock
    const gauge = ({ containerId }: Pick<ObservedContainer, 'containerId'>) => {
      const { metered } = this.#tasks.get(containerId)!
      const read = (): Reading => {
        this.reads++
        return metered.read()
      }
      return { ageMs: clock.nowMs() - metered.startMs, read }
    }
    const write = async (bytes: Uint8Array): Promise<void> => {
      if (this.diskError) throw this.diskError
      this.file = bytes
    }
    const storage = { read: async () => this.file, write }
    const isShortOfDisk = () => this.isShortOfDisk
    this.monitor = new UsageMonitor({ meter: { gauge }, storage, isShortOfDisk, clock, log: silentLog })
    this.#stop = new AbortController()
    const tasks = () => [
      ...[...this.#tasks.values()].map(({ task }) => ({
        task,
        state: 'running' as const,
        container: { containerId: task.id, state: 'running' } as ObservedContainer,
      })),
      ...[...this.#history.values()].map((task) => ({ task, state: 'complete' as const, container: undefined })),
    ]
    this.#ended = this.monitor.run(tasks, this.#stop.signal)
  }

  stop(): Promise<void> {
    this.#stop.abort()
    return this.#ended
  }

  run(task: Task, load: Partial<UsageValues>): MeteredContainer {
    const metered = new MeteredContainer(this.#clock, load)
    this.#tasks.set(task.id, { task, metered })
    this.monitor.poke()
    return metered
  }

  /** The task ends, and stays in its service's history. */
  complete(taskId: string): void {
    this.#history.set(taskId, this.#tasks.get(taskId)!.task)
    this.#tasks.delete(taskId)
  }

  end(taskId: string): void {
    this.#tasks.delete(taskId)
    this.#history.delete(taskId)
  }

  report(query: UsageQuery): Promise<UsageReport> {
    return this.#clock.wait(this.monitor.report(query, this.#stop.signal), 1_000)
  }
}
