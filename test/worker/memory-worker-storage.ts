// Keeps the worker's state in memory, for tests and the simulator, with the same records as on disk. To simulate a restart, pass the same
// storage to the next agent.

import { compareText } from '../../src/lib/text/compare-text.ts'
import {
  fromRecords,
  toRecords,
  type WorkerChange,
  type WorkerState,
  type WorkerStorage,
} from '../../src/worker/storage/worker-storage.ts'

export class MemoryWorkerStorage implements WorkerStorage {
  readonly #records = new Map<string, Uint8Array>()

  async open(): Promise<WorkerState> {
    return fromRecords([...this.#records].sort(([a], [b]) => compareText(a, b)))
  }

  async write(changes: readonly WorkerChange[]): Promise<void> {
    for (const record of toRecords(changes)) {
      if (record.kind === 'put') this.#records.set(record.key, record.value)
      else this.#records.delete(record.key)
    }
  }

  async close(): Promise<void> {}

  /** The encoded records, as a disk would contain them. */
  records(): ReadonlyMap<string, Uint8Array> {
    return this.#records
  }
}
