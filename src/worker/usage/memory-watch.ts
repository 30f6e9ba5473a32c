// Distinguishes a node that is out of memory from a task that has reached its own limit. The engine reports both alike, and on cgroup v2 it
// misses some kills. A container's counters vanish with its cgroup, so only the kernel's log has the facts.

import { closeSync, constants, openSync, readFileSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { LIMITS } from '../../api/limits.ts'
import { MEMORY_KILL_NOTICE_MS, type MemoryShortage } from '../../api/nodes/node-troubles.ts'
import type { TaskCause } from '../../api/observe/task-cause.ts'
import type { NodeDescription } from '../../api/spec.ts'
import { untilAborted } from '../../lib/async/scope.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'

export interface MemoryWatchOptions {
  readonly clock: Clock
  readonly log: Log
  readonly kernelLog?: string
  readonly proc?: string
}

interface Kill {
  /** the time of the kill, on the monotonic clock */
  readonly atMs: number
  /** the cgroup whose limit was reached; undefined: the whole machine's memory */
  readonly limited: string | undefined
  readonly victim: string
}

/**
 * Matches the /dev/kmsg record in which the kernel summarizes an OOM kill (`dump_oom_victim` in mm/oom_kill.c). The priority must be below
 * 8, because only the kernel can write such records.
 */
const KILL = /^[0-7],\d+,(\d+),[^;\n]*;oom-kill:constraint=.*?(?:,oom_memcg=([^,\n]*))?,task_memcg=([^,\n]*),task=/gm
const RECORD_BYTES = 8192
/** One poll reads at most this many records of the kernel's log, in case the log is flooded. */
const MAX_READS = 50_000
const MAX_KILLS = 1_000
/** A container is reported after its second kill within this time. A single kill may have ended it, which its task reports anyway. */
const REPEATED_KILLS_MS = 3_600_000
/** The end of the path of a container's own cgroup, with the engine's driver cgroupfs or systemd. */
const CONTAINER_CGROUP = /([0-9a-f]{64})(?:\.scope)?$/
/**
 * The node is thrashing if little memory is available and processes also stall for memory. One sign alone is not enough: with ZFS, little
 * available memory is normal, and a single task at its own limit causes stalls too.
 */
const THRASHING = { availableShare: 0.05, stalledPercent: 10 } as const

export class MemoryWatch {
  readonly #options: MemoryWatchOptions
  readonly #buffer = Buffer.allocUnsafe(RECORD_BYTES)
  #file: number | 'unreadable' | undefined
  #kills: readonly Kill[] = []
  #shortage: MemoryShortage | undefined

  constructor(options: MemoryWatchOptions) {
    this.#options = options
  }

  /**
   * Describes the last OOM kill in this container; undefined if the kernel's log has none.
   * @param limitBytes the container's memory limit; 0 if it has none
   */
  killIn(containerId: string, limitBytes: number): TaskCause['OutOfMemory'] {
    const kill = this.#read().findLast(({ victim }) => victim.includes(containerId))
    if (!kill) return undefined
    const isBelowLimit = limitBytes > 0 && !kill.limited?.includes(containerId)
    return { LimitBytes: limitBytes, ...(isBelowLimit && { BelowLimit: true }) }
  }

  /**
   * The memory shortage, if any, for the node's description. The result changes only when a shortage begins or ends, or when the kernel
   * first kills a process during the shortage. The same holds for the containers with repeated kills at their limit.
   */
  description(): Pick<NodeDescription, 'MemoryShortage' | 'KilledAtLimit'> {
    const { clock } = this.#options
    const nowMs = clock.nowMs()
    const kill = this.#read().find(({ limited, atMs }) => !limited && nowMs - atMs < MEMORY_KILL_NOTICE_MS)
    const HasKilled = kill !== undefined
    if (!kill && !this.#isThrashing()) this.#shortage = undefined
    else if (this.#shortage?.HasKilled !== HasKilled) {
      const Since = this.#shortage?.Since ?? formatTime(clock.wallMs() - (nowMs - (kill?.atMs ?? nowMs)))
      this.#shortage = { Since, HasKilled }
    }
    const KilledAtLimit = this.#killedAtLimit(nowMs)
    return {
      ...(this.#shortage && { MemoryShortage: this.#shortage }),
      ...(KilledAtLimit.length > 0 && { KilledAtLimit }),
    }
  }

  #killedAtLimit(nowMs: number): readonly string[] {
    const [once, again] = [new Set<string>(), new Set<string>()]
    for (const { limited = '', atMs } of this.#kills) {
      const id = nowMs - atMs < REPEATED_KILLS_MS ? CONTAINER_CGROUP.exec(limited)?.[1] : undefined
      if (id) (once.has(id) ? again : once).add(id)
    }
    return [...again].slice(-LIMITS.killedAtLimit).sort()
  }

  /** Closes the kernel's log when `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    await untilAborted(signal)
    this.#close()
  }

  #close(): void {
    if (typeof this.#file === 'number') closeSync(this.#file)
    this.#file = 'unreadable'
  }

  #isThrashing(): boolean {
    const memory = this.#procText('meminfo')
    const share = numberIn(memory, /^MemAvailable: +(\d+)/m) / numberIn(memory, /^MemTotal: +(\d+)/m)
    if (!(share < THRASHING.availableShare)) return false
    return numberIn(this.#procText('pressure/memory'), /^some .*avg60=([\d.]+)/m) >= THRASHING.stalledPercent
  }

  /** Reads new records from the kernel's log, and returns all known kills. The first read also finds kills from before swarmd's start. */
  #read(): readonly Kill[] {
    const { clock, log, kernelLog = '/dev/kmsg' } = this.#options
    if (this.#file === 'unreadable') return this.#kills
    const isFirst = this.#file === undefined
    try {
      this.#file ??= openSync(kernelLog, constants.O_RDONLY | constants.O_NONBLOCK)
      const found = [...this.#records(this.#file).matchAll(KILL)]
      // The log's clock drifts from the uptime, so its timestamps are used only in the first read. Later kills get the current time.
      const uptimeMs = isFirst ? numberIn(this.#procText('uptime'), /^([\d.]+)/) * 1e3 : 0
      const kills = found.map(([, micros, limited, victim = '']): Kill => {
        return { atMs: clock.nowMs() - Math.max(0, uptimeMs - Number(micros) / 1e3), limited, victim }
      })
      if (kills.length > 0) this.#kills = [...this.#kills, ...kills].slice(-MAX_KILLS)
    } catch (error) {
      this.#close()
      log.info(
        { reason: errorMessage(error) },
        "cannot read the kernel's log: only the engine reports kills for memory",
      )
    }
    return this.#kills
  }

  #records(file: number): string {
    let text = ''
    for (let reads = 0; reads < MAX_READS; reads++) {
      try {
        const count = readSync(file, this.#buffer, 0, RECORD_BYTES, null)
        if (count === 0) break
        text += this.#buffer.toString('latin1', 0, count)
      } catch (error) {
        if (errorCode(error) === 'EAGAIN') break
        // EPIPE: the kernel has overwritten records, and the next read gets the oldest that is left.
        if (errorCode(error) !== 'EPIPE') throw error
      }
    }
    return text
  }

  /** Reads a file in /proc; empty if it is missing, as pressure/memory is on a kernel without pressure stall information. */
  #procText(name: string): string {
    try {
      return readFileSync(join(this.#options.proc ?? '/proc', name), 'latin1')
    } catch {
      return ''
    }
  }
}

/** The number in the pattern's first group; NaN if the pattern does not match. */
function numberIn(text: string, pattern: RegExp): number {
  return Number(pattern.exec(text)?.[1])
}
