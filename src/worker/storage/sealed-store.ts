// What a node needs, beyond its worker's storage, to resume its tasks after a boot without a leader: secrets, keys and certificates. They
// reach the disk only while the cluster's label `io.swarmctl.resume` is on. Each value is a file of its own, because LevelDB would keep the
// bytes of a deleted record. The key exists only while the label is on, so it also tells the next worker whether to resume.

import { createHash } from 'node:crypto'
import { openSealedBytes, SEAL_KEY_BYTES, sealBytes } from '../../lib/crypto/key-seal.ts'
import { decode, encode } from '../../lib/encoding/codec.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'

/** The files of a sealed store. A write or removal survives a power loss once it has resolved. */
export interface SealedFiles {
  readAll(): Promise<ReadonlyMap<string, Uint8Array>>
  write(file: string, bytes: Uint8Array): Promise<void>
  remove(file: string): Promise<void>
  /** Removes all files. */
  clear(): Promise<void>
}

export interface SealedStoreOptions {
  /** undefined: the node has no place for them, and never resumes */
  readonly sealedFiles?: SealedFiles | undefined
  /** The values are bound to this id, so a machine that has joined again cannot read those of its former membership. */
  readonly nodeId: string
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

const SEALED_FORMAT = 1
const KEY_FILE = 'key'
const RETRY_MS = 5000

export class SealedStore {
  readonly #options: SealedStoreOptions
  readonly #values = new Map<string, unknown>()
  /** by name: the digest of the value that is on the disk */
  readonly #written = new Map<string, string>()
  readonly #dirty = new Set<string>()
  /** the names whose older value is worse than none */
  readonly #strict = new Set<string>()
  #isOn = false
  /** the key that is on the disk */
  #key: Uint8Array | undefined
  #mustClear = false
  #writing: Promise<void> = Promise.resolve()
  #isQueued = false
  #retry: Timer | undefined

  constructor(options: SealedStoreOptions) {
    this.#options = options
  }

  /** Whether the cluster's label is on, as the last leader has said. */
  get isOn(): boolean {
    return this.#isOn
  }

  /** Loads what an earlier worker has stored, and removes what cannot be read: a leader sends it again. Never throws. */
  async open(): Promise<void> {
    const { sealedFiles, nodeId, log } = this.#options
    try {
      const files = (await sealedFiles?.readAll()) ?? new Map<string, Uint8Array>()
      const [owner, key] = fieldsOf(files.get(KEY_FILE))
      if (owner !== nodeId || !(key instanceof Uint8Array)) {
        if (files.size > 0) await this.wipe()
        return
      }
      this.#key = key
      this.#isOn = true
      for (const [file, bytes] of files) {
        if (file === KEY_FILE) continue
        const plain = openSealedBytes(key, `${nodeId}/${file}`, bytes)
        const [name, value] = fieldsOf(plain)
        if (plain && typeof name === 'string') {
          this.#values.set(name, value)
          this.#written.set(name, digestOf(plain))
        } else await sealedFiles?.remove(file)
      }
    } catch (error) {
      log.warn({ reason: errorMessage(error) }, 'could not read what this node has stored to resume its tasks')
    }
  }

  /** Turning the store on writes all values. Turning it off removes them from the disk, and keeps them in memory. */
  turn(isOn: boolean): void {
    if (isOn === this.#isOn || !this.#options.sealedFiles) return
    this.#isOn = isOn
    if (isOn) for (const name of this.#values.keys()) this.#dirty.add(name)
    else this.#mustClear = true
    this.#writeSoon()
  }

  /** The value of the last `put`, which may be that of an earlier worker. */
  get(name: string): unknown {
    return this.#values.get(name)
  }

  names(prefix: string): readonly string[] {
    return [...this.#values.keys()].filter((name) => name.startsWith(prefix)).sort()
  }

  /**
   * Call this whether the store is on or not. The value is encoded and written later, so it must not be changed. A value equal to the
   * stored one causes no write.
   */
  put(name: string, value: unknown): void {
    this.#values.set(name, value)
    this.#changed(name)
  }

  /** Like `put`, but if the write fails, the next worker finds no value instead of the older one. */
  putStrictly(name: string, value: unknown): void {
    this.#strict.add(name)
    this.put(name, value)
  }

  delete(name: string): void {
    if (this.#values.delete(name)) this.#changed(name)
  }

  /** Forgets everything, for a node whose membership has ended. */
  wipe(): Promise<void> {
    this.#values.clear()
    this.#isOn = false
    this.#mustClear = true
    return this.close()
  }

  /** Tries once more to write what is left. Never throws. */
  async close(): Promise<void> {
    this.#writeSoon()
    await this.#writing
    this.#retry?.cancel()
  }

  #changed(name: string): void {
    if (!this.#isOn) return
    this.#dirty.add(name)
    this.#writeSoon()
  }

  /** A full disk must not stop the worker, so a failed write is only tried again. */
  #writeSoon(): void {
    const { sealedFiles, clock, log } = this.#options
    if (!sealedFiles || this.#isQueued) return
    this.#isQueued = true
    this.#writing = this.#writing.then(async () => {
      this.#isQueued = false
      this.#retry?.cancel()
      try {
        await this.#write(sealedFiles)
      } catch (error) {
        log.warn({ reason: errorMessage(error) }, 'could not store what this node needs to resume its tasks')
        this.#retry = clock.setTimer(RETRY_MS, () => this.#writeSoon())
      }
    })
  }

  async #write(files: SealedFiles): Promise<void> {
    const { nodeId, random } = this.#options
    if (this.#mustClear) {
      // The key goes first: without it, the other files are unreadable even if the power fails now.
      await files.remove(KEY_FILE)
      await files.clear()
      this.#key = undefined
      this.#written.clear()
      this.#mustClear = false
    }
    if (!this.#isOn) return
    const key = this.#key ?? random.bytes(SEAL_KEY_BYTES)
    if (!this.#key) await files.write(KEY_FILE, encode([SEALED_FORMAT, nodeId, key]))
    this.#key = key
    // Removals come first, because they succeed on a full disk too.
    const names = [...this.#dirty].sort((a, b) => Number(this.#values.has(a)) - Number(this.#values.has(b)))
    for (const name of names) {
      if (this.#mustClear) return
      this.#dirty.delete(name)
      await this.#writeValue(files, key, name).catch(async (error: unknown) => {
        this.#dirty.add(name)
        await this.#removeOutdated(files)
        throw error
      })
    }
  }

  /** Covers all strict values, because one failed write holds up those after it. */
  async #removeOutdated(files: SealedFiles): Promise<void> {
    for (const name of this.#strict)
      if (this.#written.get(name) !== digestOf(this.#plain(name))) await this.#remove(files, name)
  }

  async #remove(files: SealedFiles, name: string): Promise<void> {
    await files.remove(fileOf(name))
    this.#written.delete(name)
  }

  #plain(name: string): Uint8Array {
    return encode([SEALED_FORMAT, name, this.#values.get(name)])
  }

  async #writeValue(files: SealedFiles, key: Uint8Array, name: string): Promise<void> {
    const { nodeId, random } = this.#options
    if (!this.#values.has(name)) return this.#written.has(name) ? this.#remove(files, name) : undefined
    const file = fileOf(name)
    const plain = this.#plain(name)
    const digest = digestOf(plain)
    if (this.#written.get(name) === digest) return
    await files.write(file, sealBytes(key, `${nodeId}/${file}`, plain, random))
    this.#written.set(name, digest)
  }
}

function fileOf(name: string): string {
  return encodeURIComponent(`${name}.sealed`)
}

/** The fields after the format's number; none if the record is damaged or has another format. */
function fieldsOf(bytes: Uint8Array | undefined): readonly unknown[] {
  try {
    const record = bytes && decode(bytes)
    return Array.isArray(record) && record[0] === SEALED_FORMAT ? record.slice(1) : []
  } catch {
    return []
  }
}

function digestOf(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('base64')
}
