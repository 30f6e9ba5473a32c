// The files of a sealed store in memory, for tests and the simulator. To simulate a restart, pass the same files to the next agent.

import type { SealedFiles } from '../../src/worker/storage/sealed-store.ts'

export class MemorySealedFiles implements SealedFiles {
  files = new Map<string, Uint8Array>()

  /** Call this when a process is killed, and give the result to the next one: the killed one's later writes then reach nobody. */
  detach(): MemorySealedFiles {
    const next = new MemorySealedFiles()
    next.files = new Map(this.files)
    return next
  }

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
