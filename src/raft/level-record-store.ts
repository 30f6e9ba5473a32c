// Stores Raft's records in LevelDB, for production.

import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import { type FullDiskPolicy, isDiskFull, LevelFile } from '../lib/leveldb/level-file.ts'
import { stateLost } from './damage.ts'
import type { RecordOperation, RecordStore, RecordWriteOptions } from './record-store.ts'

const LOCKED = 'LEVEL_LOCKED'

/** Only one process at a time can open a directory. In other processes, `open` fails with RAFT_STORAGE_LOCKED. */
export class LevelRecordStore implements RecordStore {
  readonly #directory: string
  readonly #file: LevelFile

  /**
   * @param fullDisk what to do when the disk is full; without it, all writes fail after the disk was full once
   * @param owner the member's id
   */
  constructor(directory: string, fullDisk?: FullDiskPolicy, owner = '') {
    this.#directory = directory
    // Encrypted records do not get smaller, so LevelDB must not waste time on compression.
    this.#file = new LevelFile({ directory, compression: false, fullDisk, owner })
  }

  async open(): Promise<void> {
    try {
      await this.#file.open()
    } catch (error) {
      if (errorCode(error) === 'LEVEL_DAMAGED') throw stateLost(errorMessage(error))
      const cause = error instanceof Error ? (error.cause ?? error) : error
      if (errorCode(cause) === LOCKED)
        throw new CodedError('RAFT_STORAGE_LOCKED', `${this.#directory} is in use by another process`, { cause })
      throw failed(this.#directory, 'opened', cause)
    }
  }

  giveUp(): void {
    this.#file.giveUp()
  }

  async close(): Promise<void> {
    await this.#file.close()
  }

  get(key: string): Uint8Array | undefined {
    try {
      return this.#file.get(key)
    } catch (error) {
      throw failed(this.#directory, 'read', error)
    }
  }

  async *range(from: string, to: string): AsyncIterable<readonly [string, Uint8Array]> {
    try {
      yield* this.#file.records({ gte: from, lt: to })
    } catch (error) {
      if (error instanceof CodedError) throw error
      throw failed(this.#directory, 'read', error)
    }
  }

  async write(operations: readonly RecordOperation[], options: RecordWriteOptions): Promise<void> {
    try {
      await this.#file.write(operations, options)
    } catch (error) {
      if (options.mayFail && isDiskFull(error))
        throw new CodedError('RAFT_DISK_FULL', `the disk of ${this.#directory} is full: ${errorMessage(error)}`, {
          retryable: true,
          cause: error,
        })
      throw failed(this.#directory, 'written', error)
    }
  }
}

function failed(directory: string, verb: string, cause: unknown): CodedError {
  return new CodedError('RAFT_STORAGE_FAILED', `${directory} cannot be ${verb}: ${errorMessage(cause)}`, { cause })
}
