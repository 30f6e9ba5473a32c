// Computes the block digests of the large files in an unfinished copy. They are computed from the files for each transfer and never stored,
// so they cannot be out of date.

import { createSecretKey, type KeyObject } from 'node:crypto'
import { constants } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { startProgram } from '../../../lib/process/program.ts'
import type { Random } from '../../../lib/random.ts'
import { BLOCK_BYTES, type Block, DIGEST_BYTES, KEY_BYTES, MAX_DIGESTS_BYTES, readBlocks } from './digests.ts'
import { openInside } from './open-inside.ts'
import { LARGE_FILE_TESTS } from './patch.ts'

/** A file that was written within this time before the previous transfer has probably been written again since. */
const BUSY_MS = 300_000

type OnBlocks = (blocks: readonly Block[]) => void

export class CopyDigests {
  readonly key: KeyObject
  /** the digests that `anticipate` has computed, by the file's path */
  readonly #ready = new Map<string, Buffer>()

  constructor(random: Random) {
    this.key = createSecretKey(random.bytes(KEY_BYTES))
  }

  /**
   * Computes the digests of recently written files in advance, to shorten the pause of the sender's containers.
   * @param sinceMs the time of the previous transfer, on the sender's clock, as the files' times are
   */
  async anticipate(directory: string, sinceMs: number, signal: AbortSignal): Promise<void> {
    const tests = [...LARGE_FILE_TESTS, '-newermt', `@${Math.floor((sinceMs - BUSY_MS) / 1000)}`]
    const { child, ended } = startProgram('find', [`${directory}/`, ...tests, '-printf', '%P\\0'], { signal })
    let listed = ''
    child.stdout.on('data', (chunk: Buffer) => {
      listed += chunk.toString('latin1')
    })
    await ended
    let roomBytes = MAX_DIGESTS_BYTES
    for (const path of listed.split('\0').slice(0, -1)) {
      const file = await openInside(directory, path, constants.O_RDONLY)
      if (!file) continue
      try {
        const digests = await this.#read(file, () => {}, signal)
        roomBytes -= digests.length
        if (roomBytes < 0) return
        this.#ready.set(path, digests)
      } finally {
        await file.close()
      }
    }
  }

  /**
   * Returns the digests of the file's blocks. If they reach MAX_DIGESTS_BYTES, the file is truncated after the last block that has a
   * digest, so that the sender sends the rest again.
   */
  async of(path: string, file: FileHandle, onBlocks: OnBlocks, signal: AbortSignal): Promise<Buffer> {
    const isEmpty = (await file.stat()).size === 0 // a new, empty file may have replaced the one that `anticipate` has read
    const digests = isEmpty ? Buffer.alloc(0) : (this.#ready.get(path) ?? (await this.#read(file, onBlocks, signal)))
    this.#ready.delete(path)
    if (digests.length === MAX_DIGESTS_BYTES)
      await file.truncate((digests.readUInt32BE(digests.length - DIGEST_BYTES) + 1) * BLOCK_BYTES)
    return digests
  }

  async #read(file: FileHandle, onBlocks: OnBlocks, signal: AbortSignal): Promise<Buffer> {
    const parts: Buffer[] = []
    let length = 0
    for await (const blocks of readBlocks(file, (await file.stat()).size, this.key, signal)) {
      parts.push(Buffer.concat(blocks.map(({ digest }) => digest)))
      onBlocks(blocks)
      length += blocks.length * DIGEST_BYTES
      if (length >= MAX_DIGESTS_BYTES) break
    }
    return Buffer.concat(parts, Math.min(length, MAX_DIGESTS_BYTES))
  }
}
