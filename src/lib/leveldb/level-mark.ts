// Records, in a file beside a LevelDB directory, how far its write-ahead log is synced. A log that ends before this mark has lost
// acknowledged writes; without the mark, it would look like a log whose last write a crash has interrupted.
//
// The mark is written after the log's sync and has no sync of its own. So it may be behind after a power cut, but it is never ahead.

import { constants } from 'node:fs'
import { type FileHandle, open, readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { Mutex } from '../async/mutex.ts'
import { crc32c, levelName, levelNumbers } from './level-bytes.ts'

export interface SyncedPosition {
  /** number of the write-ahead log */
  readonly log: number
  readonly sizeBytes: number
  /** the first checksum in that log, which distinguishes it from an earlier log of the same name */
  readonly head: number
}

const FORMAT = 1
/** All marks have the same size, so that each overwrites the previous mark within one disk sector. */
const MARK_BYTES = 128

export function levelMarkPath(directory: string): string {
  return `${directory}.synced`
}

export class LevelMark {
  readonly #directory: string
  readonly #owner: string
  readonly #mutex = new Mutex()
  #file: FileHandle | undefined
  #last: SyncedPosition | undefined

  /** @param owner a name of at most 64 characters that is written into the mark. A mark with another name is ignored. */
  constructor(directory: string, owner: string) {
    this.#directory = directory
    this.#owner = owner
  }

  /** Reads the synced position from the mark; undefined if there is no valid mark, as in data that early versions have stored. */
  async read(): Promise<SyncedPosition | undefined> {
    const text = await readFile(levelMarkPath(this.#directory), 'latin1').catch(() => '')
    const [, log, sizeBytes, head] = text.split(' ')
    const position = { log: Number(log), sizeBytes: Number(sizeBytes), head: Number(head) }
    return text.slice(0, MARK_BYTES) === this.#encode(position) ? position : undefined
  }

  /**
   * Moves the mark to the log's end. Call this after a synced write, and begin the next write only when it has resolved. Errors are
   * ignored: an old mark does no harm.
   */
  async advance(): Promise<void> {
    const position = await this.#endOfLog()
    if (!position) return
    this.#last = position
    const write = async (): Promise<void> => {
      this.#file ??= await open(levelMarkPath(this.#directory), constants.O_WRONLY | constants.O_CREAT, 0o600)
      await this.#file.write(this.#encode(position), 0, 'latin1')
    }
    this.#mutex.run(write).catch(() => {})
  }

  async close(): Promise<void> {
    await this.#mutex.idle()
    const file = this.#file
    this.#file = undefined
    await file?.datasync().catch(() => {})
    await file?.close()
  }

  /** No call may be synchronous: even the listing of a folder waits for a busy disk, and would hold up this process's heartbeats. */
  async #endOfLog(): Promise<SyncedPosition | undefined> {
    try {
      const log = levelNumbers(await readdir(this.#directory), 'log').at(-1) ?? 0
      const path = join(this.#directory, levelName(log, 'log'))
      const head = log === this.#last?.log ? this.#last.head : await headOf(path)
      return { log, sizeBytes: (await stat(path)).size, head }
    } catch {
      return undefined
    }
  }

  #encode({ log, sizeBytes, head }: SyncedPosition): string {
    const line = `${FORMAT} ${log} ${sizeBytes} ${head} ${this.#owner}`
    return `${`${line} ${crc32c(Buffer.from(line))}`.padEnd(MARK_BYTES - 1)}\n`
  }
}

async function headOf(path: string): Promise<number> {
  const head = Buffer.alloc(4)
  const file = await open(path, 'r')
  try {
    await file.read(head)
  } finally {
    await file.close()
  }
  return head.readUInt32LE()
}
