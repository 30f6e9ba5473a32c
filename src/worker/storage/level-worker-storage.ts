// Stores the worker's state in a LevelDB directory, which only one process can open at a time. A damaged directory is set
// aside: the leader sends the assignments again, and the engine shows what has become of the tasks.

import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { setAside } from '../../lib/files/set-aside.ts'
import { LevelFile, levelPaths } from '../../lib/leveldb/level-file.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { fromRecords, toRecords, type WorkerChange, type WorkerState, type WorkerStorage } from './worker-storage.ts'

export interface LevelWorkerStorageOptions {
  readonly clock: Clock
  readonly log: Log
  /** Notified when the disk is full. If absent, writes to a full disk fail with WORKER_STORAGE_FAILED. */
  readonly disk?: { full(): Promise<void> }
}

export class LevelWorkerStorage implements WorkerStorage {
  readonly #directory: string
  readonly #options: LevelWorkerStorageOptions
  #file: LevelFile
  #hasMetFullDisk = false
  #isOpen = false

  constructor(directory: string, options: LevelWorkerStorageOptions) {
    this.#directory = directory
    this.#options = options
    this.#file = this.#newFile()
  }

  /** What `open` waits for, as a text for users; undefined once it has succeeded. */
  get awaited(): string | undefined {
    if (this.#isOpen) return undefined
    return `${this.#hasMetFullDisk ? 'free disk space' : 'its files'} in ${this.#directory}`
  }

  async open(): Promise<WorkerState> {
    const records: [string, Uint8Array][] = []
    try {
      await this.#file.open().catch((error: unknown) => this.#replaceDamaged(error))
      for await (const record of this.#file.records()) records.push(record)
    } catch (error) {
      const cause = error instanceof Error ? (error.cause ?? error) : error
      if (errorCode(cause) === 'LEVEL_LOCKED')
        throw new CodedError('WORKER_STORAGE_LOCKED', `${this.#directory} is in use by another process`, { cause })
      throw this.#failed('opened', cause)
    }
    this.#isOpen = true
    return fromRecords(records)
  }

  async write(changes: readonly WorkerChange[], options: { readonly sync: boolean }): Promise<void> {
    const records = toRecords(changes)
    if (records.length === 0) return
    try {
      await this.#file.write(records, options)
    } catch (error) {
      throw this.#failed('written', error)
    }
  }

  giveUp(): void {
    this.#file.giveUp()
  }

  async close(): Promise<void> {
    await this.#file.close()
  }

  async #replaceDamaged(error: unknown): Promise<void> {
    if (errorCode(error) !== 'LEVEL_DAMAGED') throw error
    const { clock, log } = this.#options
    const folder = await setAside(levelPaths(this.#directory), clock.wallMs())
    log.warn({ reason: errorMessage(error), folder }, "set aside the worker's damaged storage, and began a new one")
    this.#file = this.#newFile()
    await this.#file.open()
  }

  #newFile(): LevelFile {
    const { clock, disk } = this.#options
    const fullDisk = disk && {
      clock,
      onFull: () => {
        this.#hasMetFullDisk = true
        return disk.full()
      },
    }
    return new LevelFile({ directory: this.#directory, compression: true, fullDisk })
  }

  #failed(verb: string, cause: unknown): CodedError {
    return new CodedError('WORKER_STORAGE_FAILED', `${this.#directory} cannot be ${verb}: ${errorMessage(cause)}`, {
      cause,
    })
  }
}
