// Notes, in a file beside a LevelDB directory, how far its write-ahead log is synced. A log that ends before this mark has lost
// acknowledged writes; without the mark, it would look like a log whose last write a crash has interrupted.
//
// The mark is written after the log's sync and has no sync of its own. So it may be behind after a power cut, but it is never ahead.

import { constants, readdirSync, statSync } from 'node:fs'
import { type FileHandle, open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { crc32c } from './crc32c.ts'
import { levelName, levelNumbers } from './level-bytes.ts'
import { Turns } from './turns.ts'

export interface SyncedPosition {
  /** number of the write-ahead log */
  readonly log: number
  readonly sizeBytes: number
}

const FORMAT = 1
/** All marks have one size, so that each overwrites the last within one sector. */
const MARK_BYTES = 128

export function levelMarkPath(directory: string): string {
  return `${directory}.synced`
}

export class LevelMark {
  readonly #directory: string
  readonly #owner: string
  readonly #turns = new Turns()
  #file: FileHandle | undefined

  /** @param owner the mark of another owner is ignored; at most 64 characters */
  constructor(directory: string, owner: string) {
    this.#directory = directory
    this.#owner = owner
  }

  /** undefined if there is no valid mark, as in the data of versions that wrote none */
  async read(): Promise<SyncedPosition | undefined> {
    const text = await readFile(levelMarkPath(this.#directory), 'latin1').catch(() => '')
    const [, log, sizeBytes] = text.split(' ')
    const position = { log: Number(log), sizeBytes: Number(sizeBytes) }
    return text.slice(0, MARK_BYTES) === this.#encode(position) ? position : undefined
  }

  /** Call this after a synced write, before the next write begins. Errors are ignored, because an older mark is still true. */
  advance(): void {
    const position = this.#endOfLog()
    if (!position) return
    const write = async (): Promise<void> => {
      this.#file ??= await open(levelMarkPath(this.#directory), constants.O_WRONLY | constants.O_CREAT, 0o600)
      await this.#file.write(this.#encode(position), 0, 'latin1')
    }
    this.#turns.take(write).catch(() => {})
  }

  async close(): Promise<void> {
    await this.#turns.idle()
    const file = this.#file
    this.#file = undefined
    await file?.datasync().catch(() => {})
    await file?.close()
  }

  /** The kernel answers both calls from memory; waiting for the thread pool would delay each write by two turns of the event loop. */
  #endOfLog(): SyncedPosition | undefined {
    try {
      const log = levelNumbers(readdirSync(this.#directory), 'log').at(-1) ?? 0
      return { log, sizeBytes: statSync(join(this.#directory, levelName(log, 'log'))).size }
    } catch {
      return undefined
    }
  }

  #encode({ log, sizeBytes }: SyncedPosition): string {
    const line = `${FORMAT} ${log} ${sizeBytes} ${this.#owner}`
    return `${`${line} ${crc32c(Buffer.from(line))}`.padEnd(MARK_BYTES - 1)}\n`
  }
}
