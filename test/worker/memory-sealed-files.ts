// The files of a sealed store in memory, for tests and the simulator. To simulate a restart, pass the same files to the next agent.

import type { SealedFiles } from '../../src/worker/storage/sealed-store.ts'

export class MemorySealedFiles implements SealedFiles {
  readonly files = new Map<string, Uint8Array>()

  async readAll(): Promise<ReadonlyMap<string, Uint8Array>> {
    return new Map(this.files)
  }

  async write(file: string, bytes: Uint8Array): Promise<void> {
    this.files.set(file, bytes)
  }

  async remove(file: string): Promise<void> {
    this.files.delete(file)
  }

  async clear(): Promise<void> {
    this.files.clear()
  }
}
