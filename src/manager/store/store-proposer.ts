// The leader's write path. Many small writes need only one disk sync, because transactions share an entry if they are
// proposed at the same moment, or if they have to wait because too many entries are being committed.

import { MAX_RECORD_BYTES } from '../../api/cluster/audit.ts'
import { Histogram } from '../../lib/collections/histogram.ts'
import { CodedError, errorCode } from '../../lib/errors.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import { type Checkpoint, encodeEntry, encodeTransaction, formatOf } from './entry.ts'
import {
  auditRecordOf,
  MAX_CHANGES_PER_ENTRY,
  type Proposer,
  type Transaction,
  type TransactionResult,
} from './types.ts'

/** Maximum size of an entry's transactions. An entry may have 1 MiB, of which 4 KiB are left for its other fields and one audit record. */
const MAX_TRANSACTIONS_BYTES = 1024 * 1024 - 4096
/** size of the largest audit record, plus the other fields of its object */
const AUDIT_BYTES = MAX_RECORD_BYTES + 700
/** The most Raft entries that are being committed at the same time. It is high enough to keep the disk and the network busy. */
const MAX_IN_FLIGHT = 8
/**
 * An entry that is not full is proposed only while fewer entries than this are being committed. Each entry costs every manager an
 * encryption, a sync and messages, which is several times the work for a small transaction. So under load, few large entries are faster,
 * although a write may have to wait for the previous commit.
 */
const MAX_IN_FLIGHT_UNFILLED = 1
/**
 * The most waiting transactions. Clients get further room, because the reports of thousands of workers can fill the queue. The cluster
 * repeats its own refused writes, but a client would see an error.
 */
const MAX_QUEUED = { own: 10_000, client: 11_000 } as const

/** The fields that end in `Now` are gauges. All others are counted since the start of the process. */
export interface ProposerMetrics {
  /** for each transaction: the time from `propose` until its answer */
  readonly writes: Histogram
  /** for each entry: the time from its encoding until all its transactions are answered */
  readonly batches: Histogram
  /** for each entry: the time from its proposal to Raft until it is applied */
  readonly entries: Histogram
  /** number of transactions by outcome: `applied`, or the error's code */
  readonly outcomes: ReadonlyMap<string, number>
  readonly queuedNow: number
  readonly inFlightNow: number
}

interface Waiting {
  readonly startMs: number
  readonly changes: number
  /** true if the transaction has an audit record, which means that it comes from a client's request or from a step of a release */
  readonly isOfClient: boolean
  readonly format: number
  readonly bytes: Uint8Array
  readonly resolve: (index: number) => void
  readonly reject: (error: unknown) => void
}

export interface StoreProposerOptions {
  /** Raft's `propose`; resolves with the results of applying the entry on this manager */
  readonly propose: (data: Uint8Array) => Promise<readonly TransactionResult[]>
  readonly takeCheckpoint: () => Checkpoint | undefined
  readonly clock: Clock
}

export class StoreProposer implements Proposer {
  readonly #options: StoreProposerOptions
  readonly #clients: ReturningClients
  #queue: Waiting[] = []
  #queuedChanges = 0
  #queuedBytes = 0
  #inFlight = 0
  #scheduled = false
  readonly #writes = new Histogram()
  readonly #batches = new Histogram()
  readonly #entries = new Histogram()
  readonly #outcomes = new Map<string, number>()

  constructor(options: StoreProposerOptions) {
    this.#options = options
    this.#clients = new ReturningClients(options.clock, () => this.#schedule())
  }

  metrics(): ProposerMetrics {
    return {
      writes: this.#writes,
      batches: this.#batches,
      entries: this.#entries,
      outcomes: this.#outcomes,
      queuedNow: this.#queue.length,
      inFlightNow: this.#inFlight,
    }
  }

  propose(transaction: Transaction): Promise<number> {
    // The audit record does not count against the limits, so that adding it never makes a transaction too large.
    const records = auditRecordOf(transaction) ? 1 : 0
    // A leading version check of the calling user, which authorization adds, does not count against the limit of changes either.
    const [first] = transaction
    const changes = transaction.length - records - (first?.kind === 'check' && first.objectKind === 'user' ? 1 : 0)
    if (changes > MAX_CHANGES_PER_ENTRY) {
      return Promise.reject(tooLarge(`${changes} changes, ${MAX_CHANGES_PER_ENTRY} at most`))
    }
    const bytes = encodeTransaction(transaction)
    if (bytes.byteLength > MAX_TRANSACTIONS_BYTES + records * AUDIT_BYTES) {
      return Promise.reject(tooLarge(`${bytes.byteLength} bytes, ${MAX_TRANSACTIONS_BYTES} at most`))
    }
    const isOfClient = records > 0
    if (this.#queue.length >= (isOfClient ? MAX_QUEUED.client : MAX_QUEUED.own)) {
      const message = 'too many writes are waiting for the cluster; try again later'
      return Promise.reject(new CodedError('PROPOSAL_QUEUE_FULL', message, { retryable: true }))
    }
    return new Promise((resolve, reject) => {
      const format = formatOf(transaction)
      const startMs = this.#options.clock.nowMs()
      this.#queue.push({ startMs, changes: transaction.length, isOfClient, format, bytes, resolve, reject })
      if (isOfClient) this.#clients.arrived()
      this.#queuedChanges += transaction.length
      this.#queuedBytes += bytes.byteLength
      this.#schedule()
    })
  }

  /** Proposes the waiting transactions in a microtask, so that all transactions from the current synchronous code share an entry. */
  #schedule(): void {
    if (this.#scheduled || !this.#maySend()) return
    this.#scheduled = true
    queueMicrotask(() => {
      this.#scheduled = false
      while (this.#maySend()) void this.#send(this.#nextBatch())
    })
  }

  #maySend(): boolean {
    const fillsEntry = this.#queuedChanges >= MAX_CHANGES_PER_ENTRY || this.#queuedBytes >= MAX_TRANSACTIONS_BYTES
    if (fillsEntry) return this.#inFlight < MAX_IN_FLIGHT
    return this.#queue.length > 0 && this.#inFlight < MAX_IN_FLIGHT_UNFILLED && !this.#clients.areAwaited
  }

  #nextBatch(): readonly Waiting[] {
    let changes = 0
    let bytes = 0
    let count = 0
    for (const waiting of this.#queue) {
      changes += waiting.changes
      bytes += waiting.bytes.byteLength + 8
      if (count > 0 && (changes > MAX_CHANGES_PER_ENTRY || bytes > MAX_TRANSACTIONS_BYTES)) break
      count++
      this.#queuedChanges -= waiting.changes
      this.#queuedBytes -= waiting.bytes.byteLength
    }
    return this.#queue.splice(0, count)
  }

  async #send(batch: readonly Waiting[]): Promise<void> {
    this.#inFlight++
    const { propose, takeCheckpoint, clock } = this.#options
    const startMs = clock.nowMs()
    try {
      const data = encodeEntry(
        clock.wallMs(),
        takeCheckpoint(),
        batch.map((waiting) => waiting.bytes),
        Math.max(...batch.map(({ format }) => format)),
      )
      const proposedMs = clock.nowMs()
      const results = await propose(data)
      const commitMs = clock.nowMs() - proposedMs
      this.#entries.observe(commitMs)
      this.#clients.expect({ answered: clientWrites(batch), queued: clientWrites(this.#queue), commitMs })
      for (const [at, waiting] of batch.entries()) {
        const result = results[at]
        this.#count(result?.kind === 'refused' ? result.code : 'applied', waiting)
        settle(waiting, result)
      }
    } catch (error) {
      for (const waiting of batch) {
        this.#count(errorCode(error) ?? 'INTERNAL', waiting)
        waiting.reject(error)
      }
    } finally {
      this.#batches.observe(clock.nowMs() - startMs)
      this.#inFlight--
      this.#schedule()
    }
  }

  #count(outcome: string, { startMs }: Waiting): void {
    this.#outcomes.set(outcome, (this.#outcomes.get(outcome) ?? 0) + 1)
    this.#writes.observe(this.#options.clock.nowMs() - startMs)
  }
}

function clientWrites(writes: readonly Waiting[]): number {
  return writes.filter(({ isOfClient }) => isOfClient).length
}

function settle(waiting: Waiting, result: TransactionResult | undefined): void {
  if (result?.kind === 'applied') waiting.resolve(result.index)
  else if (result) {
    const details = { objectKind: result.objectKind, id: result.id }
    const retryable = result.code === 'OUT_OF_SEQUENCE'
    waiting.reject(new CodedError(result.code, result.message, { retryable, details }))
  } else waiting.reject(new CodedError('MALFORMED', 'the entry was applied without a result for this transaction'))
}

function tooLarge(what: string): CodedError {
  return new CodedError('TRANSACTION_TOO_LARGE', `the transaction is too large: ${what}`)
}

/** After a commit that took less than this, the next entry does not wait: timers cannot be shorter, and batching would gain nothing. */
const MIN_WAIT_MS = 1
/** The longest wait, so that one slow commit does not delay the next entry by just as long. */
const MAX_WAIT_MS = 25

interface CommittedEntry {
  /** number of clients' writes in the entry */
  readonly answered: number
  /** number of clients' writes that arrived too late for the entry, and wait for the next one */
  readonly queued: number
  readonly commitMs: number
}

/**
 * Makes the writes of concurrent API clients share Raft entries. Such clients tend to split into two groups: one waits while the other's
 * entry is committed. So the next entry waits briefly for the clients that were just answered, and then serves all of them.
 */
class ReturningClients {
  readonly #clock: Clock
  readonly #onTimeout: () => void
  #missing = 0
  #timer: Timer | undefined

  constructor(clock: Clock, onTimeout: () => void) {
    this.#clock = clock
    this.#onTimeout = onTimeout
  }

  get areAwaited(): boolean {
    return this.#timer !== undefined
  }

  /**
   * Starts to wait for the clients of a committed entry to write again. The wait lasts at most as long as the commit took, which is what a
   * separate entry for those clients would cost. There is no wait if only one client is writing.
   */
  expect({ answered, queued, commitMs }: CommittedEntry): void {
    if (answered === 0 || answered + queued < 2 || commitMs < MIN_WAIT_MS) return
    this.#stop()
    this.#missing = answered
    this.#timer = this.#clock.setTimer(Math.min(commitMs, MAX_WAIT_MS), () => {
      this.#stop()
      this.#onTimeout()
    })
  }

  /**
   * Call this for each write of a client. Any write counts as that of an awaited client, because the proposer cannot tell who has sent it.
   */
  arrived(): void {
    if (this.areAwaited && --this.#missing === 0) this.#stop()
  }

  #stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
