// Sets the patches aside on the sender's disk, so that the containers need not wait for the network. When it has no more room, it sends
// what it has and all that follows at once, and the pause lasts until that is done.

import { type FileHandle, open, rm, statfs } from 'node:fs/promises'
import { dirname } from 'node:path'
import { reserveBytes } from '../directories.ts'
import { readFully } from './digests.ts'
import { bytesIn, type Frames } from './frames.ts'

const MAX_BYTES = 4 * 1024 ** 3
/** Others write to the disk too, so the spool looks again after this many bytes. */
const STEP_BYTES = 16 * 1024 * 1024
const READ_BYTES = 1024 * 1024

export class Spool {
  readonly #frames: Frames
  /** undefined: patches are sent at once */
  #path: string | undefined
  #file: FileHandle | undefined
  #sizeBytes = 0
  #allowedBytes = 0

  /** @param path an unused one, if patches are to be set aside */
  constructor(frames: Frames, path: string | undefined) {
    this.#frames = frames
    this.#path = path
  }

  /** The caller may change the parts afterwards. */
  async add(parts: readonly Buffer[]): Promise<void> {
    // Whatever is wrong with the disk, the patch can still be sent.
    if (this.#path !== undefined && (await this.#store(this.#path, parts).catch(() => false))) return
    await this.flush()
    await this.#frames.write(parts)
  }

  /** Sends what was set aside, and sets nothing more aside. */
  async flush(): Promise<void> {
    this.#path = undefined
    if (!this.#file) return
    const buffer = Buffer.allocUnsafe(READ_BYTES)
    for (let at = 0; at < this.#sizeBytes; at += READ_BYTES) {
      const part = buffer.subarray(0, this.#sizeBytes - at)
      await readFully(this.#file, part, at)
      await this.#frames.write([part])
    }
    await this.close()
  }

  async close(): Promise<void> {
    await this.#file?.close()
    this.#file = undefined
  }

  async #store(path: string, parts: readonly Buffer[]): Promise<boolean> {
    const endBytes = this.#sizeBytes + bytesIn(parts)
    if (endBytes > this.#allowedBytes) {
      const space = await statfs(dirname(path))
      // The containers, and the copies that this node receives, must not run short because of the spool.
      const roomBytes = space.bavail * space.bsize - 2 * reserveBytes(space)
      this.#allowedBytes = Math.min(MAX_BYTES, this.#sizeBytes + Math.min(STEP_BYTES, roomBytes))
      if (endBytes > this.#allowedBytes) return false
    }
    if (!this.#file) {
      this.#file = await open(path, 'wx+', 0o600)
      await rm(path) // so that even a crash frees the space
    }
    const { bytesWritten } = await this.#file.writev(parts, this.#sizeBytes)
    if (this.#sizeBytes + bytesWritten < endBytes) return false
    this.#sizeBytes = endBytes
    return true
  }
}
