// A LevelDB directory that survives a full disk. LevelDB alone does not: after a failed write, the end of its log is damaged, and
// everything written after the damage is lost at the next start, although LevelDB reported it as durable. After a failed compaction,
// LevelDB refuses all writes.
//
// So this class writes only one batch at a time. After a failed write, it opens the directory again before the next write, because LevelDB
// then removes the damaged end of the log. No acknowledged write is lost, because the damaged end contains only the failed write.
//
// It does not open a damaged directory (level-damage.ts), because LevelDB would go on without the damaged part and delete it.

import { Level } from 'level'
import { Mutex } from '../async/mutex.ts'
import { errorCode, errorMessage } from '../errors.ts'
import { type Clock, sleep } from '../time/clock.ts'
import { checkLevelDirectory, damagedLevel } from './level-damage.ts'
import { LevelMark, levelMarkPath } from './level-mark.ts'

export type LevelOperation =
  | { readonly kind: 'put'; readonly key: string; readonly value: Uint8Array }
  | { readonly kind: 'delete'; readonly key: string }

/** What to do when the disk is full. Without a policy, a full disk is an error like any other. */
export interface FullDiskPolicy {
  readonly clock: Clock
  /** called after each attempt that failed because the disk is full; may free space for the next attempt */
  readonly onFull: () => Promise<void>
}

export interface LevelFileOptions {
  readonly directory: string
  readonly compression: boolean
  readonly fullDisk: FullDiskPolicy | undefined
  /**
   * A name that is written into the sync mark (level-mark.ts); a mark with another name is ignored. Stored data needs it if an early
   * version may have replaced the directory but left the mark.
   */
  readonly owner?: string
}

export interface LevelWriteOptions {
  readonly sync: boolean
  /** true: the write fails if the disk is full; false: the write waits for free space, and all later writes wait for it */
  readonly mayFail?: boolean
}

type Records = Level<string, Uint8Array>

const RETRY_MS = 500

/** Whether the error means a full disk. This checks the error's text, because LevelDB passes on the system's text without a code. */
export function isDiskFull(error: unknown): boolean {
  for (let at = error; at instanceof Error; at = at.cause) {
    if (/No space left on device|Disk quota exceeded|ENOSPC|EDQUOT/.test(at.message)) return true
  }
  return false
}

/** The paths of a LevelDB directory and of its sync mark. Always move or delete them together. */
export function levelPaths(directory: string): readonly string[] {
  return [directory, levelMarkPath(directory)]
}

/** One LevelDB directory. Its methods throw LevelDB's errors unchanged; callers translate them into their own error codes. */
export class LevelFile {
  readonly #options: LevelFileOptions
  readonly #mark: LevelMark
  readonly #mutex = new Mutex()
  readonly #closing = new AbortController()
  #opened: Records | undefined
  /** The next write waits for this, but the caller of the last one does not. */
  #marked: Promise<void> = Promise.resolve()
  /**
   * If this is set, all later writes fail with this error. It is set if a write fails for another reason than a full
   * disk, or if the directory cannot be opened again.
   */
  #failure: unknown

  constructor(options: LevelFileOptions) {
    this.#options = options
    this.#mark = new LevelMark(options.directory, options.owner ?? '')
  }

  /**
   * Opens the directory. If the disk is full and the option `fullDisk` is given, waits for free space.
   * @throws {CodedError} LEVEL_DAMAGED if a file is damaged or a synced write is lost; the directory is then unchanged
   */
  async open(): Promise<void> {
    const { directory } = this.#options
    await checkLevelDirectory(directory, await this.#mark.read())
    try {
      await this.#openWithRetry()
    } catch (error) {
      const cause = error instanceof Error ? error.cause : undefined
      if (errorCode(cause) !== 'LEVEL_CORRUPTION') throw error
      throw damagedLevel(directory, `is damaged: ${errorMessage(cause)}`)
    }
  }

  get(key: string): Uint8Array | undefined {
    return this.#level.getSync(key)
  }

  /** Iterates over the records in the range, sorted by key. */
  records(range: { readonly gte?: string; readonly lt?: string } = {}): AsyncIterable<[string, Uint8Array]> {
    return this.#level.iterator(range)
  }

  /** Writes the operations as one atomic batch. Batches take effect in the order of the calls. */
  write(operations: readonly LevelOperation[], options: LevelWriteOptions): Promise<void> {
    return this.#mutex.run(() => this.#write(operations, options))
  }

  /** Makes all writes that wait for free space fail, now and later, because this object is about to be closed. */
  giveUp(): void {
    this.#closing.abort()
  }

  async close(): Promise<void> {
    this.giveUp()
    await this.#mutex.idle()
    await this.#marked
    await this.#mark.close()
    await this.#opened?.close()
  }

  get #level(): Records {
    if (!this.#opened) throw new Error('the directory is not open')
    return this.#opened
  }

  async #openWithRetry(): Promise<void> {
    for (;;) {
      try {
        await this.#open()
        return
      } catch (error) {
        await this.#untilRetry(error)
      }
    }
  }

  async #open(): Promise<void> {
    const { directory, compression } = this.#options
    // Creating a Level object already opens and locks the directory, so the object must not be created before it is needed.
    const level: Records = new Level(directory, { keyEncoding: 'utf8', valueEncoding: 'view', compression })
    await level.open()
    this.#opened = level
  }

  async #write(operations: readonly LevelOperation[], { sync, mayFail = false }: LevelWriteOptions): Promise<void> {
    const batch = operations.map((operation) =>
      operation.kind === 'put'
        ? { type: 'put' as const, key: operation.key, value: operation.value }
        : { type: 'del' as const, key: operation.key },
    )
    await this.#marked
    for (let attempt = 1; ; attempt++) {
      if (this.#failure !== undefined) throw this.#failure
      try {
        await this.#level.batch(batch, batchOptions(sync))
        // An empty batch does not advance the sync mark, because Level neither writes nor syncs such a batch.
        if (sync && batch.length > 0) this.#marked = this.#mark.advance()
        return
      } catch (error) {
        if (!isDiskFull(error) || this.#options.fullDisk === undefined) {
          this.#failure = error
          throw error
        }
        await this.#reopen(error, attempt > 1)
        if (mayFail) throw error
      }
    }
  }

  /**
   * Opens the directory again after a failed write. The write may have been stored nevertheless, but repeating it gives
   * the same result.
   * @param again true if the same write has failed before; there is then a pause before the directory is opened
   */
  async #reopen(cause: unknown, again: boolean): Promise<void> {
    await this.#opened?.close().catch(() => {})
    this.#opened = undefined
    try {
      if (again) await this.#untilRetry(cause)
      else await this.#options.fullDisk?.onFull()
      await this.#openWithRetry()
    } catch (error) {
      this.#failure = error
      throw error
    }
  }

  /**
   * Waits until it is time for the next attempt.
   * @throws `error` if waiting does not help, or if `giveUp` was called
   */
  async #untilRetry(error: unknown): Promise<void> {
    const { fullDisk } = this.#options
    const { signal } = this.#closing
    if (fullDisk === undefined || !isDiskFull(error) || signal.aborted) throw error
    await fullDisk.onFull()
    await sleep(fullDisk.clock, RETRY_MS, signal)
    if (signal.aborted) throw new Error(`the disk is still full: ${errorMessage(error)}`, { cause: error })
  }
}

/**
 * The options for writing a batch, with placeholder fields for speed. Level copies the options for each operation, and then adds the
 * operation's fields. If these fields did not exist yet, V8 would create a new hidden class for each added field of each copy.
 */
function batchOptions(sync: boolean): { readonly sync: boolean } {
  const options = { sync, type: '', key: '', value: undefined, keyEncoding: undefined, valueEncoding: undefined }
  return options
}
