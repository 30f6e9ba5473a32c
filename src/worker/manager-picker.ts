// Chooses which manager the worker dials next, and when. The first attempt after a lost session is quick, because a killed leader is
// replaced within half a second. After that, the delays grow and are randomized, so that a thousand workers do not connect at once.
// Most rounds ask each manager for a connection only if it leads, which costs a follower no handshake. Every fourth round also accepts a
// follower, which names the leader: the worker may not know that manager yet. The first rounds leave out the managers that would call.

import { type ManagerAddress, returnMs } from '../api/dispatcher.ts'
import type { LeaderOnly } from '../lib/connection.ts'
import type { Random } from '../lib/random.ts'

export interface Attempt {
  readonly manager: ManagerAddress
  readonly delayMs: number
  /**
   * Managers have named this one as their leader before and after a failed attempt. So it is probably alive but busy, for
   * example with all other workers after an election.
   */
  readonly isBusy: boolean
  readonly leaderOnly?: LeaderOnly
}

const PAUSE_MS = { first: 50, max: 3_000 } as const
/** Each attempt costs a manager about a millisecond, so in a large cluster the pauses grow with it. */
const PAUSE_MS_PER_NODE = { first: 1, max: 3 } as const
const GROWTH = 1.4
/** No wait may use up the time after which the node counts as down. */
const SHARE_OF_RETURN = { pause: 0.4, patience: 0.8 } as const
/**
 * The worker follows this many redirects in a row without a delay. It delays further ones, because they mean that the
 * managers disagree about the leader.
 */
const QUICK_REDIRECTS = 2
const ROUNDS_PER_QUESTION = 4
/** Later rounds rely on no call, because a standby connection may have broken unnoticed. */
const TRUSTING_ROUNDS = 2
/** The worker waits this long in the leader's queue for each node that may stand before it. */
const PATIENCE_MS_PER_NODE = 10

export class ManagerPicker {
  readonly #random: Random
  #managers: readonly ManagerAddress[]
  /** managers that were not tried yet in this round */
  #round: ManagerAddress[] = []
  #hint: ManagerAddress | undefined
  #attempts = 0
  #rounds = 0
  #patienceMs = 0
  #pausesMs: { readonly first: number; readonly max: number } = PAUSE_MS
  #redirects = 0
  #avoid = ''
  /** address in the previous redirect since the last session */
  #named = ''

  constructor(options: { readonly random: Random; readonly managers: readonly ManagerAddress[] }) {
    this.#random = options.random
    this.#managers = options.managers
  }

  get managers(): readonly ManagerAddress[] {
    return this.#managers
  }

  /** How long a leader with many workers may take for an answer. */
  get patienceMs(): number {
    return this.#patienceMs
  }

  /** An empty list is ignored: a worker that knows no manager could never connect again. */
  update(managers: readonly ManagerAddress[]): void {
    if (managers.length === 0) return
    this.#managers = managers
    this.#round = this.#round.filter(({ address }) => managers.some((manager) => manager.address === address))
  }

  /** Call this when a manager has named the leader. @param leader undefined: there is none now */
  redirected(leader: ManagerAddress | undefined): void {
    this.#hint = leader?.address === '' ? undefined : leader
  }

  /**
   * Call this when a session was accepted: the first attempt after its loss is quick again.
   * @param nodes size of the cluster
   * @param periodMs its heartbeat period
   */
  connected(nodes = 0, periodMs = 0): void {
    const leftMs = returnMs(periodMs)
    this.#patienceMs = Math.min(leftMs * SHARE_OF_RETURN.patience, nodes * PATIENCE_MS_PER_NODE)
    this.#pausesMs = {
      first: Math.max(PAUSE_MS.first, nodes * PAUSE_MS_PER_NODE.first),
      max: Math.min(leftMs * SHARE_OF_RETURN.pause, Math.max(PAUSE_MS.max, nodes * PAUSE_MS_PER_NODE.max)),
    }
    this.#attempts = 0
    this.#rounds = 0
    this.#redirects = 0
    this.#named = ''
    this.#hint = undefined
    this.#round = []
  }

  /** Call this when the session with this manager has ended: the other managers are tried first. */
  lost(address: string): void {
    this.#avoid = address
    this.#round = []
  }

  /**
   * The manager to dial next, and the delay before that; undefined if no manager is known.
   * @param callers the managers that call the worker if they win an election
   */
  next(callers: readonly ManagerAddress[] = []): Attempt | undefined {
    const hint = this.#hint
    this.#hint = undefined
    const isBusy = hint?.address === this.#named
    if (hint) this.#named = hint.address
    if (hint && this.#redirects++ < QUICK_REDIRECTS) return { manager: hint, delayMs: 0, isBusy }
    const beginsRound = this.#round.length === 0
    const manager = hint ?? this.#take(callers)
    if (!manager) return undefined
    if (hint || this.#rounds % ROUNDS_PER_QUESTION === 0) return { manager, delayMs: this.#pauseMs(), isBusy }
    return { manager, delayMs: beginsRound ? this.#pauseMs() : 0, isBusy, leaderOnly: { patienceMs: this.#patienceMs } }
  }

  #pauseMs(): number {
    const pauseMs = Math.min(this.#pausesMs.max, this.#pausesMs.first * GROWTH ** this.#attempts)
    this.#attempts = Math.min(this.#attempts + 1, 64)
    return pauseMs * (0.5 + this.#random.float() / 2)
  }

  #take(callers: readonly ManagerAddress[]): ManagerAddress | undefined {
    if (this.#round.length === 0) {
      const all = this.#shuffled()
      const silent = all.filter(({ address }) => !callers.some((caller) => caller.address === address))
      this.#round = ++this.#rounds <= TRUSTING_ROUNDS && silent.length > 0 ? silent : all
    }
    return this.#round.shift()
  }

  #shuffled(): ManagerAddress[] {
    const round = this.#managers.map((manager) => ({ manager, rank: this.#random.float() }))
    round.sort((a, b) => a.rank - b.rank)
    const order = round.map(({ manager }) => manager)
    const avoid = this.#avoid
    this.#avoid = ''
    return [...order.filter(({ address }) => address !== avoid), ...order.filter(({ address }) => address === avoid)]
  }
}
