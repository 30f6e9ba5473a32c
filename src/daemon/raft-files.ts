// Works on a manager's Raft log and its key while no manager has them open: deletes them, sets them aside, or saves what is readable.

import { existsSync } from 'node:fs'
import { mkdir, readdir, readFile, rename, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { Readable } from 'node:stream'
import { CodedError } from '../lib/errors.ts'
import { writeFileDurably } from '../lib/files/durable-file.ts'
import { findSetAside, setAside } from '../lib/files/set-aside.ts'
import { salvageLevelDirectory } from '../lib/leveldb/level-damage.ts'
import { levelPaths } from '../lib/leveldb/level-file.ts'
import type { Log } from '../lib/log.ts'
import type { Random } from '../lib/random.ts'
import type { Clock } from '../lib/time/clock.ts'
import { stateLost } from '../raft/damage.ts'
import { LevelRecordStore } from '../raft/level-record-store.ts'
import { RaftStorage } from '../raft/raft-storage.ts'
import { type KeyRing, RecordCodec, type RecordKey } from '../raft/record-codec.ts'
import { type SalvagedState, salvageState } from '../raft/salvage-state.ts'
import { ClearKeys } from './identity/clear-keys.ts'
import type { IdentityFile } from './identity/identity-file.ts'
import { withCopy } from './identity/mirrored-file.ts'
import { RecordKeyFile } from './identity/record-key-file.ts'
import { raftDirectory } from './local-manager.ts'

export interface RaftFilesOptions {
  /** the swarm directory under the data root */
  readonly directory: string
  readonly identityFile: Pick<IdentityFile, 'unlockKey'>
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

export class RaftFiles {
  readonly #options: RaftFilesOptions
  readonly #log: string
  readonly #key: RecordKeyFile
  readonly #clearKeys: ClearKeys

  constructor(options: RaftFilesOptions) {
    this.#options = options
    this.#log = raftDirectory(options.directory)
    this.#key = new RecordKeyFile(options.directory, options.random, options.clock)
    this.#clearKeys = new ClearKeys(options.directory)
  }

  foldersWithUnencryptedKeys(): readonly string[] {
    return this.#clearKeys.folders()
  }

  async hasLog(): Promise<boolean> {
    return existsSync(this.#log) && (await readdir(this.#log)).length > 0
  }

  /**
   * Call this before a manager starts, because the manager would replace a missing key or Raft id with a new one.
   * @throws {CodedError} RAFT_STATE_LOST if there is a log without its key or its member's id
   */
  async requireUsable(raftId: string): Promise<void> {
    if (!(await this.hasLog())) return
    if (!existsSync(this.#key.path)) throw stateLost(`${this.#key.path} ${await this.#whyNoKey()}`)
    if (raftId === '') throw stateLost(`membership.json is older than ${this.#log}`)
  }

  /**
   * Restores a key that the Raft log needs from the files that were set aside. The key is among those files if somebody replaces the key
   * file by an old one without a checksum.
   * @param error why the manager has stopped
   * @returns whether the manager should start again
   */
  async recoverKey(error: unknown): Promise<boolean> {
    if (!(error instanceof CodedError) || error.code !== 'RAFT_KEY_UNKNOWN') return false
    const { identityFile, log } = this.#options
    const { unlockKey } = identityFile
    for (const path of await findSetAside(withCopy(this.#key.path))) {
      const found = await this.#key.keysIn(path, unlockKey)
      if (!found || !keysOf(found).some(({ id }) => id === error.details.keyId)) continue
      const { ring } = await this.#key.load(unlockKey)
      const previous = [...(found.previous ?? []), ...keysOf(ring)].filter(({ id }) => id !== found.current.id)
      await this.#key.write({ current: found.current, previous }, unlockKey ? [unlockKey] : [])
      log.warn({ path: this.#key.path, from: path }, 'restored the key of the Raft log')
      return true
    }
    return false
  }

  async erase(): Promise<void> {
    for (const path of levelPaths(this.#log)) await rm(path, { recursive: true, force: true })
    await this.#key.remove()
  }

  /** Moves the log into a folder of its own, with a copy of the key. */
  async setAside(): Promise<void> {
    const { clock, log } = this.#options
    const folder = await setAside(levelPaths(this.#log), clock.wallMs())
    if (folder === undefined) return
    const { path } = this.#key
    if (existsSync(path)) await writeFileDurably(join(folder, basename(path)), await readFile(path), 0o600)
    this.#clearKeys.searchAgain()
    log.warn({ folder }, 'set the Raft log aside; it contains secrets')
  }

  /** Whether `salvage` would work. Changes nothing. */
  async canSalvage(): Promise<boolean> {
    return (await this.#readable()) !== undefined
  }

  /**
   * Sets a damaged Raft log aside, and replaces it by its readable part. Only a new cluster can start from that part: the manager with the
   * old `raftId` still treats the log as damaged.
   * @throws {CodedError} FAILED_PRECONDITION if no snapshot is intact; nothing is changed then
   */
  async salvage(raftId: string): Promise<void> {
    const { clock, log } = this.#options
    const readable = await this.#readable()
    if (!readable) {
      throw new CodedError(
        'FAILED_PRECONDITION',
        `${this.#log} has no readable snapshot to start from. Nothing was changed; \`swarmctl status\` says what else is possible`,
      )
    }
    const { state, chunks, codec } = readable
    const fresh = `${this.#log}.new`
    for (const path of levelPaths(fresh)) await rm(path, { recursive: true, force: true })
    await mkdir(fresh, { mode: 0o700 })
    const storage = new RaftStorage({ records: new LevelRecordStore(fresh), codec, clock })
    try {
      await storage.open()
      await storage.replace(state, Readable.from(chunks))
      await storage.markLost(raftId, `${this.#log} has only the readable part of a damaged log`)
    } finally {
      await storage.close()
    }
    await this.setAside()
    await rename(fresh, this.#log)
    for (const path of levelPaths(fresh)) await rm(path, { force: true })
    log.warn({ lastIndex: (state.entries.at(-1) ?? state.snapshot).index }, 'kept the readable part of the Raft log')
  }

  async #whyNoKey(): Promise<string> {
    const [newest] = await findSetAside(withCopy(this.#key.path))
    // A key file that was set aside alone was damaged. One that was set aside together with a Raft log is only the copy of that log's key.
    const wasDamaged = newest !== undefined && !existsSync(raftDirectory(dirname(newest)))
    return wasDamaged ? `is not usable: a damaged one was set aside in ${dirname(newest)}` : 'is missing'
  }

  async #readable(): Promise<(SalvagedState & { readonly codec: RecordCodec }) | undefined> {
    const { identityFile, random } = this.#options
    if (!existsSync(this.#key.path)) return undefined
    const { ring } = await this.#key.load(identityFile.unlockKey)
    const codec = new RecordCodec({ keys: ring, random })
    const salvaged = salvageState(await salvageLevelDirectory(this.#log), codec)
    return salvaged && { ...salvaged, codec }
  }
}

function keysOf({ current, previous = [] }: KeyRing): readonly RecordKey[] {
  return [current, ...previous]
}
