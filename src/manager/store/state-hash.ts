// A hash of the whole state: the sum (mod 2^64) of the objects' hashes, so that after a change only the changed objects have to be hashed.
// Managers compare their hashes at the same Raft index, to detect a manager whose state differs.

import { hash as digest } from 'node:crypto'
import type { StoreObject } from '../../api/objects.ts'
import { encodeTransient } from '../../lib/codec.ts'

const MODULUS = 1n << 64n

function objectHash(object: StoreObject): bigint {
  // A digest as text is faster than one as a Buffer, which would get memory of its own outside the heap.
  return Buffer.from(digest('sha1', encodeTransient(object), 'binary'), 'binary').readBigUInt64LE(0)
}

/** The sum of the objects' hashes, which does not depend on their order. */
export class StateHash {
  readonly #hashes = new Map<string, bigint>()
  readonly #dirty = new Map<string, StoreObject | undefined>()
  #sum = 0n

  /** number of objects whose hash has not been computed yet */
  get pending(): number {
    return this.#dirty.size
  }

  /** Records a change. The object's hash is computed later, and only once after several changes. */
  changed(key: string, object: StoreObject | undefined): void {
    this.#dirty.set(key, object)
  }

  /** For an object that counts only by a number. Add the negative number when it is removed. */
  add(number: number): void {
    this.#sum += BigInt(number)
  }

  /** Computes up to `limit` hashes, so that `value` has little left to do. */
  work(limit: number): void {
    let left = limit
    for (const [key, object] of this.#dirty) {
      if (left-- <= 0) return
      this.#dirty.delete(key)
      this.#sum -= this.#hashes.get(key) ?? 0n
      if (object) {
        const hash = objectHash(object)
        this.#hashes.set(key, hash)
        this.#sum += hash
      } else this.#hashes.delete(key)
    }
  }

  /** 16 hexadecimal digits */
  value(): string {
    this.work(Number.POSITIVE_INFINITY)
    this.#sum = ((this.#sum % MODULUS) + MODULUS) % MODULUS
    return this.#sum.toString(16).padStart(16, '0')
  }
}
