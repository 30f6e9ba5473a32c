// Campaigns without waiting for the core's election timeout: when the leader's process has ended, and after this member's
// start. Also notices when a leadership transfer succeeds or fails.

import { CodedError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { Random } from '../lib/random.ts'
import type { Clock, Timer } from '../lib/time/clock.ts'
import type { RaftCore } from './core.ts'
import type { SoftState } from './core-types.ts'
import type { RaftId } from './types.ts'

/**
 * How many times this member tries to replace a lost leader. The first attempts can fail, because other members may
 * notice the loss later and refuse their votes until then.
 */
const ATTEMPTS = 6
/** How many of these attempts a member skips if it should rather not lead (`setReluctant`), so that other members campaign first. */
const RELUCTANT_ATTEMPTS = 3

export interface LeaderWatchOptions {
  readonly core: RaftCore
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly jitterMs: readonly [min: number, max: number]
  /** schedules the core's pending work */
  readonly schedule: () => void
}

interface Waiter {
  readonly resolve: () => void
  readonly reject: (error: CodedError) => void
}

export class LeaderWatch {
  readonly #options: LeaderWatchOptions
  #timer: Timer | undefined
  #transfers: Waiter[] = []
  #isReluctant = false

  constructor(options: LeaderWatchOptions) {
    this.#options = options
  }

  /** Campaigns soon, because no member leads after a power loss. A running leader stays, because the others refuse the pre-vote. */
  started(): void {
    this.#campaignSoon(1, this.#options.core.status().term)
  }

  /**
   * The connection to `peer` has closed.
   * @param refused true if the peer's process has certainly ended
   */
  connectionLost(peer: RaftId, refused: boolean): void {
    const { core, log, schedule } = this.#options
    const { leader, term } = core.status()
    if (!refused || leader !== peer) return
    log.info({ leader, term }, 'the Raft leader has stopped')
    core.leaderLost(peer)
    schedule()
    this.#timer?.cancel()
    this.#campaignSoon(1, term)
  }

  /** Makes this member skip its first attempts to replace a lost leader, so that other members campaign first. */
  setReluctant(isReluctant: boolean): void {
    this.#isReluctant = isReluctant
  }

  /** Resolves when this node is no longer the leader. Rejects if the transfer fails. */
  transferred(): Promise<void> {
    return new Promise((resolve, reject) => this.#transfers.push({ resolve, reject }))
  }

  changed({ role, leader }: SoftState): void {
    if (leader !== '') this.#timer?.cancel()
    if (role === 'leader') return
    for (const { resolve } of this.#transfers) resolve()
    this.#transfers = []
  }

  /** Fails the callers of `transferred` if the core has given up the transfer. Call this with each tick of the core. */
  tick(): void {
    if (this.#transfers.length === 0) return
    const { role, transferee } = this.#options.core.status()
    if (role === 'leader' && transferee === '')
      this.#fail(
        new CodedError('TRANSFER_FAILED', 'the other manager did not take over the leadership in time', {
          retryable: true,
        }),
      )
  }

  stop(error: CodedError): void {
    this.#timer?.cancel()
    this.#fail(error)
  }

  #fail(error: CodedError): void {
    for (const { reject } of this.#transfers) reject(error)
    this.#transfers = []
  }

  /**
   * Schedules an attempt to become leader. The first attempt follows after a short random delay. Later ones wait
   * longer, so that another member can finish its election.
   * @param seenTerm the term at the previous attempt
   */
  #campaignSoon(attempt: number, seenTerm: number): void {
    const { core, clock, random, jitterMs, schedule } = this.#options
    const [minMs, maxMs] = jitterMs
    const delayMs = attempt === 1 ? minMs + random.float() * (maxMs - minMs) : maxMs * (1 + 2 * random.float())
    this.#timer = clock.setTimer(delayMs, () => {
      const { leader, term } = core.status()
      if (leader !== '') return
      // A new term since the previous attempt means that another member is campaigning, so this member skips one
      // attempt. If that election ends in a tie, the next attempt campaigns again.
      if (term === seenTerm && (!this.#isReluctant || attempt > RELUCTANT_ATTEMPTS)) core.campaignNow()
      schedule()
      if (attempt < ATTEMPTS) this.#campaignSoon(attempt + 1, term)
    })
  }
}
