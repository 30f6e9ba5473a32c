// The simulator's disk: a crash may lose writes that were not synced. It outlives the processes that use it; each process has its own
// handle, which stops working after its crash.

import { CodedError } from '../../../src/lib/errors.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { compareText } from '../../../src/lib/text/compare-text.ts'
import type { Clock } from '../../../src/lib/time/clock.ts'
import { stateLost } from '../../../src/raft/damage.ts'
import type { RecordOperation, RecordStore } from '../../../src/raft/record-store.ts'
import { applyOperations } from '../../raft/memory-record-store.ts'
import type { Damage } from '../../support/file-damage.ts'

export interface DiskFaults {
  /** duration of a synced write, uniform in [min, max] */
  readonly syncMs: readonly [min: number, max: number]
  /** duration of a write without sync */
  readonly writeMs: readonly [min: number, max: number]
  /** probability that a sync takes `stallMs` longer */
  readonly stallRate: number
  readonly stallMs: number
}

export const CALM_DISK: DiskFaults = { syncMs: [0.2, 2], writeMs: [0.01, 0.1], stallRate: 0, stallMs: 0 }

interface Unsynced {
  operations: readonly RecordOperation[]
  /** The promise has resolved, so only a power loss can lose the write. */
  written: boolean
}

export class SimulatedDisk {
  readonly #clock: Clock
  readonly #random: SeededRandom
  #durable = new Map<string, Uint8Array>()
  #unsynced: Unsynced[] = []
  #handle: Handle | undefined
  /** Stands for LevelFile's mark of the synced writes, which shows that the content is older. */
  #isBehindMark = false
  faults: DiskFaults
  /** from now on, every write fails, as on a full or broken disk */
  broken = false
  syncs = 0

  constructor(options: {
    readonly clock: Clock
    readonly random: SeededRandom
    readonly faults?: Partial<DiskFaults>
  }) {
    this.#clock = options.clock
    this.#random = options.random
    this.faults = { ...CALM_DISK, ...options.faults }
  }

  /** Opens the disk for a process. */
  attach(): RecordStore {
    return new Handle(this)
  }

  /** The process with the open handle is killed. The disk keeps its completed writes; each open batch may or may not be there. */
  killProcess(): void {
    this.#crash((batch) => batch.written || this.#random.float() < 0.5)
  }

  /** The machine loses power: each batch that was not synced may or may not be there. */
  losePower(): void {
    this.#crash(() => this.#random.float() < 0.5)
  }

  /** Deletes everything. No process may have the disk open. */
  erase(): void {
    this.#durable = new Map()
    this.#unsynced = []
    this.#isBehindMark = false
  }

  /** Takes a snapshot of the machine. The result sets the disk back to it, mark included; no process may have the disk open then. */
  freeze(): () => void {
    const durable = new Map(this.#durable)
    return () => {
      this.#durable = new Map(durable)
      this.#unsynced = []
    }
  }

  /** Damages one record, or with `missing` sometimes all. No process may have the disk open. */
  damage(damage: Damage): void {
    const records = [...this.#durable]
    const [key, value] = records[this.#random.below(records.length)] ?? []
    if (key === undefined || value === undefined) return
    // The first byte is the format. LevelFile's checksums keep a wrong one from looking like a newer version.
    const at = 1 + this.#random.below(value.length - 1)
    switch (damage) {
      case 'missing':
        if (this.#random.float() < 0.3) this.erase()
        else this.#durable.delete(key)
        break
      case 'empty':
      case 'cut short':
        this.#durable.set(key, value.subarray(0, damage === 'empty' ? 0 : at))
        break
      case 'a wrong byte':
        this.#durable.set(
          key,
          value.map((byte, offset) => (offset === at ? byte ^ 0x15 : byte)),
        )
        break
      case 'older':
        this.#isBehindMark = true
        break
    }
  }

  /** Becomes what the other disk would be after a loss of power. */
  copyFrom(other: SimulatedDisk): void {
    this.#durable = new Map(other.#durable)
  }

  open(handle: Handle): Map<string, Uint8Array> {
    if (this.#isBehindMark) throw stateLost('the simulated disk has lost synced writes')
    if (this.#handle) throw new CodedError('RAFT_STORAGE_LOCKED', 'the simulated disk is in use')
    this.#handle = handle
    const records = new Map(this.#durable)
    for (const { operations } of this.#unsynced) applyOperations(records, operations)
    return records
  }

  close(handle: Handle): void {
    if (this.#handle === handle) this.#handle = undefined
  }

  /** Resolves when the data is written, or never, if the process dies earlier. */
  async write(handle: Handle, operations: readonly RecordOperation[], sync: boolean): Promise<void> {
    if (this.#handle !== handle) await new Promise<never>(() => {}) // a killed process writes nothing
    if (this.broken) throw new CodedError('RAFT_STORAGE_FAILED', 'the simulated disk is broken')
    const batch: Unsynced = { operations, written: false }
    this.#unsynced.push(batch)
    if (sync) this.syncs++
    await new Promise<void>((resolve) => this.#clock.setTimer(this.#durationMs(sync), resolve))
    if (this.#handle !== handle) {
      await new Promise<never>(() => {}) // the process that waits for it was killed
    }
    applyOperations(handle.records, operations)
    batch.written = true
    if (!sync) return
    applyOperations(this.#durable, operations)
    this.#unsynced = this.#unsynced.filter((other) => other !== batch)
    // LevelDB numbers its writes, so an earlier one that was not synced never undoes this one.
    const keys = new Set(operations.map(({ key }) => key))
    for (const earlier of this.#unsynced)
      if (earlier.written) earlier.operations = earlier.operations.filter(({ key }) => !keys.has(key))
  }

  #durationMs(sync: boolean): number {
    const [minMs, maxMs] = sync ? this.faults.syncMs : this.faults.writeMs
    const stalls = sync && this.faults.stallRate > 0 && this.#random.float() < this.faults.stallRate
    return minMs + this.#random.float() * (maxMs - minMs) + (stalls ? this.faults.stallMs : 0)
  }

  #crash(survives: (batch: Unsynced) => boolean): void {
    this.#handle = undefined
    for (const batch of this.#unsynced) if (survives(batch)) applyOperations(this.#durable, batch.operations)
    this.#unsynced = []
  }
}

class Handle implements RecordStore {
  readonly #disk: SimulatedDisk
  records = new Map<string, Uint8Array>()

  constructor(disk: SimulatedDisk) {
    this.#disk = disk
  }

  async open(): Promise<void> {
    this.records = this.#disk.open(this)
  }

  async close(): Promise<void> {
    this.#disk.close(this)
  }

  get(key: string): Uint8Array | undefined {
    return this.records.get(key)
  }

  async *range(from: string, to: string): AsyncIterable<readonly [string, Uint8Array]> {
    const view = [...this.records].filter(([key]) => key >= from && key < to)
    view.sort(([a], [b]) => compareText(a, b))
    yield* view
  }

  write(operations: readonly RecordOperation[], options: { readonly sync: boolean }): Promise<void> {
    return this.#disk.write(this, operations, options.sync)
  }
}
