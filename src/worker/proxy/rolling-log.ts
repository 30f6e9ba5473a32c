// Reads the lines of a log that a proxy writes and rotates. The names of its files sort from the oldest to the newest. The container can
// write to the folder, so only regular files are read.

import { constants } from 'node:fs'
import { type FileHandle, lstat, open, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { unlessMissing } from '../../lib/errors.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'

interface LogFile {
  readonly name: string
  readonly inode: number
  readonly sizeBytes: number
  readonly changedMs: number
}

interface Position {
  readonly handle: FileHandle
  readonly inode: number
  offset: number
  /** the beginning of a line whose end has not been read yet */
  rest: Buffer
}

const CHUNK_BYTES = 256 * 1024
/** Pause after each full chunk, so that a reader uses a bounded share of swarmd's time, whatever the proxy's load. */
const PAUSE_MS = 15
/** The longest line that is read. A request's header has at most 1 MiB, and escaping it in JSON can make it six times as long. */
const MAX_LINE_BYTES = 8 * 1024 * 1024
const NEWLINE = 0x0a

export class RollingLog {
  readonly #folder: string
  readonly #clock: Clock
  readonly #chunk = Buffer.allocUnsafe(CHUNK_BYTES)
  #position: Position | undefined

  constructor(folder: string, clock: Clock) {
    this.#folder = folder
    this.#clock = clock
  }

  /** Skips the files that have no line from this wall time on. Call it before `read`. */
  async skipUntil(wallMs: number): Promise<void> {
    const old = (await this.#files()).findLast(({ changedMs }) => changedMs < wallMs)
    if (old && !(await this.#enter(old, old.sizeBytes))) await this.skipUntil(wallMs)
  }

  /** Yields the lines that were written since the last call. If the proxy has deleted a rotated file meanwhile, its lines are missed. */
  async *read(signal: AbortSignal): AsyncIterable<readonly string[]> {
    const last = (await this.#files()).at(-1)
    while (last && !signal.aborted) {
      const position = this.#position
      if (position && position.inode === last.inode) return yield* this.#lines(position, last.sizeBytes, signal)
      const files = await this.#files()
      const next = files[files.findIndex(({ inode }) => inode === position?.inode) + 1]
      if (position) yield* this.#lines(position, Infinity, signal)
      if (!next || !files.some(({ inode }) => inode === last.inode)) return
      await this.#enter(next, 0)
    }
  }

  async close(): Promise<void> {
    await this.#position?.handle.close()
    this.#position = undefined
  }

  async *#lines(position: Position, endOffset: number, signal: AbortSignal): AsyncIterable<readonly string[]> {
    while (position.offset < endOffset && !signal.aborted) {
      const { bytesRead } = await position.handle.read(this.#chunk, 0, CHUNK_BYTES, position.offset)
      if (bytesRead === 0) return
      position.offset += bytesRead
      const bytes = Buffer.concat([position.rest, this.#chunk.subarray(0, bytesRead)])
      const end = bytes.lastIndexOf(NEWLINE)
      position.rest = bytes.subarray(bytes.length - end > MAX_LINE_BYTES ? bytes.length : end + 1)
      if (end > 0) yield bytes.toString('utf8', 0, end).split('\n')
      if (bytesRead === CHUNK_BYTES) await sleep(this.#clock, PAUSE_MS, signal)
    }
  }

  /** Opens the file. Returns false if the name refers to another file by now. */
  async #enter({ name, inode }: LogFile, offset: number): Promise<boolean> {
    const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK
    const handle = await open(join(this.#folder, name), flags).catch(unlessMissing)
    if (!handle || (await handle.stat()).ino !== inode) {
      await handle?.close()
      return false
    }
    await this.close()
    this.#position = { handle, inode, offset, rest: Buffer.alloc(0) }
    return true
  }

  /** Lists the log files, oldest first. Starts again if the proxy rotates the log during the listing, because the list would lack a file. */
  async #files(): Promise<readonly LogFile[]> {
    const names = async (): Promise<readonly string[]> =>
      ((await readdir(this.#folder).catch(unlessMissing)) ?? []).filter((name) => /^access.*\.log$/.test(name)).sort()
    const before = await names()
    const files = await Promise.all(
      before.map(async (name) => {
        const found = await lstat(join(this.#folder, name)).catch(unlessMissing)
        return found?.isFile() ? [{ name, inode: found.ino, sizeBytes: found.size, changedMs: found.mtimeMs }] : []
      }),
    )
    return (await names()).join() === before.join() ? files.flat() : this.#files()
  }
}
