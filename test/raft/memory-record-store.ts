// Keeps Raft's records in memory, for tests. The simulator's faulty disk (test/sim/world/disk.ts) implements the same
// interface.

import { compareText } from '../../src/lib/text/compare-text.ts'
import type { RecordOperation, RecordStore } from '../../src/raft/record-store.ts'

export class MemoryRecordStore implements RecordStore {
  readonly #records = new Map<string, Uint8Array>()

  async open(): Promise<void> {}

  async close(): Promise<void> {}

  get(key: string): Uint8Array | undefined {
    return this.#records.get(key)
  }

  async *range(from: string, to: string): AsyncIterable<readonly [string, Uint8Array]> {
    const view = [...this.#records].filter(([key]) => key >= from && key < to)
    view.sort(([a], [b]) => compareText(a, b))
    yield* view
  }

  async write(operations: readonly RecordOperation[]): Promise<void> {
    applyOperations(this.#records, operations)
  }
}

export function applyOperations(records: Map<string, Uint8Array>, operations: readonly RecordOperation[]): void {
  for (const operation of operations) {
    if (operation.kind === 'put') records.set(operation.key, operation.value)
    else records.delete(operation.key)
  }
}
