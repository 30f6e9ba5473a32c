// Saves the last DesiredState on disk, so that swarmd-net can start without swarmd. The file is a journal with one line for each change; it
// is rewritten when its size has doubled. A process that is killed at any moment leaves a usable file. After a power loss, the file may
// have an older state, until swarmd sends the current one. A node that resumes its tasks cannot wait for that, so it syncs the file.

import { type FileHandle, open, readFile, rename } from 'node:fs/promises'
import { dirname } from 'node:path'
import { Mutex } from '../../lib/async/mutex.ts'
import { parseChecked, withChecksum } from '../../lib/encoding/checksum.ts'
import { errorMessage, unlessMissing } from '../../lib/errors.ts'
import { makeFolderDurably, syncFolder } from '../../lib/files/durable-file.ts'
import type { Log } from '../../lib/log.ts'
import { type DesiredChange, DesiredStore } from './desired-state.ts'

const FORMAT = 1
const RECORDS_PER_LINE = 200
const REWRITE_MIN_BYTES = 1024 * 1024

interface Header {
  readonly format: number
  /** Number of lines that the last rewrite wrote after this header; absent in files that early versions have stored. */
  readonly lines?: number
}

export class StateFile {
  readonly #path: string
  readonly #log: Log
  #file: FileHandle | undefined
  #sizeBytes = 0
  /** Size of the file after the last rewrite. */
  #baseBytes = 0
  readonly #mutex = new Mutex()
  readonly #syncs = new Mutex()
  #isSyncQueued = false

  constructor(path: string, log: Log) {
    this.#path = path
    this.#log = log
  }

  /**
   * Reads the saved state, up to the first damaged line. The result is empty if the file has another format, or if some of the lines from
   * the last rewrite are missing, since only all of them together form a valid state. swarmd sends the whole state after each start anyway.
   */
  async load(): Promise<DesiredStore> {
    const store = new DesiredStore()
    let lackingLines = 0
    try {
      const [first, ...lines] = (await readText(this.#path)).split('\n').filter((line) => line !== '')
      const header = first === undefined ? undefined : (parseChecked(first) as Header)
      if (header?.format !== FORMAT) return store
      lackingLines = header.lines ?? 0
      for (const line of lines) {
        store.apply(parseChecked(line) as DesiredChange)
        lackingLines--
      }
    } catch (error) {
      this.#log.warn({ path: this.#path, reason: errorMessage(error) }, 'cannot read all of the saved data plane state')
    }
    return lackingLines > 0 ? new DesiredStore() : store
  }

  /**
   * Saves a change. Once this has resolved, the change survives the end of this process, but not necessarily a power loss: with
   * `Self.resumes`, a sync follows in the background, so that no task waits for the disk.
   * @param store the state that already includes the change
   * @throws system errors: the file then has an older state
   */
  append(change: DesiredChange, store: DesiredStore): Promise<void> {
    const line = change.complete ? undefined : lineOf(change)
    return this.#mutex.run(() => this.#append(line, store))
  }

  async close(): Promise<void> {
    await this.#mutex.idle()
    await this.#syncs.idle()
    await this.#file?.close()
    this.#file = undefined
  }

  async #append(line: string | undefined, store: DesiredStore): Promise<void> {
    if (line === undefined || !this.#file || this.#sizeBytes > Math.max(2 * this.#baseBytes, REWRITE_MIN_BYTES)) {
      await this.#rewrite(store)
      return
    }
    try {
      await this.#file.appendFile(line)
      this.#sizeBytes += line.length
      if (store.state.self?.resumes) this.#syncSoon()
    } catch (error) {
      // The file may now end with an incomplete line, which would make later lines unreadable. Close it, so that the
      // next change writes a new file.
      await this.#file.close().catch(() => {})
      this.#file = undefined
      throw error
    }
  }

  #syncSoon(): void {
    if (this.#isSyncQueued) return
    this.#isSyncQueued = true
    this.#syncs
      .run(async () => {
        this.#isSyncQueued = false
        await this.#file?.datasync()
      })
      .catch((error: unknown) =>
        this.#log.warn({ path: this.#path, reason: errorMessage(error) }, 'could not sync the saved data plane state'),
      )
  }

  async #rewrite(store: DesiredStore): Promise<void> {
    const isDurable = store.state.self?.resumes === true
    await this.#syncs.idle()
    await this.#file?.close()
    this.#file = undefined
    await makeFolderDurably(dirname(this.#path), 0o700)
    const temporary = `${this.#path}.new`
    const file = await open(temporary, 'w', 0o600)
    try {
      let sizeBytes = 0
      for (const line of linesOf(store)) {
        await file.appendFile(line)
        sizeBytes += line.length
      }
      if (isDurable) await file.sync()
      await rename(temporary, this.#path)
      if (isDurable) await syncFolder(dirname(this.#path))
      this.#baseBytes = sizeBytes
      this.#sizeBytes = sizeBytes
      this.#file = file
    } catch (error) {
      await file.close()
      throw error
    }
  }
}

function* linesOf(store: DesiredStore): Generator<string> {
  const { self, revision } = store.state
  const records = store.records()
  yield lineOf({ format: FORMAT, lines: Math.max(1, Math.ceil(records.length / RECORDS_PER_LINE)) })
  for (let at = 0; at === 0 || at < records.length; at += RECORDS_PER_LINE) {
    const set = records.slice(at, at + RECORDS_PER_LINE)
    yield lineOf({ self, revision, complete: at === 0, set, removed: [] })
  }
}

function lineOf(value: Header | DesiredChange): string {
  return `${withChecksum(JSON.stringify(value))}\n`
}

async function readText(path: string): Promise<string> {
  return (await readFile(path, 'utf8').catch(unlessMissing)) ?? ''
}
