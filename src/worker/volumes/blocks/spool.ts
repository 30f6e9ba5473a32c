// Buffers patches on the sender's disk, so that paused containers need not wait for the network. When there is no more room, it sends the
// buffered data and all further patches directly, and the pause lasts until that is done.

import { type FileHandle, open, rm, statfs } from 'node:fs/promises'
import { dirname } from 'node:path'
import { reserveBytes } from '../directories.ts'
import { readFully } from './digests.ts'
import { bytesIn, type Frames } from './frames.ts'

const MAX_BYTES = 4 * 1024 ** 3
/** The size of each buffer. It is larger than the patch for one batch of `readBlocks` (digests.ts). */
const BUFFER_BYTES = 5 * 1024 * 1024

export class Spool {
  readonly #frames: Frames
  /** the path of the spool file; undefined if patches are sent directly */
  #path: string | undefined
  #file: FileHandle | undefined
  #storedBytes = 0
  /** Two buffers: one is filled while another thread writes the other to the spool file. */
  readonly #buffers = [0, 1].map(() => Buffer.allocUnsafeSlow(BUFFER_BYTES))
  #filledBytes = 0
  /** the current write to the spool file; resolves with its data if that could not be written, and otherwise with undefined */
  #storing: Promise<Buffer | undefined> = Promise.resolve(undefined)

  /** @param path an unused path for the spool file; undefined: patches are sent directly */
  constructor(frames: Frames, path: string | undefined) {
    this.#frames = frames
    this.#path = path
  }

  /** Adds a patch to the spool, or sends it. The buffers are copied, so the caller may reuse them afterwards. */
  async add(parts: readonly Buffer[]): Promise<void> {
    const fits = (): boolean => this.#filledBytes + bytesIn(parts) <= BUFFER_BYTES
    if (this.#path !== undefined && !fits() && !(await this.#storing)) {
      const full = this.#buffers.reverse()[1]!.subarray(0, this.#filledBytes)
      this.#filledBytes = 0
      // If the write fails for any reason, the data stays in memory, and `flush` sends it.
      this.#storing = this.#store(this.#path, full).catch(() => full)
    }
    if (this.#path === undefined || !fits()) {
      await this.flush()
      await this.#frames.write(parts)
    } else for (const part of parts) this.#filledBytes += part.copy(this.#buffers[0]!, this.#filledBytes)
  }

  /** Sends the buffered patches. Later ones are sent directly. */
  async flush(): Promise<void> {
    if (this.#path === undefined) return
    this.#path = undefined
    const unstored = await this.#storing
    const buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES)
    for (let at = 0; this.#file && at < this.#storedBytes; at += BUFFER_BYTES) {
      const part = buffer.subarray(0, this.#storedBytes - at)
      await readFully(this.#file, part, at)
      await this.#frames.write([part])
    }
    await this.close()
    await this.#frames.write([...(unstored ? [unstored] : []), this.#buffers[0]!.subarray(0, this.#filledBytes)])
  }

  async close(): Promise<void> {
    await this.#storing
    await this.#file?.close()
    this.#file = undefined
  }

  /** Appends the data to the spool file. Returns the data if there is no room for it, and otherwise undefined. */
  async #store(path: string, data: Buffer): Promise<Buffer | undefined> {
    const space = await statfs(dirname(path))
    // Leave twice the usual reserve free, so that the spool takes no space that containers and incoming copies need.
    const roomBytes = Math.min(MAX_BYTES - this.#storedBytes, space.bavail * space.bsize - 2 * reserveBytes(space))
    if (data.length > roomBytes) return data
    if (!this.#file) {
      this.#file = await open(path, 'wx+', 0o600)
      await rm(path) // the open file stays usable, and even a crash frees its space
    }
    if ((await this.#file.write(data, 0, data.length, this.#storedBytes)).bytesWritten < data.length) return data
    this.#storedBytes += data.length
    return undefined
  }
}
