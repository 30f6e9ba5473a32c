// Autolock on this manager. While the cluster has an unlock key, the key encrypts two files on disk: the identity file with the node's
// private key, and the file with the keys of the Raft records ("record keys"). The files are written in such an order that even after a
// crash, one unlock key opens both.

import { timingSafeEqual } from 'node:crypto'
import { Mutex } from '../../lib/async/mutex.ts'
import { untilAborted } from '../../lib/async/scope.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { unlockKeyBytes } from '../../manager/ca/unlock-key.ts'
import type { Manager } from '../../manager/manager.ts'
import type { KeyRing, RecordCodec } from '../../raft/record-codec.ts'
import type { IdentityFile } from './identity-file.ts'
import type { RecordKeyFile, StoredKeys } from './record-key-file.ts'

const RETRY_MS = 5000
/**
 * If this manager's state is not current yet, it waits this long before it reads the cluster's autolock setting again.
 */
const LOOK_AGAIN_MS = 500

export interface AutolockOptions {
  readonly identityFile: IdentityFile
  readonly recordKeys: RecordKeyFile
  readonly codec: RecordCodec
  /** the keys as `recordKeys` has loaded them */
  readonly stored: StoredKeys
  readonly clock: Clock
  readonly log: Log
}

export class Autolock {
  readonly #options: AutolockOptions
  readonly #mutex = new Mutex()
  #ring: KeyRing
  /**
   * How many unlock keys can decrypt the file of record keys: none if it is not encrypted, two while the unlock key is
   * being replaced.
   */
  #unlockKeys: number

  constructor(options: AutolockOptions) {
    this.#options = options
    this.#ring = options.stored.ring
    this.#unlockKeys = options.stored.unlockKeys
  }

  /**
   * Whether the identity file and the file of record keys are encrypted with `unlockKey` and no other key; if `unlockKey` is undefined,
   * whether both are unencrypted.
   */
  isSettled(unlockKey: Uint8Array | undefined): boolean {
    return this.#unlockKeys === (unlockKey ? 1 : 0) && sameKey(this.#options.identityFile.unlockKey, unlockKey)
  }

  /**
   * Encrypts the identity file and the file of record keys with `unlockKey`, or writes both unencrypted if it is undefined. Resolves when
   * the files are safely on disk. Calling it again does no harm.
   */
  settle(unlockKey: Uint8Array | undefined): Promise<void> {
    return this.#mutex.run(async () => {
      const { identityFile, recordKeys, codec } = this.#options
      if (this.isSettled(unlockKey)) return
      const before = identityFile.unlockKey
      // When autolock is turned on, new Raft records get a new key: the old key was on disk unencrypted, so somebody could have copied it.
      const renewed = unlockKey !== undefined && this.#unlockKeys === 0
      const ring = renewed
        ? { current: recordKeys.newKey(), previous: [this.#ring.current, ...(this.#ring.previous ?? [])] }
        : this.#ring
      // In this order, the key that decrypts the identity file also decrypts the record keys after every step, even if
      // swarmd crashes between two steps.
      if (unlockKey && before && !renewed) await this.#write(ring, [unlockKey, before])
      if (!unlockKey) await this.#write(ring, [])
      await identityFile.seal(unlockKey)
      if (unlockKey) await this.#write(ring, [unlockKey])
      codec.setKeys(ring)
    })
  }

  async #write(ring: KeyRing, unlockKeys: readonly Uint8Array[]): Promise<void> {
    await this.#options.recordKeys.write(ring, unlockKeys)
    this.#ring = ring
    this.#unlockKeys = unlockKeys.length
  }

  /** Until `signal` aborts: encrypts or decrypts both files whenever the cluster's autolock setting changes. */
  async follow(manager: Manager, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    let wake = (): void => {}
    const stop = (): void => wake()
    signal.addEventListener('abort', stop, { once: true })
    const unsubscribe = manager.store.subscribe((events) => {
      if (events.some((event) => event.objectKind === 'cluster')) wake()
    })
    try {
      await manager.raft.ready
      while (!signal.aborted) {
        const cluster = manager.mayRefuseNode() ? manager.store.cluster() : undefined
        const unlockKey = unlockKeyBytes(cluster?.unlockKey)
        let retryMs: number | undefined
        if (!cluster) retryMs = LOOK_AGAIN_MS
        else if (!this.isSettled(unlockKey)) {
          try {
            await this.settle(unlockKey)
            log.info(
              { locked: unlockKey !== undefined },
              "stored this manager's keys as the cluster's autolock setting requires",
            )
            continue
          } catch (error) {
            retryMs = RETRY_MS
            const fields = { code: errorCode(error), reason: errorMessage(error) }
            log.error(
              fields,
              "could not store this manager's keys as the cluster's autolock setting requires, will try again",
            )
          }
        }
        const woken = new AbortController()
        wake = () => woken.abort()
        if (signal.aborted) return
        if (retryMs === undefined) await untilAborted(woken.signal)
        else await sleep(clock, retryMs, woken.signal)
      }
    } finally {
      unsubscribe()
      signal.removeEventListener('abort', stop)
    }
  }
}

function sameKey(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  if (!a || !b) return a === b
  return a.length === b.length && timingSafeEqual(a, b)
}
