// A node's kept logs: their files, and an index in memory. Changes run one at a time, so the index always matches the folder.

import { KEPT_LIMITS, type LogOrigin } from '../../api/logs/kept-logs.ts'
import type { Frame } from '../../api/logs/log-frames.ts'
import type { KeptLogSettings } from '../../api/settings/cluster-settings.ts'
import { Mutex } from '../../lib/async/mutex.ts'
import { parseChecked, withChecksum } from '../../lib/encoding/checksum.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { evictions } from './eviction.ts'
import { type Block, fileOf, type KeptLog, LOG_SUFFIX, readBlock, readHeader } from './log-file.ts'
import type { LogFolder } from './log-folder.ts'

const DELETIONS_FILE = 'deletions.json'

/**
 * Records that a user has deleted a service's logs up to the time `untilUs`. `taskIds` are the tasks that had lines then, or undefined if
 * that is unknown. Other tasks keep their logs, even if `untilUs` came from a clock that was ahead.
 */
type Deletion = readonly [name: string, untilUs: number, taskIds?: readonly string[]]

interface DeletionsJson {
  readonly format: 1
  readonly services: readonly Deletion[]
}

export class LogStore {
  readonly #folder: LogFolder
  readonly #log: Log
  readonly #logs = new Map<string, KeptLog>()
  readonly #mutex = new Mutex()
  /** The last deletion of each service's logs. The engine still has the deleted lines, and they must not be copied again. */
  #deletions = new Map<string, Deletion>()

  constructor(folder: LogFolder, log: Log) {
    this.#folder = folder
    this.#log = log
  }

  /** the kept logs, by task id */
  get logs(): ReadonlyMap<string, KeptLog> {
    return this.#logs
  }

  /** The time up to which a user has deleted this task's lines, which must not be kept again; undefined if none were deleted. */
  deletedUntilUs({ serviceName, taskId }: LogOrigin): number | undefined {
    const [, untilUs, taskIds] = this.#deletions.get(serviceName) ?? []
    return taskIds && !taskIds.includes(taskId) ? undefined : untilUs
  }

  /** Reads the folder, moves damaged files aside, and completes deletions that a crash has interrupted. */
  load(): Promise<void> {
    return this.#mutex.run(async () => {
      const names = await this.#folder.names()
      if (names.includes(DELETIONS_FILE)) this.#deletions = byName((await this.#readDeletions()) ?? [])
      for (const name of names.filter((one) => one.endsWith(LOG_SUFFIX))) {
        const log = await readHeader(this.#folder, name).catch((error: unknown) => this.#setAside(name, error))
        if (log && this.#isDeleted(log)) await this.#folder.remove(name)
        else if (log) this.#logs.set(log.origin.taskId, log)
      }
    })
  }

  /** Stores a log. Evicts other logs first, so that the folder never exceeds `bounds`. */
  add(log: KeptLog, bytes: Buffer, bounds: KeptLogSettings, nowMs: number): Promise<void> {
    return this.#mutex.run(async () => {
      if (this.#isDeleted(log)) return
      const evicted = evictions([...this.#logs.values(), log], bounds, nowMs)
      await this.#remove(evicted)
      if (evicted.includes(log)) return
      try {
        await this.#folder.write(fileOf(log.origin), bytes)
      } catch (error) {
        await this.#remove([log])
        throw error
      }
      this.#logs.set(log.origin.taskId, log)
    })
  }

  trim(bounds: KeptLogSettings, nowMs: number): Promise<void> {
    return this.#mutex.run(() => this.#remove(evictions([...this.#logs.values()], bounds, nowMs)))
  }

  /**
   * Deletes the kept logs of a service, and records the deletion.
   * @param taskIds the service's tasks whose lines this node still has elsewhere, such as in a container; undefined if unknown
   * @returns how many logs were deleted
   */
  delete(serviceName: string, nowMs: number, taskIds: readonly string[] | undefined): Promise<number> {
    return this.#mutex.run(async () => {
      const own = [...this.#logs.values()].filter(({ origin }) => origin.serviceName === serviceName)
      // The clock may have been set back since a line was written.
      const untilUs = Math.max((nowMs + 1) * 1000, ...own.map(({ blocks }) => blocks.at(-1)!.lastUs))
      const others = [...this.#deletions.values()].filter(([name]) => name !== serviceName)
      const ids = taskIds && [...new Set([...taskIds, ...own.map(({ origin }) => origin.taskId)])]
      const deletion: Deletion = ids ? [serviceName, untilUs, ids] : [serviceName, untilUs]
      const services = [...others, deletion].slice(-KEPT_LIMITS.deletions)
      this.#deletions = byName(services)
      // Remove the logs first: on a full disk, there is no room for DELETIONS_FILE before that.
      await this.#remove(own)
      const json: DeletionsJson = { format: 1, services }
      await this.#folder.writeDurably(DELETIONS_FILE, Buffer.from(withChecksum(JSON.stringify(json))))
      return own.length
    })
  }

  /**
   * The lines of a block; none if its log was evicted meanwhile.
   * @throws {CodedError} LOG_DAMAGED, once: the log is then set aside, so that the others can be read
   */
  async read(log: KeptLog, block: Block): Promise<readonly Frame[]> {
    try {
      return await readBlock(this.#folder, log, block)
    } catch (error) {
      const { taskId } = log.origin
      const isDamaged = await this.#mutex.run(async () => {
        if (this.#logs.get(taskId) !== log) return false
        await this.#setAside(fileOf(log.origin), error)
        return this.#logs.delete(taskId)
      })
      if (isDamaged) throw new CodedError('LOG_DAMAGED', `the kept log of task ${taskId} is damaged, and was set aside`)
      return []
    }
  }

  #isDeleted({ origin, blocks }: KeptLog): boolean {
    return blocks[0]!.firstUs <= (this.deletedUntilUs(origin) ?? -1)
  }

  async #remove(logs: readonly KeptLog[]): Promise<void> {
    for (const { origin } of logs) {
      await this.#folder.remove(fileOf(origin))
      this.#logs.delete(origin.taskId)
    }
  }

  async #readDeletions(): Promise<DeletionsJson['services'] | undefined> {
    const bytes = await this.#folder.read(DELETIONS_FILE, 0, await this.#folder.sizeOf(DELETIONS_FILE))
    let json: DeletionsJson
    try {
      json = parseChecked(bytes.toString()) as DeletionsJson
    } catch (error) {
      return await this.#setAside(DELETIONS_FILE, error)
    }
    if (json.format !== 1) throw new Error(`${DELETIONS_FILE} has an unknown format`)
    return json.services
  }

  /** @throws `error` if it is a shortage of descriptors or memory, which does not mean that the file is damaged */
  async #setAside(file: string, error: unknown): Promise<undefined> {
    if (['EMFILE', 'ENFILE', 'ENOMEM'].includes(errorCode(error) ?? '')) throw error
    this.#log.warn({ file, err: errorMessage(error) }, 'setting aside a damaged file of the kept logs')
    await this.#folder.setAside(file).catch(() => {}) // on a full disk, the next start tries again
    return undefined
  }
}

function byName(deletions: readonly Deletion[]): Map<string, Deletion> {
  return new Map(deletions.map((one) => [one[0], one]))
}
