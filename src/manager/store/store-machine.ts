// The store as Raft's state machine: applies entries, returns their results, writes and loads snapshots.

import { allObjects, formatFor, isKnownFormat, NEWEST_FORMAT } from '../../api/kinds/kinds.ts'
import type { StoreObject } from '../../api/objects.ts'
import { atOnce, inSlices } from '../../lib/async/slices.ts'
import { decode, encode } from '../../lib/encoding/codec.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { type Checkpoint, decodeEntry, decodeObject, encodeObject } from './entry.ts'
import type { Store } from './store.ts'
import { storedForm } from './stored-forms.ts'
import { MAX_CHANGES_PER_ENTRY, type TransactionResult } from './types.ts'

/** Managers compare the hashes of their states after each entry whose index is a multiple of this number. */
export const CHECKPOINT_INTERVAL = 1000
const CHECKPOINTS_KEPT = 16

/**
 * Objects are hashed as late as possible, because a new task changes several times within seconds. While an entry is applied, there is time
 * to hash this many objects besides those that it changes. So this many objects may stay unhashed for each entry that is left until the
 * next checkpoint.
 */
const SPARE_HASHES = 100

/** If more objects than this still have to be hashed, the state's hash is not compared. Hashing this many objects takes about 10 ms. */
const MAX_UNHASHED = 300

/**
 * Maximum number of objects in a chunk of a snapshot. Encoding a chunk blocks the event loop for about 10 ms. Smaller chunks would slow
 * snapshots down, because each chunk needs a sync and a turn of the event loop, and a busy leader has few turns.
 */
const OBJECTS_PER_CHUNK = 300
/** A manager that loads a snapshot lets other work run after so many objects. */
const OBJECTS_PER_PAUSE = 100
/**
 * Maximum size of the objects in a chunk. Raft accepts chunks of up to 1 MiB; half of that leaves room for the
 * encoding.
 */
const CHUNK_BYTES = 512 * 1024

export class StoreMachine {
  readonly #store: Store
  readonly #log: Log
  readonly #clock: Clock | undefined
  readonly #checkpoints = new Map<number, string>()
  #due: Checkpoint | undefined

  /** @param options.clock if it is undefined, a snapshot is loaded without pauses */
  constructor(options: { readonly store: Store; readonly log: Log; readonly clock?: Clock }) {
    this.#store = options.store
    this.#log = options.log
    this.#clock = options.clock
  }

  /** Returns the newest checkpoint that has not been sent yet. The leader's proposer adds it to its next entry. */
  takeCheckpoint(): Checkpoint | undefined {
    const due = this.#due
    this.#due = undefined
    return due
  }

  /** @throws {CodedError} ENTRY_UNKNOWN, STATE_DIVERGED: this manager must stop. All other errors are returned as results. */
  apply(entry: { readonly index: number; readonly data: Uint8Array }): readonly TransactionResult[] {
    const { wallMs, checkpoint, transactions } = decodeEntry(entry.data)
    if (checkpoint) this.#compare(checkpoint)
    const results = this.#store.apply(entry.index, wallMs, transactions)
    this.#note(entry.index)
    return results
  }

  /** Returns the state at the moment of the call. Each chunk is encoded only when it is read. */
  snapshot(): AsyncIterable<Uint8Array> {
    return chunks(this.#store.index, allObjects(this.#store))
  }

  async restore(source: AsyncIterable<Uint8Array>): Promise<void> {
    let index: number | undefined
    const objects: StoreObject[] = []
    let begun: Uint8Array[] = []
    const clock = this.#clock
    for await (const chunk of source) {
      // Lets other work run between chunks. If the next chunk is already there, the loop would otherwise continue without a pause.
      if (clock) await sleep(clock, 0)
      const record = decode(chunk) as readonly unknown[] | Part
      if (index === undefined) {
        const [format, at] = Array.isArray(record) ? (record as readonly unknown[]) : []
        if (!isKnownFormat(format)) throw unknownSnapshot(format)
        index = at as number
      } else if ('part' in record) {
        begun.push(record.part)
        if (!record.isLast) continue
        objects.push(decodeObject(Buffer.concat(begun)))
        begun = []
      } else {
        for (const bytes of record as readonly Uint8Array[]) {
          objects.push(decodeObject(bytes))
          if (clock && objects.length % OBJECTS_PER_PAUSE === 0) await sleep(clock, 0)
        }
      }
    }
    if (index === undefined) throw unknownSnapshot('nothing')
    const steps = this.#store.restoring(index, objects)
    if (clock) await inSlices(steps, clock)
    else atOnce(steps)
    this.#checkpoints.clear()
  }

  #note(index: number): void {
    const entriesLeft = (CHECKPOINT_INTERVAL - (index % CHECKPOINT_INTERVAL)) % CHECKPOINT_INTERVAL
    const overdue = this.#store.unhashed - entriesLeft * SPARE_HASHES
    if (overdue > 0) this.#store.prepareHash(Math.min(overdue, MAX_CHANGES_PER_ENTRY + SPARE_HASHES))
    // After a snapshot was loaded, the hashes of its objects are computed step by step. Until all are computed, there is no hash to
    // compare.
    if (index % CHECKPOINT_INTERVAL !== 0 || this.#store.unhashed > MAX_UNHASHED) return
    const hash = this.#store.stateHash()
    this.#checkpoints.set(index, hash)
    this.#due = { index, hash }
    for (const old of this.#checkpoints.keys()) {
      if (this.#checkpoints.size <= CHECKPOINTS_KEPT) break
      this.#checkpoints.delete(old)
    }
  }

  #compare(checkpoint: Checkpoint): void {
    if (this.#due?.index === checkpoint.index) this.#due = undefined
    const own = this.#checkpoints.get(checkpoint.index)
    if (own === undefined || own === checkpoint.hash) return
    this.#log.fatal(
      { index: checkpoint.index, own, leader: checkpoint.hash },
      "this manager's state differs from the leader's",
    )
    throw new CodedError(
      'STATE_DIVERGED',
      `this manager's state at index ${checkpoint.index} differs from the leader's`,
    )
  }
}

/** Yields a header and then groups of objects, limited by number and size. An object that is too large for one chunk is split. */
async function* chunks(index: number, objects: readonly StoreObject[]): AsyncIterable<Uint8Array> {
  yield encode([formatFor(objects), index])
  let some: Uint8Array[] = []
  let someBytes = 0
  for (const object of objects) {
    const bytes = encodeObject(storedForm(object))
    if (some.length > 0 && (some.length >= OBJECTS_PER_CHUNK || someBytes + bytes.byteLength > CHUNK_BYTES)) {
      yield encode(some)
      some = []
      someBytes = 0
    }
    if (bytes.byteLength > CHUNK_BYTES) yield* parts(bytes)
    else {
      some.push(bytes)
      someBytes += bytes.byteLength
    }
  }
  if (some.length > 0) yield encode(some)
}

interface Part {
  readonly part: Uint8Array
  readonly isLast: boolean
}

function* parts(bytes: Uint8Array): Iterable<Uint8Array> {
  for (let at = 0; at < bytes.byteLength; at += CHUNK_BYTES) {
    const end = at + CHUNK_BYTES
    const part: Part = { part: bytes.subarray(at, end), isLast: end >= bytes.byteLength }
    yield encode(part)
  }
}

function unknownSnapshot(found: unknown): CodedError {
  return new CodedError(
    'SNAPSHOT_UNKNOWN',
    `the snapshot has format ${String(found)}, this version of swarmd knows format ${NEWEST_FORMAT}: upgrade swarmd on this node`,
  )
}
