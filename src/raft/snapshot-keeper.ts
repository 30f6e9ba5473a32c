// Decides when to take a snapshot and how much of the log to keep. Also sends snapshots to followers and receives them
// from a leader.

import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { Clock } from '../lib/time/clock.ts'
import type { RaftMetrics } from './raft-metrics.ts'
import type { RaftConfig, StateMachine } from './raft-node-types.ts'
import type { RaftStorage, SavedSnapshot } from './raft-storage.ts'
import type { RaftTransport, SnapshotMessage } from './transport.ts'
import type { Entry, RaftId, SnapshotMeta } from './types.ts'

/**
 * The log may grow to this multiple of the last snapshot's size before the next snapshot is taken. With a fixed limit instead, the total
 * time spent on snapshots would grow quadratically with the state.
 */
const LOG_PER_SNAPSHOT = 3

export interface SnapshotKeeperOptions {
  readonly storage: RaftStorage
  readonly stateMachine: StateMachine<unknown>
  readonly transport: RaftTransport
  /** returns the node's current configuration, which may change while the node runs */
  readonly config: () => RaftConfig
  readonly metrics: RaftMetrics
  readonly clock: Clock
  readonly log: Log
  /** runs a task until the node ends; its error stops the node */
  readonly spawn: (name: string, task: (signal: AbortSignal) => Promise<void>) => void
  readonly snapshotMeta: () => SnapshotMeta | undefined
  /** called when a snapshot is durable and entries before `firstKept` were deleted */
  readonly onCompacted: (meta: SnapshotMeta, firstKept: number) => void
  readonly onSent: (to: RaftId, ok: boolean) => void
}

export class SnapshotKeeper {
  readonly #options: SnapshotKeeperOptions
  /** sizes of the last applied entries, oldest first, to decide how many stay for slow followers */
  #recentBytes: number[] = []
  #lastIndex: number
  #bytesSince = 0
  /** size of the last snapshot that this process has taken */
  #snapshotBytes = 0
  #taking = false
  #saved: SavedSnapshot | undefined
  #receiving: AbortController | undefined
  /** indexes of the snapshots that are being sent to followers */
  readonly #sending = new Set<{ readonly index: number }>()

  constructor(options: SnapshotKeeperOptions) {
    this.#options = options
    this.#lastIndex = options.storage.snapshotMeta?.index ?? 0
  }

  count(entry: Entry): void {
    this.#bytesSince += entry.data.length
    this.#recentBytes.push(entry.data.length)
    // Old sizes are removed only now and then, because that copies the list.
    const { keepEntries } = this.#options.config()
    if (this.#recentBytes.length >= 2 * keepEntries + 100)
      this.#recentBytes = this.#recentBytes.slice(this.#recentBytes.length - keepEntries)
  }

  /**
   * Takes a snapshot if enough entries were applied since the last one. Call this after each slice of applied entries,
   * while the state machine is exactly at `index`.
   */
  takeIfDue(index: number): void {
    const { snapshotInterval, snapshotLogBytes, largeLogBytes } = this.#options.config()
    const wantedBytes = Math.min(largeLogBytes, LOG_PER_SNAPSHOT * this.#snapshotBytes)
    const logBytes = Math.max(snapshotLogBytes, wantedBytes, this.#snapshotBytes)
    const due = index - this.#lastIndex >= snapshotInterval || this.#bytesSince >= logBytes
    if (!due || this.#taking) return
    const meta = this.#options.snapshotMeta()
    if (!meta || meta.index !== index) return
    this.#taking = true
    this.#lastIndex = meta.index
    this.#bytesSince = 0
    const firstKept = this.#firstKept(meta.index)
    const chunks = this.#options.stateMachine.snapshot()
    this.#options.spawn('snapshot', (signal) => this.#take(meta, chunks, firstKept, signal))
  }

  /** Call this when the state machine has loaded a received snapshot. The count towards the next snapshot then starts again. */
  restored(index: number): void {
    this.#lastIndex = Math.max(this.#lastIndex, index)
    this.#bytesSince = 0
    this.#recentBytes = []
  }

  /** Sends the current snapshot to a follower that needs compacted entries. */
  send(message: SnapshotMessage): void {
    const { storage, transport, metrics, log, onSent, spawn } = this.#options
    const reader = storage.readSnapshot()
    if (!reader) {
      onSent(message.to, false)
      return
    }
    spawn('send snapshot', async (signal) => {
      const { index } = reader.meta
      log.info({ to: message.to, index, sizeBytes: reader.sizeBytes }, 'sending a Raft snapshot')
      let ok = false
      this.#sending.add(reader.meta)
      try {
        // The stored snapshot may be newer than the one that `message` names, so its own metadata is sent.
        await transport.sendSnapshot({ ...message, meta: reader.meta }, reader.chunks(), signal)
        ok = true
        metrics.snapshotsSent++
      } catch (error) {
        if (!(error instanceof CodedError)) throw error
        log.warn({ to: message.to, index, reason: errorMessage(error) }, 'could not send a Raft snapshot')
      } finally {
        this.#sending.delete(reader.meta)
        reader.release()
        if (!signal.aborted) onSent(message.to, ok)
      }
    })
  }

  /**
   * Stores a snapshot that a leader sends, then calls `step`, which passes `message` to the core. If the core installs
   * the snapshot, `claim` is called during `step`; otherwise the snapshot is deleted. The next call of `receive` aborts
   * this one if it is still receiving.
   */
  async receive(
    message: SnapshotMessage,
    chunks: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
    step: () => void,
  ): Promise<void> {
    const { storage, metrics, log } = this.#options
    this.#receiving?.abort(
      new CodedError('RAFT_SNAPSHOT_FAILED', 'a newer snapshot is being received', { retryable: true }),
    )
    const receiving = new AbortController()
    this.#receiving = receiving
    log.info({ from: message.from, index: message.meta.index }, 'receiving a Raft snapshot')
    const saved = await storage.saveSnapshot(message.meta, chunks, AbortSignal.any([signal, receiving.signal]))
    this.#saved = saved
    step()
    if (this.#saved === undefined) {
      metrics.snapshotsReceived++
      return
    }
    this.#saved = undefined
    await storage.discardSnapshot(saved)
  }

  /** Returns the received snapshot that the core has decided to install, so that `receive` does not delete it. */
  claim(meta: SnapshotMeta): SavedSnapshot {
    const saved = this.#saved
    if (saved?.meta.index !== meta.index || saved.meta.term !== meta.term)
      throw new CodedError('RAFT_SNAPSHOT_MISSING', `the snapshot at index ${meta.index} was not received`)
    this.#saved = undefined
    return saved
  }

  async #take(
    meta: SnapshotMeta,
    chunks: AsyncIterable<Uint8Array>,
    firstKept: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { storage, metrics, clock, log, onCompacted } = this.#options
    const startMs = clock.nowMs()
    try {
      const saved = await storage.saveSnapshot(meta, chunks, signal)
      if (signal.aborted) return
      if (await storage.adoptSnapshot(saved, firstKept)) {
        this.#snapshotBytes = saved.sizeBytes
        metrics.snapshotsTaken++
        metrics.snapshot.observe(clock.nowMs() - startMs)
        log.info({ index: meta.index, sizeBytes: saved.sizeBytes, chunks: saved.chunkCount }, 'took a Raft snapshot')
        if (!signal.aborted) onCompacted(meta, firstKept)
      }
    } catch (error) {
      if (errorCode(error) !== 'RAFT_DISK_FULL') throw error
      // The node also works without this snapshot. When the next one is due, there may be enough space.
      log.warn({ index: meta.index, reason: errorMessage(error) }, 'could not take a Raft snapshot')
    } finally {
      this.#taking = false
    }
  }

  #firstKept(index: number): number {
    const { keepEntries, keepBytes, snapshotInterval } = this.#options.config()
    let bytes = 0
    let kept = 0
    while (kept < keepEntries && kept < this.#recentBytes.length) {
      bytes += this.#recentBytes[this.#recentBytes.length - 1 - kept]!
      if (bytes > keepBytes) break
      kept++
    }
    // Also keeps the entries after a snapshot that is being sent, because the follower needs them next. Without them,
    // it would need another snapshot, and never catch up. Much older snapshots are ignored, so that a slow transfer
    // cannot keep the log from shrinking.
    const sending = [...this.#sending].map((meta) => meta.index).filter((sent) => index - sent <= 2 * snapshotInterval)
    return Math.min(index - kept, ...sending) + 1
  }
}
