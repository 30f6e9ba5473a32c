// Stores the keys that encrypt this node's Raft records: the current key, and earlier keys that old records may still need. Only the file's
// owner can read it. With autolock, the file itself is encrypted.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { openSealed, seal } from '../../lib/crypto/key-seal.ts'
import { checked, parseChecked } from '../../lib/encoding/checksum.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { type KeyRing, RECORD_KEY_BYTES, type RecordKey } from '../../raft/record-codec.ts'
import { type MirroredFile, removeMirrored, writeMirrored } from './mirrored-file.ts'

const FILE_NAME = 'raft.key'
/** Version of the encrypted file's format. The unencrypted file has no version: each line is `id:base64`, the current key first. */
const SEALED_FORMAT = 2
const CONTEXT = 'raft.key'
const CLEAR_TEXT = /^(?:[\w-]+:[A-Za-z0-9+/]{43}=\n)+$/

export interface StoredKeys {
  readonly ring: KeyRing
  /**
   * how many unlock keys can decrypt the file: none if it is not encrypted, two while the unlock key is being replaced
   */
  readonly unlockKeys: number
}

export class RecordKeyFile implements MirroredFile {
  readonly path: string
  readonly #random: Random
  readonly #clock: Clock

  constructor(directory: string, random: Random, clock: Clock) {
    this.path = join(directory, FILE_NAME)
    this.#random = random
    this.#clock = clock
  }

  /**
   * Loads the keys, or creates the first one.
   * @param unlockKey decrypts the file
   * @throws {CodedError} STATE_UNREADABLE
   */
  async load(unlockKey: Uint8Array | undefined): Promise<StoredKeys> {
    const text = await this.#read()
    if (text === undefined) {
      const ring = { current: this.newKey() }
      await this.write(ring, unlockKey ? [unlockKey] : [])
      return { ring, unlockKeys: unlockKey ? 1 : 0 }
    }
    return this.#keysOf(text, unlockKey)
  }

  /** The keys in another file of this kind; undefined if it is damaged, or encrypted with another unlock key. */
  async keysIn(path: string, unlockKey: Uint8Array | undefined): Promise<KeyRing | undefined> {
    try {
      const text = await readFile(path, 'utf8')
      const isUsable = checked(text).kind === 'intact' || this.isValid(text)
      return isUsable ? this.#keysOf(text, unlockKey).ring : undefined
    } catch {
      return undefined
    }
  }

  /**
   * Writes the file, and resolves when it is safely on disk.
   * @param unlockKeys each of these keys can decrypt the file; if there are none, it is not encrypted
   */
  async write(ring: KeyRing, unlockKeys: readonly Uint8Array[]): Promise<void> {
    const lines = [ring.current, ...(ring.previous ?? [])].map(
      ({ id, key }) => `${id}:${Buffer.from(key).toString('base64')}\n`,
    )
    const plain = lines.join('')
    const sealed = unlockKeys.map((key) => seal(key, CONTEXT, plain, this.#random))
    const text = sealed.length === 0 ? plain : `${JSON.stringify({ format: SEALED_FORMAT, sealed })}\n`
    await writeMirrored(this.path, text, this.#clock)
  }

  isValid(text: string): boolean {
    try {
      return CLEAR_TEXT.test(text) || typeof (parseChecked(text) as { readonly format?: unknown }).format === 'number'
    } catch {
      return false
    }
  }

  newKey(): RecordKey {
    const id = `node-${Buffer.from(this.#random.bytes(4)).toString('hex')}`
    return { id, key: this.#random.bytes(RECORD_KEY_BYTES) }
  }

  /** Deletes the keys. Records that were encrypted with them cannot be read any more. */
  async remove(): Promise<void> {
    await removeMirrored(this.path)
  }

  async #read(): Promise<string | undefined> {
    try {
      return await readFile(this.path, 'utf8')
    } catch (error) {
      if (errorCode(error) === 'ENOENT') return undefined
      throw this.#unreadable(`cannot be read: ${errorMessage(error)}`, error)
    }
  }

  #keysOf(text: string, unlockKey: Uint8Array | undefined): StoredKeys {
    const { plain, unlockKeys } = text.startsWith('{') ? this.#open(text, unlockKey) : { plain: text, unlockKeys: 0 }
    const [current, ...previous] = plain
      .trim()
      .split('\n')
      .map((line) => this.#parse(line))
    return { ring: { current: current!, previous }, unlockKeys }
  }

  #open(text: string, unlockKey: Uint8Array | undefined): { readonly plain: string; readonly unlockKeys: number } {
    let value: { readonly format?: unknown; readonly sealed?: unknown }
    try {
      value = parseChecked(text) as typeof value
    } catch {
      throw this.#unreadable('is damaged')
    }
    if (value.format !== SEALED_FORMAT || !Array.isArray(value.sealed)) {
      throw this.#unreadable('has a format that this version of swarmd does not know')
    }
    for (const sealed of value.sealed) {
      const plain = unlockKey && typeof sealed === 'string' ? openSealed(unlockKey, CONTEXT, sealed) : undefined
      if (plain !== undefined) return { plain, unlockKeys: value.sealed.length }
    }
    throw this.#unreadable('is encrypted with another unlock key')
  }

  #parse(line: string): RecordKey {
    const [id = '', key = ''] = line.split(':')
    const bytes = Buffer.from(key, 'base64')
    if (!id || bytes.length !== RECORD_KEY_BYTES) {
      throw this.#unreadable(`contains no key of ${RECORD_KEY_BYTES} bytes`)
    }
    return { id, key: bytes }
  }

  #unreadable(why: string, cause?: unknown): CodedError {
    return new CodedError('STATE_UNREADABLE', `${this.path} ${why}`, { cause })
  }
}
