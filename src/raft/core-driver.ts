// Processes the batches of work (`Ready`) that the Raft core outputs, in the order that core-types.ts requires: sends messages, writes to
// disk, and queues committed entries to be applied.

import type { Clock, Timer } from '../lib/time/clock.ts'
import type { ApplyQueue } from './apply-queue.ts'
import type { RaftCore } from './core.ts'
import type { Ready } from './core-types.ts'
import type { RaftMetrics } from './raft-metrics.ts'
import type { RaftStorage } from './raft-storage.ts'
import type { SnapshotKeeper } from './snapshot-keeper.ts'
import type { RaftTransport } from './transport.ts'
import type { ConfState, Member, Message, RaftId } from './types.ts'

export interface CoreDriverOptions {
  readonly core: RaftCore
  readonly storage: RaftStorage
  readonly transport: RaftTransport
  readonly clock: Clock
  readonly metrics: RaftMetrics
  readonly snapshots: SnapshotKeeper
  readonly apply: Pick<ApplyQueue<unknown>, 'pushEntries' | 'pushSnapshot' | 'awaitNextTurn'>
  readonly onConf: (conf: ConfState) => void
  /**
   * how long the leader waits before it tells followers of a commit in a separate message; the next append often tells
   * them earlier
   */
  readonly commitNotifyDelayMs: number
  /** Called for each batch of the core's output, as soon as writing the batch to disk has begun. */
  readonly onReady: (ready: Ready) => void
  /** called with an error that stops the node */
  readonly onError: (error: unknown) => void
}

export class CoreDriver {
  readonly #options: CoreDriverOptions
  #members: readonly Member[] = []
  #pump: Timer | undefined
  #news: Timer | undefined
  #stopped = false

  constructor(options: CoreDriverOptions) {
    this.#options = options
  }

  /** Schedules `work` for the next turn of the event loop, so that all inputs of this turn form one large batch. */
  schedule(): void {
    if (!this.#stopped) this.#pump ??= this.#options.clock.setTimer(0, () => this.work())
  }

  step(messages: readonly Message[]): void {
    this.input((core) => {
      for (const message of messages) core.step(message)
    })
  }

  /** Passes an input to the core and schedules the work. */
  input(give: (core: RaftCore) => void): void {
    if (this.#stopped) return
    try {
      give(this.#options.core)
    } catch (error) {
      this.#fail(error)
    }
    this.schedule()
  }

  /** Processes all pending batches. */
  work(): void {
    this.#pump?.cancel()
    this.#pump = undefined
    try {
      while (!this.#stopped) {
        const ready = this.#options.core.ready()
        if (!ready) break
        this.#perform(ready)
      }
      this.#notifyCommitLater()
    } catch (error) {
      this.#fail(error)
    }
  }

  stop(): void {
    this.#stopped = true
    this.#pump?.cancel()
    this.#news?.cancel()
  }

  /**
   * Tells followers of a commit after a short delay. If a client writes one entry after the other, the next append
   * tells them earlier, and no separate message is needed.
   */
  #notifyCommitLater(): void {
    const { core, clock, commitNotifyDelayMs } = this.#options
    const owed = this.#news || this.#stopped ? 0 : core.unsentCommit
    if (owed === 0) return
    this.#news = clock.setTimer(commitNotifyDelayMs, () => {
      this.#news = undefined
      this.input(() => core.notifyCommit(owed))
    })
  }

  #perform(ready: Ready): void {
    const { storage, snapshots, apply, onReady } = this.#options
    const { conf, snapshot, hardState, entries } = ready
    if (conf) this.#enterConf(conf, ready.messages)
    else this.#send(ready.messages)
    let durable = Promise.resolve()
    if (ready.mustPersist) {
      const saved = snapshot && snapshots.claim(snapshot)
      durable = storage.write({ snapshot: saved, hardState, entries })
      durable.then(
        () => this.#onDurable(ready),
        (error: unknown) => this.#fail(error),
      )
    }
    onReady(ready)
    if (snapshot) apply.pushSnapshot(snapshot, durable)
    if (ready.committed.length === 0) return
    // If there are new entries, apply the committed ones only in the next turn of the event loop. Applying them now would delay the disk
    // write and the sends, which start after this code returns and which the next commit waits for.
    if (entries.length > 0) apply.awaitNextTurn()
    apply.pushEntries(ready.committed)
  }

  /**
   * Sends the messages while the transport knows the addresses of the old and the new members. So new members get their
   * first messages, and removed members their last.
   */
  #enterConf(conf: ConfState, messages: readonly Message[]): void {
    const { transport, onConf } = this.#options
    const stay = new Set(conf.members.map(({ id }) => id))
    transport.setMembers([...conf.members, ...this.#members.filter(({ id }) => !stay.has(id))])
    this.#send(messages)
    transport.setMembers(conf.members)
    this.#members = conf.members
    onConf(conf)
  }

  #onDurable(ready: Ready): void {
    if (this.#stopped) return
    this.#send(ready.messagesAfterPersist)
    this.input((core) => core.persisted(ready.seq))
  }

  #send(messages: readonly Message[]): void {
    if (messages.length === 0) return
    const { metrics, snapshots, transport } = this.#options
    metrics.messagesSent += messages.length
    const byPeer = new Map<RaftId, Message[]>()
    for (const message of messages) {
      if (message.kind === 'install-snapshot') {
        snapshots.send(message)
        continue
      }
      const list = byPeer.get(message.to)
      if (list) list.push(message)
      else byPeer.set(message.to, [message])
    }
    for (const [to, list] of byPeer) transport.send(to, list)
  }

  #fail(error: unknown): void {
    if (this.#stopped) return
    this.stop()
    this.#options.onError(error)
  }
}
