// Stores this node's identity on disk. Certificate and private key are in one file that is replaced atomically, so that they always match.
// With autolock, a manager's private key is encrypted.

import { chmod, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Mutex } from '../../lib/async/mutex.ts'
import { openSealed, seal } from '../../lib/crypto/key-seal.ts'
import { parseChecked } from '../../lib/encoding/checksum.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { makeFolderDurably } from '../../lib/files/durable-file.ts'
import { issuerOf } from '../../lib/net/x509-node.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { isOfNewerVersion, ofNewerVersion } from '../json-file.ts'
import { certificateOf, type Identity } from './identity.ts'
import { type MirroredFile, removeMirrored, writeMirrored } from './mirrored-file.ts'

/** Versions of the file's format. In version 1, the private key is not encrypted; in version 2, the cluster's unlock key encrypts it. */
const CLEAR_FORMAT = 1
const SEALED_FORMAT = 2
const FILE_NAME = 'identity.json'
const CONTEXT = 'identity.json'

/** The file's content. The private key in it may be encrypted. */
export interface StoredIdentity extends Omit<Identity, 'keyPem'> {
  readonly key: { readonly kind: 'clear' | 'sealed'; readonly text: string }
}

export class IdentityFile implements MirroredFile {
  readonly path: string
  readonly #directory: string
  readonly #random: Random
  readonly #clock: Clock
  /** Writes the file one change at a time: a renewal of the certificate and a change of the unlock key may coincide. */
  readonly #mutex = new Mutex()
  #last: Identity | undefined
  #unlockKey: Uint8Array | undefined

  /** Creates `directory` (under the data root) when needed, readable by its owner only. */
  constructor(directory: string, random: Random, clock: Clock) {
    this.#directory = directory
    this.#random = random
    this.#clock = clock
    this.path = join(directory, FILE_NAME)
  }

  /** The unlock key that encrypts the private key in the file; undefined if the private key is not encrypted. */
  get unlockKey(): Uint8Array | undefined {
    return this.#unlockKey
  }

  /**
   * Reads the file without decrypting the private key.
   * @returns undefined if this machine is in no cluster
   * @throws {CodedError} IDENTITY_UNREADABLE if the file is damaged or has a newer format
   */
  async read(): Promise<StoredIdentity | undefined> {
    try {
      return this.#parse(await readFile(this.path, 'utf8'))
    } catch (error) {
      if (errorCode(error) === 'ENOENT') return undefined
      if (errorCode(error) === 'IDENTITY_UNREADABLE') throw error
      throw this.#unreadable(errorMessage(error), error)
    }
  }

  /**
   * Reads the file and decrypts the private key.
   * @param unlockKey decrypts the private key, and encrypts it whenever the file is written later
   * @returns undefined if this machine is in no cluster
   * @throws {CodedError} IDENTITY_UNREADABLE; SWARM_LOCKED if the private key is encrypted and `unlockKey` is missing; INVALID_UNLOCK_KEY
   *   if `unlockKey` is wrong
   */
  async load(unlockKey?: Uint8Array): Promise<Identity | undefined> {
    const stored = await this.read()
    if (!stored) return undefined
    const { key, ...rest } = stored
    const identity = { ...rest, keyPem: key.kind === 'clear' ? key.text : this.#open(key.text, unlockKey) }
    try {
      requireMatching(identity)
    } catch (error) {
      throw this.#unreadable(errorMessage(error), error)
    }
    this.#last = identity
    this.#unlockKey = key.kind === 'sealed' ? unlockKey : undefined
    return identity
  }

  isValid(text: string): boolean {
    try {
      const { key, ...rest } = this.#parse(text)
      if (key.kind === 'clear') requireMatching({ ...rest, keyPem: key.text })
      else issuerOf(rest.certPem, rest.rootsPem)
      return true
    } catch (error) {
      return isOfNewerVersion(error)
    }
  }

  /** Resolves when the identity is safely on disk. */
  save(identity: Identity): Promise<void> {
    return this.#mutex.run(() => this.#write(identity, this.#unlockKey))
  }

  /**
   * Encrypts the node's private key with `unlockKey` from now on, or stores it unencrypted if `unlockKey` is undefined. Resolves when the
   * file is safely on disk.
   */
  seal(unlockKey: Uint8Array | undefined): Promise<void> {
    return this.#mutex.run(async () => {
      if (this.#last) await this.#write(this.#last, unlockKey)
      this.#unlockKey = unlockKey
    })
  }

  async remove(): Promise<void> {
    await this.#mutex.run(async () => {
      this.#last = undefined
      this.#unlockKey = undefined
      await removeMirrored(this.path)
    })
  }

  async #write(identity: Identity, unlockKey: Uint8Array | undefined): Promise<void> {
    await makeFolderDurably(this.#directory, 0o700)
    await chmod(this.#directory, 0o700)
    const { clusterId, nodeId, certPem, keyPem, rootsPem } = identity
    const shared = { clusterId, nodeId, certPem, rootsPem }
    const content = unlockKey
      ? { formatVersion: SEALED_FORMAT, ...shared, sealedKey: seal(unlockKey, CONTEXT, keyPem, this.#random) }
      : { formatVersion: CLEAR_FORMAT, ...shared, keyPem }
    await writeMirrored(this.path, `${JSON.stringify(content, undefined, 2)}\n`, this.#clock)
    this.#last = identity
  }

  #open(sealed: string, unlockKey: Uint8Array | undefined): string {
    if (!unlockKey) throw new CodedError('SWARM_LOCKED', 'the private key of this node is sealed')
    const keyPem = openSealed(unlockKey, CONTEXT, sealed)
    if (keyPem !== undefined) return keyPem
    throw new CodedError('INVALID_UNLOCK_KEY', 'swarm could not be unlocked: invalid key provided')
  }

  #parse(text: string): StoredIdentity {
    const value = (parseChecked(text) ?? {}) as Readonly<Record<string, unknown>>
    const { formatVersion, clusterId, nodeId, certPem, keyPem, sealedKey, rootsPem } = value
    if (typeof formatVersion === 'number' && formatVersion > SEALED_FORMAT)
      throw ofNewerVersion('IDENTITY_UNREADABLE', this.path)
    const key = formatVersion === SEALED_FORMAT ? sealedKey : keyPem
    if (
      (formatVersion !== CLEAR_FORMAT && formatVersion !== SEALED_FORMAT) ||
      typeof clusterId !== 'string' ||
      typeof nodeId !== 'string' ||
      typeof certPem !== 'string' ||
      typeof key !== 'string' ||
      !Array.isArray(rootsPem) ||
      !rootsPem.every((root) => typeof root === 'string')
    )
      throw this.#unreadable('a field is missing')
    const kind = formatVersion === SEALED_FORMAT ? 'sealed' : 'clear'
    return { clusterId, nodeId, certPem, rootsPem, key: { kind, text: key } }
  }

  #unreadable(why: string, cause?: unknown): CodedError {
    return new CodedError('IDENTITY_UNREADABLE', `cannot read this node's identity from ${this.path}: ${why}`, {
      cause,
    })
  }
}

function requireMatching(identity: Identity): void {
  const { identity: named } = certificateOf(identity)
  if (named.nodeId !== identity.nodeId || named.clusterId !== identity.clusterId)
    throw new CodedError('CERTIFICATE_INVALID', 'the certificate names another node')
}
