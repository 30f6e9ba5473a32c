// Reserves disk space for a manager with a file that occupies it, and inodes with a folder of empty files. Deleting them when the disk is
// full lets the manager write again.

import { execFile } from 'node:child_process'
import { createCipheriv } from 'node:crypto'
import { existsSync } from 'node:fs'
import { type FileHandle, mkdir, open, rename, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { errorCode } from '../../lib/errors.ts'
import { isDiskFull } from '../../lib/leveldb/level-file.ts'
import { RESERVE_INODES } from './disk-level.ts'

const run = promisify(execFile)

const CHUNK_BYTES = 1024 * 1024
const ALLOCATE_TIMEOUT_MS = 20_000

export class ReserveFile {
  readonly path: string
  readonly sizeBytes: number
  readonly #inodes: string

  constructor(path: string, sizeBytes: number) {
    this.path = path
    this.sizeBytes = sizeBytes
    this.#inodes = `${path}.inodes`
  }

  /** Whether the whole reserve exists. A file of another size is removed. */
  async isMade(): Promise<boolean> {
    try {
      if ((await stat(this.path)).size === this.sizeBytes) {
        // A reserve that 0.5.0 has left has no inodes. If none are free, keep the reserved space anyway.
        if (!existsSync(this.#inodes)) await this.#makeInodes().catch(() => {})
        return true
      }
    } catch (error) {
      if (errorCode(error) === 'ENOENT') return false
      throw error
    }
    await this.release()
    return false
  }

  /** Creates the file, and resolves when all its blocks are allocated. After a failure, no file remains. */
  async make(): Promise<void> {
    const beginning = `${this.path}.new`
    try {
      const file = await open(beginning, 'w', 0o600)
      try {
        if (!(await this.#allocated(beginning))) await this.#write(file)
        await file.sync()
      } finally {
        await file.close()
      }
      await this.#makeInodes()
      await rename(beginning, this.path)
    } catch (error) {
      await rm(beginning, { force: true })
      await this.release()
      throw error
    }
  }

  async #makeInodes(): Promise<void> {
    await mkdir(this.#inodes, { recursive: true, mode: 0o700 })
    for (let count = 2; count < RESERVE_INODES; count++) await writeFile(join(this.#inodes, String(count)), '')
  }

  async release(): Promise<void> {
    await rm(this.path, { force: true })
    await rm(this.#inodes, { force: true, recursive: true })
  }

  /**
   * Allocates the file's blocks without writing them; returns false if the file system cannot do this. Node has no function for it, so the
   * program `fallocate` is run.
   */
  async #allocated(path: string): Promise<boolean> {
    try {
      await run('fallocate', ['-l', String(this.sizeBytes), path], { timeout: ALLOCATE_TIMEOUT_MS })
      return true
    } catch (error) {
      if (isDiskFull(error)) throw error
      return false
    }
  }

  async #write(file: FileHandle): Promise<void> {
    const chunk = incompressible(Math.min(CHUNK_BYTES, this.sizeBytes))
    for (let left = this.sizeBytes; left > 0; left -= chunk.length) {
      await file.write(chunk, 0, Math.min(left, chunk.length))
    }
  }
}

/** Returns pseudo-random bytes for the reserve, because zeros take no space on a file system that compresses. */
function incompressible(bytes: number): Buffer {
  return createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(bytes))
}
