// Stores a Raft member's durable state in any RecordStore: term and vote, log, and snapshots in chunks. All writes that
// arrive during a sync share the next sync (group commit). At the start, recovery checks that the data is complete and
// unchanged.

import { assert, CodedError, errorMessage } from '../lib/errors.ts'
import type { Clock } from '../lib/time/clock.ts'
import { KeptSnapshots, type SnapshotRecord } from './kept-snapshots.ts'
import { corrupt, type RecordCodec } from './record-codec.ts'
import type { RecordOperation, RecordStore } from './record-store.ts'
import { type RecoveredState, recoverState } from './storage-recovery.ts'
import {
  chunkKey,
  decodeLost,
  encodeEntry,
  encodeKept,
  encodeLost,
  encodeSnapshot,
  encodeState,
  encodeStoreFormat,
  entryKey,
  FORMAT_KEY,
  keptKey,
  LOST_KEY,
  SNAPSHOT_KEY,
  STATE_KEY,
} from './stored-records.ts'
import type { Entry, HardState, RaftId, SnapshotMeta, StoredState } from './types.ts'

/** Maximum size of a snapshot's chunk. */
const MAX_CHUNK_BYTES = 1024 * 1024
const DELETE_SLICE = 1_000

/** The content of one durable write. If a field is absent, its data on disk stays unchanged. */
export interface StorageBatch {
  /** a received snapshot, which replaces the whole log */
  readonly snapshot?: SavedSnapshot | undefined
  readonly hardState?: HardState | undefined
  /** entries to write; they replace all stored entries from `entries[0].index` on */
  readonly entries?: readonly Entry[] | undefined
}

/** A snapshot whose chunks are durable. It becomes valid only through `adoptSnapshot` or a StorageBatch. */
export type SavedSnapshot = SnapshotRecord

/** A snapshot that stays readable until `release`, even if a newer one replaces it. */
export interface SnapshotReader {
  readonly meta: SnapshotMeta
  readonly chunkCount: number
  readonly sizeBytes: number
  chunks(): AsyncIterable<Uint8Array>
  /** Ends the reading. May be called more than once. */
  release(): void
}

export interface StoredSnapshot {
  readonly index: number
  readonly term: number
  readonly sizeBytes: number
  /** wall time at which a newer snapshot replaced this one; undefined for the current snapshot */
  readonly replacedMs: number | undefined
}

export interface RaftStorageOptions {
  readonly records: RecordStore
  readonly codec: RecordCodec
  readonly clock: Clock
}

interface Waiting {
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

/**
 * One member's durable state. Writes take effect in the order of the calls; each promise resolves when its write and
 * all earlier ones are durable. After a failed write, all later ones fail with the same error, and the owner must stop.
 */
export class RaftStorage {
  /** called after each sync, with its duration and its number of records */
  onSync: (durationMs: number, records: number) => void = () => {}
  readonly #records: RecordStore
  readonly #codec: RecordCodec
  readonly #clock: Clock
  #hardState: HardState = { term: 0, vote: '', commit: 0 }
  #stateDirty = false
  #formatted = false
  #snapshot: SnapshotRecord | undefined
  /** lowest index of an entry that may still be on disk */
  #firstStored = 1
  /**
   * The terms of the stored entries after `#baseIndex`. They are needed because the record of an entry also contains
   * the term of the entry before it.
   */
  #terms: number[] = []
  #baseIndex = 0
  #baseTerm = 0
  #generation = 0
  /**
   * Number of open readers for each snapshot, by its generation number. Snapshots in `#obsolete` are deleted when their
   * last reader is released.
   */
  readonly #readers = new Map<number, number>()
  readonly #obsolete = new Map<number, SnapshotRecord>()
  readonly #kept = new KeptSnapshots()
  #queue: RecordOperation[] = []
  #waiting: Waiting[] = []
  #flushing: Promise<void> | undefined
  #failure: CodedError | undefined

  constructor(options: RaftStorageOptions) {
    this.#records = options.records
    this.#codec = options.codec
    this.#clock = options.clock
  }

  /** true if nothing was ever written */
  get isEmpty(): boolean {
    return !this.#formatted
  }

  get snapshotMeta(): SnapshotMeta | undefined {
    return this.#snapshot?.meta
  }

  /**
   * Opens the store and returns the member's durable state, which is empty for a new member.
   * @throws {CodedError} RAFT_STORAGE_LOCKED; RAFT_STORAGE_FAILED; RAFT_STATE_LOST or RAFT_RECORD_CORRUPT if durable data
   *   is damaged or missing; RAFT_KEY_UNKNOWN; RAFT_FORMAT_UNKNOWN
   */
  async open(): Promise<StoredState> {
    await this.#records.open()
    const recovered: RecoveredState = await recoverState(this.#records, this.#codec)
    const { state } = recovered
    this.#formatted = recovered.formatted
    this.#hardState = state.hardState
    this.#snapshot = recovered.snapshot
    this.#kept.restore(recovered.kept)
    this.#firstStored = recovered.firstStored
    this.#baseIndex = (state.entries[0]?.index ?? state.snapshot.index + 1) - 1
    this.#baseTerm = recovered.baseTerm
    this.#terms = state.entries.map((entry) => entry.term)
    this.#generation = recovered.lastGeneration
    for (const keys of recovered.garbage) await this.#records.write(deletions(keys), { sync: false })
    return state
  }

  /**
   * Writes the first state of a new cluster's first member.
   * @throws {CodedError} RAFT_STORAGE_NOT_EMPTY
   */
  async bootstrap(state: StoredState, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    if (!this.isEmpty)
      throw new CodedError('RAFT_STORAGE_NOT_EMPTY', 'this node is already a member of a cluster: it has a Raft log')
    await this.replace(state, chunks)
  }

  /** Records durably that the member `id` must not start from this state again. */
  markLost(id: RaftId, reason: string): Promise<void> {
    this.#queue.push({ kind: 'put', key: LOST_KEY, value: this.#codec.seal(LOST_KEY, encodeLost({ id, reason })) })
    return this.#flushed()
  }

  /** The reason that `markLost` has recorded for the member `id`; undefined if no loss is recorded. */
  lossOf(id: RaftId): string | undefined {
    const record = this.#records.get(LOST_KEY)
    const lost = record && decodeLost(this.#codec.open(LOST_KEY, record))
    return lost?.id === id ? lost.reason : undefined
  }

  /** Replaces the whole stored state atomically. */
  async replace(state: StoredState, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const snapshot = await this.saveSnapshot(state.snapshot, chunks)
    await this.write({ snapshot, hardState: state.hardState, entries: state.entries })
  }

  write(batch: StorageBatch): Promise<void> {
    if (batch.snapshot) this.#replaceLog(batch.snapshot)
    if (batch.hardState) {
      this.#hardState = batch.hardState
      this.#stateDirty = true
    }
    if (batch.entries && batch.entries.length > 0) this.#putEntries(batch.entries)
    return this.#flushed()
  }

  /**
   * Writes the chunks of a snapshot durably, without replacing the current snapshot. Afterwards pass the result to
   * `adoptSnapshot` (for this member's own state), `StorageBatch.snapshot` (for a received snapshot) or
   * `discardSnapshot`. After a crash, recovery deletes chunks that do not belong to a valid snapshot.
   * @throws {CodedError} RAFT_SNAPSHOT_CHUNK_TOO_LARGE; RAFT_DISK_FULL (retryable); errors of `chunks`
   */
  async saveSnapshot(
    meta: SnapshotMeta,
    chunks: AsyncIterable<Uint8Array>,
    signal?: AbortSignal,
  ): Promise<SavedSnapshot> {
    const generation = ++this.#generation
    let chunkCount = 0
    let sizeBytes = 0
    const saved = (): SavedSnapshot => ({ meta, generation, chunkCount, sizeBytes })
    try {
      for await (const chunk of chunks) {
        signal?.throwIfAborted()
        if (chunk.length > MAX_CHUNK_BYTES)
          throw new CodedError(
            'RAFT_SNAPSHOT_CHUNK_TOO_LARGE',
            `a snapshot chunk of ${chunk.length} bytes is too large: the limit is ${MAX_CHUNK_BYTES}`,
          )
        const key = chunkKey(generation, chunkCount)
        chunkCount++
        sizeBytes += chunk.length
        // Each chunk is synced. Otherwise LevelDB could lose the chunk in a crash and still keep a later write.
        // `mayFail`: on a full disk, the write fails at once. If it waited for free space, log entries would wait too.
        const put = { kind: 'put', key, value: this.#codec.seal(key, chunk) } as const
        await this.#records.write([put], { sync: true, mayFail: true })
      }
    } catch (error) {
      await this.discardSnapshot(saved())
      throw error
    }
    return saved()
  }

  /**
   * Makes a saved snapshot of this member's own state the current one, then deletes log entries before `firstKept`. If
   * a newer snapshot was received in the meantime, discards the saved one and returns false.
   */
  async adoptSnapshot(saved: SavedSnapshot, firstKept: number): Promise<boolean> {
    if (this.#snapshot && this.#snapshot.meta.index >= saved.meta.index) {
      await this.discardSnapshot(saved)
      return false
    }
    assert(firstKept <= saved.meta.index + 1, 'entries after a snapshot are kept')
    this.#putSnapshot(saved)
    await this.#flushed()
    await this.#deleteEntries(firstKept)
    return true
  }

  async discardSnapshot(saved: SavedSnapshot): Promise<void> {
    await this.#deleteInSlices(saved.chunkCount, (chunk) => chunkKey(saved.generation, chunk))
  }

  /** Sets how many replaced snapshots stay on disk, and deletes older ones. */
  keepSnapshots(count: number): void {
    this.#kept.setLimit(count)
    this.#dropSurplus()
  }

  /** The current snapshot and the kept earlier ones, newest first. */
  snapshots(): readonly StoredSnapshot[] {
    const shown = ({ meta, sizeBytes }: SnapshotRecord, replacedMs?: number): StoredSnapshot => ({
      index: meta.index,
      term: meta.term,
      sizeBytes,
      replacedMs,
    })
    const kept = this.#kept.list.map((one) => shown(one, one.replacedMs)).toReversed()
    return this.#snapshot ? [shown(this.#snapshot), ...kept] : kept
  }

  /** Opens the snapshot at `index`, by default the current one. Returns undefined if it does not exist. */
  readSnapshot(index?: number): SnapshotReader | undefined {
    const isMeant = ({ meta }: SnapshotRecord) => index === undefined || meta.index === index
    const snapshot = [...(this.#snapshot ? [this.#snapshot] : []), ...this.#kept.list.toReversed()].find(isMeant)
    if (!snapshot) return undefined
    const { meta, chunkCount, sizeBytes, generation } = snapshot
    this.#readers.set(generation, (this.#readers.get(generation) ?? 0) + 1)
    let released = false
    return {
      meta,
      chunkCount,
      sizeBytes,
      chunks: () => this.#readChunks(snapshot),
      release: () => {
        if (released) return
        released = true
        const left = this.#readers.get(generation)! - 1
        if (left > 0) this.#readers.set(generation, left)
        else this.#readers.delete(generation)
        this.#dropObsolete(generation)
      },
    }
  }

  /** Waits for open writes and closes the store. Errors of these writes are thrown only to their callers. */
  async close(): Promise<void> {
    this.#records.giveUp?.()
    await this.#flushing
    await this.#records.close()
  }

  #putEntries(entries: readonly Entry[]): void {
    const first = entries[0]!.index
    const lastIndex = this.#baseIndex + this.#terms.length
    assert(first > this.#baseIndex && first <= lastIndex + 1, 'entries follow the log without a gap')
    const newLast = first + entries.length - 1
    for (let index = newLast + 1; index <= lastIndex; index++)
      this.#queue.push({ kind: 'delete', key: entryKey(index) })
    this.#terms.length = first - this.#baseIndex - 1
    let previousTerm = this.#terms.at(-1) ?? this.#baseTerm
    for (const entry of entries) {
      assert(entry.index === this.#baseIndex + this.#terms.length + 1, 'entries are consecutive')
      const key = entryKey(entry.index)
      this.#queue.push({ kind: 'put', key, value: this.#codec.seal(key, encodeEntry(entry, previousTerm)) })
      this.#terms.push(entry.term)
      previousTerm = entry.term
    }
    this.#stateDirty = true
  }

  #replaceLog(saved: SavedSnapshot): void {
    const lastIndex = this.#baseIndex + this.#terms.length
    for (let index = this.#firstStored; index <= lastIndex; index++)
      this.#queue.push({ kind: 'delete', key: entryKey(index) })
    this.#putSnapshot(saved)
    this.#firstStored = saved.meta.index + 1
    this.#baseIndex = saved.meta.index
    this.#baseTerm = saved.meta.term
    this.#terms = []
    this.#stateDirty = true
  }

  #putSnapshot(saved: SavedSnapshot): void {
    const old = this.#snapshot
    this.#snapshot = saved
    const value = this.#codec.seal(SNAPSHOT_KEY, encodeSnapshot(saved))
    this.#queue.push({ kind: 'put', key: SNAPSHOT_KEY, value })
    if (!old) return
    const kept = this.#kept.add(old, this.#clock.wallMs())
    const key = keptKey(old.generation)
    if (kept) this.#queue.push({ kind: 'put', key, value: this.#codec.seal(key, encodeKept(kept)) })
    else this.#obsolete.set(old.generation, old)
    // The old snapshot is deleted only after the new one is durable. An error is ignored here, because the caller of
    // the write gets it.
    void this.#flushed().then(
      () => {
        this.#dropObsolete(old.generation)
        this.#dropSurplus()
      },
      () => {},
    )
  }

  #flushed(): Promise<void> {
    if (this.#failure) return Promise.reject(this.#failure)
    const promise = new Promise<void>((resolve, reject) => this.#waiting.push({ resolve, reject }))
    this.#flushing ??= this.#flush()
    return promise
  }

  async #flush(): Promise<void> {
    // Wait a microtask, so that a running `write` can add its hard state and entries to the same batch as its snapshot.
    await Promise.resolve()
    while (this.#waiting.length > 0) {
      const waiting = this.#waiting
      const operations = this.#queue
      this.#waiting = []
      this.#queue = []
      try {
        if (operations.length > 0 || this.#stateDirty) await this.#sync(operations)
      } catch (error) {
        this.#failure =
          error instanceof CodedError
            ? error
            : new CodedError('RAFT_STORAGE_FAILED', `could not write the Raft log: ${errorMessage(error)}`, {
                cause: error,
              })
        for (const { reject } of [...waiting, ...this.#waiting]) reject(this.#failure)
        this.#waiting = []
        break
      }
      for (const { resolve } of waiting) resolve()
    }
    this.#flushing = undefined
  }

  async #sync(operations: RecordOperation[]): Promise<void> {
    const lastIndex = this.#baseIndex + this.#terms.length
    const state = encodeState({ hardState: this.#hardState, lastIndex })
    operations.push({ kind: 'put', key: STATE_KEY, value: this.#codec.seal(STATE_KEY, state) })
    this.#stateDirty = false
    if (!this.#formatted) {
      this.#formatted = true
      operations.push({ kind: 'put', key: FORMAT_KEY, value: this.#codec.seal(FORMAT_KEY, encodeStoreFormat()) })
    }
    const startedMs = this.#clock.nowMs()
    await this.#records.write(operations, { sync: true })
    this.onSync(this.#clock.nowMs() - startedMs, operations.length)
  }

  async #deleteEntries(firstKept: number): Promise<void> {
    const first = this.#firstStored
    if (firstKept <= first) return
    this.#firstStored = firstKept
    if (firstKept - 1 > this.#baseIndex) {
      const dropped = firstKept - 1 - this.#baseIndex
      this.#baseTerm = this.#terms[dropped - 1]!
      this.#terms = this.#terms.slice(dropped)
      this.#baseIndex = firstKept - 1
    }
    await this.#deleteInSlices(firstKept - first, (offset) => entryKey(first + offset))
  }

  #dropObsolete(generation: number): void {
    const snapshot = this.#obsolete.get(generation)
    if (!snapshot || this.#readers.has(generation)) return
    this.#obsolete.delete(generation)
    // Errors are ignored, because recovery repeats a failed deletion at the next start.
    this.#records.write(deletions([keptKey(generation)]), { sync: false }).catch(() => {})
    this.discardSnapshot(snapshot).catch(() => {})
  }

  #dropSurplus(): void {
    for (const snapshot of this.#kept.takeSurplus()) {
      this.#obsolete.set(snapshot.generation, snapshot)
      this.#dropObsolete(snapshot.generation)
    }
  }

  /** Deletes `count` records in several batches. The deletions are not synced: if a crash undoes them, recovery repeats them. */
  async #deleteInSlices(count: number, keyAt: (offset: number) => string): Promise<void> {
    for (let start = 0; start < count; start += DELETE_SLICE) {
      const length = Math.min(DELETE_SLICE, count - start)
      const keys = Array.from({ length }, (_, offset) => keyAt(start + offset))
      await this.#records.write(deletions(keys), { sync: false })
    }
  }

  async *#readChunks(snapshot: SnapshotRecord): AsyncIterable<Uint8Array> {
    for (let chunk = 0; chunk < snapshot.chunkCount; chunk++) {
      const key = chunkKey(snapshot.generation, chunk)
      const value = this.#records.get(key)
      if (!value) throw corrupt(key, 'it is missing')
      yield this.#codec.open(key, value)
    }
  }
}

function deletions(keys: readonly string[]): RecordOperation[] {
  return keys.map((key) => ({ kind: 'delete', key }))
}
