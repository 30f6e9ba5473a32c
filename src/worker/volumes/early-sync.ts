// Syncs a copy to the disk while it arrives. Otherwise the kernel would cache gigabytes, and the transfer would have to wait for all of
// them at its end.

import { syncDisk } from './directories.ts'

const STEP_BYTES = 64 * 1024 * 1024

export class EarlySync {
  readonly #path: string
  #syncing: Promise<void> | undefined
  #syncedBytes = 0

  constructor(path: string) {
    this.#path = path
  }

  /** @param bytes total bytes transferred so far */
  onWritten(bytes: number): void {
    if (this.#syncing || bytes - this.#syncedBytes < STEP_BYTES) return
    this.#syncedBytes = bytes
    this.#syncing = syncDisk(this.#path).then(() => {
      this.#syncing = undefined
    })
    this.#syncing.catch(() => {}) // `finish` throws it
  }

  /** Resolves when all data is on disk. Also throws the error of an earlier sync, since the kernel reports a failed write only once. */
  async finish(): Promise<void> {
    await this.#syncing
    await syncDisk(this.#path)
  }
}
