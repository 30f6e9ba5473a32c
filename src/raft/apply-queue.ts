// Applies committed entries and snapshots to the state machine, in order. The work is cut into short slices, between
// which the event loop can do other work.

import { assert } from '../lib/errors.ts'
import type { Clock } from '../lib/time/clock.ts'
import { decodeEnvelope } from './proposal-envelope.ts'
import type { StateMachine } from './raft-node-types.ts'
import type { RaftStorage } from './raft-storage.ts'
import type { Entry, SnapshotMeta } from './types.ts'

type Item =
  | { readonly kind: 'entries'; readonly entries: readonly Entry[] }
  | { readonly kind: 'snapshot'; readonly meta: SnapshotMeta; readonly durable: Promise<void> }

export interface ApplyQueueOptions<Result> {
  readonly stateMachine: StateMachine<Result>
  readonly storage: RaftStorage
  readonly clock: Clock
  readonly sliceMs: number
  /** a random number that identifies this process; `onEntry` gets a request id only for entries that this process has proposed */
  readonly session: number
  readonly onEntry: (entry: Entry, requestId: number | undefined, result: Result | undefined) => void
  readonly onRestored: (meta: SnapshotMeta) => void
  /** called after each slice, when the state machine contains all entries up to `index` */
  readonly onApplied: (index: number) => void
  readonly onError: (error: unknown) => void
}

export class ApplyQueue<Result> {
  readonly #options: ApplyQueueOptions<Result>
  readonly #items: Item[] = []
  /** how many entries of the first item are already applied */
  #position = 0
  /** true while a snapshot is being loaded, or while the remaining entries wait for the next turn of the event loop */
  #paused = false
  #stopped = false

  constructor(options: ApplyQueueOptions<Result>) {
    this.#options = options
  }

  get idle(): boolean {
    return this.#items.length === 0
  }

  /** Queues committed entries. If the queue is not paused, the first slice is applied before this method returns. */
  pushEntries(entries: readonly Entry[]): void {
    this.#items.push({ kind: 'entries', entries })
    this.#advance()
  }

  /** Queues the snapshot `meta`, whose state is loaded from the storage once `durable` has resolved. */
  pushSnapshot(meta: SnapshotMeta, durable: Promise<void>): void {
    this.#items.push({ kind: 'snapshot', meta, durable })
    this.#advance()
  }

  /** Pauses the queue until the next turn of the event loop. */
  awaitNextTurn(): void {
    if (this.#paused) return
    this.#paused = true
    this.#options.clock.setTimer(0, () => {
      this.#paused = false
      this.#advance()
    })
  }

  stop(): void {
    this.#stopped = true
  }

  #advance(): void {
    if (this.#paused || this.#stopped) return
    try {
      this.#applySlice()
    } catch (error) {
      this.#stopped = true
      this.#options.onError(error)
    }
  }

  #applySlice(): void {
    const { clock, sliceMs, onApplied } = this.#options
    const startedMs = clock.nowMs()
    let appliedIndex = 0
    for (let item = this.#items[0]; item; item = this.#items[0]) {
      if (item.kind === 'snapshot') {
        this.#paused = true
        void this.#restore(item.meta, item.durable)
        break
      }
      const entry = item.entries[this.#position]
      if (!entry) {
        this.#items.shift()
        this.#position = 0
        continue
      }
      if (clock.nowMs() - startedMs >= sliceMs) {
        this.awaitNextTurn()
        break
      }
      this.#position++
      this.#apply(entry)
      appliedIndex = entry.index
    }
    if (appliedIndex > 0) onApplied(appliedIndex)
  }

  #apply(entry: Entry): void {
    const { stateMachine, session, onEntry } = this.#options
    // Membership changes and empty entries concern only Raft, not the state machine.
    if (entry.kind === 'config' || entry.data.length === 0) {
      onEntry(entry, undefined, undefined)
      return
    }
    const envelope = decodeEnvelope(entry.index, entry.data)
    const result = stateMachine.apply({ index: entry.index, term: entry.term, data: envelope.data })
    onEntry(entry, envelope.session === session ? envelope.requestId : undefined, result)
  }

  async #restore(meta: SnapshotMeta, durable: Promise<void>): Promise<void> {
    const { storage, stateMachine, onRestored, onApplied, onError } = this.#options
    try {
      await durable
      if (this.#stopped) return
      // If a later snapshot is queued, skip to it: it contains everything that was queued before it, and it has already
      // replaced this snapshot in the storage.
      const later = this.#items.findIndex((item, at) => at > 0 && item.kind === 'snapshot')
      if (later > 0) {
        this.#items.splice(0, later)
        this.#paused = false
        this.#advance()
        return
      }
      const reader = storage.readSnapshot()
      assert(reader && reader.meta.index === meta.index, 'the snapshot to be loaded is the stored one')
      try {
        await stateMachine.restore(reader.chunks())
      } finally {
        reader.release()
      }
      if (this.#stopped) return
      this.#items.shift()
      onRestored(meta)
      onApplied(meta.index)
      this.#paused = false
      this.#advance()
    } catch (error) {
      this.#stopped = true
      onError(error)
    }
  }
}
