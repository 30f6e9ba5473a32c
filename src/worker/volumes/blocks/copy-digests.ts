// The digests of the large files in an unfinished copy. They are read from the disk for each transfer, so nothing stored can be wrong.

import { createSecretKey, type KeyObject } from 'node:crypto'
import { constants } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import type { Random } from '../../../lib/random.ts'
import { startProgram } from '../program.ts'
import { BLOCK_BYTES, type Block, DIGEST_BYTES, KEY_BYTES, MAX_DIGESTS_BYTES, readBlocks } from './digests.ts'
import { openInside } from './open-inside.ts'
import { LARGE_FILE_TESTS } from './patch.ts'

/** A file that was written this long before the last pass will probably be written again. */
const BUSY_MS = 300_000

type OnBlocks = (blocks: readonly Block[]) => void

export class CopyDigests {
  readonly key: KeyObject
  /** by path */
  readonly #ready = new Map<string, Buffer>()

  constructor(random: Random) {
    this.key = createSecretKey(random.bytes(KEY_BYTES))
  }

  /** Precomputes the digests of recently written files, to shorten the pause. @param sinceMs on the sender's clock, like file times */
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

  /** Returns the file's digests. A file with more blocks than the limit is truncated, so that the rest is sent again. */
  async of(path: string, file: FileHandle, onBlocks: OnBlocks, signal: AbortSignal): Promise<Buffer> {
    const isEmpty = (await file.stat()).size === 0 // also if it has just replaced the file that was read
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
