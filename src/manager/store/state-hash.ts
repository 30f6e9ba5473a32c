// A hash of the whole state: the sum (mod 2^64) of the objects' hashes, so that after a change only the changed objects have to be hashed.
// Managers compare their hashes at the same Raft index, to detect a manager whose state differs.

import { hash as digest } from 'node:crypto'
import type { StoreObject } from '../../api/objects.ts'
import { encodeTransient } from '../../lib/encoding/codec.ts'

function objectHash(object: StoreObject): bigint {
  // A digest as a string is faster than a Buffer, which needs its own allocation outside the heap.
  return Buffer.from(digest('sha1', encodeTransient(object), 'binary'), 'binary').readBigUInt64LE(0)
}

/** The sum of the objects' hashes, which does not depend on their order. */
export class StateHash {
  readonly #hashes = new Map<StoreObject, bigint>()
  /** The objects that have been unchanged longest come first, because they are the least likely to change again. */
  readonly #unhashed = new Set<StoreObject>()
  #sum = 0n

  /** number of objects whose hash has not been computed yet */
  get pending(): number {
    return this.#unhashed.size
  }

  /** The object's hash is computed later, and not at all if it is deleted before. */
  insert(object: StoreObject): void {
    this.#unhashed.add(object)
  }

  delete(object: StoreObject): void {
    if (this.#unhashed.delete(object)) return
    this.#sum -= this.#hashes.get(object) ?? 0n
    this.#hashes.delete(object)
  }

  /** Adds a number to the hash, for objects that are represented only by their version. To remove it, add the negated number. */
  add(number: number): void {
    this.#sum += BigInt(number)
  }

  /** Computes up to `limit` hashes, so that `value` has little left to do. */
  work(limit: number): void {
    let left = limit
    for (const object of this.#unhashed) {
      if (left-- <= 0) return
      const hash = objectHash(object)
      this.#unhashed.delete(object)
      this.#hashes.set(object, hash)
      this.#sum += hash
    }
  }

  /** 16 hexadecimal digits */
  value(): string {
    this.work(Number.POSITIVE_INFINITY)
    this.#sum = BigInt.asUintN(64, this.#sum)
    return this.#sum.toString(16).padStart(16, '0')
  }
}
