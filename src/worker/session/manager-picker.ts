// Chooses which manager the worker dials next, and when. The first attempt after a lost session is quick, because a killed leader is
// replaced within half a second. Later delays grow and are randomized, so that a thousand workers do not connect at once.
//
// The worker tries the managers in rounds, each manager once per round. Most rounds dial with `leaderOnly`, so that a follower refuses
// without the cost of a handshake. Every fourth round also accepts a follower, which redirects to a leader that the worker may not know
// yet. The first rounds skip managers that would announce their election on a standby connection (standby-keeper.ts). If the worker cannot
// reach the leader that a follower has named, that follower relays the connection.

import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { TIMES, timesAt } from '../../api/times.ts'
import { backoffMs, jitteredMs } from '../../lib/async/backoff.ts'
import type { LeaderOnly } from '../../lib/net/connection.ts'
import type { Random } from '../../lib/random.ts'
import type { ManagerRoute } from './dial-manager.ts'

export interface Attempt extends ManagerRoute {
  readonly delayMs: number
  /**
   * True if two redirects in a row have named this manager as the leader, although the attempt between them has failed. The manager is then
   * probably alive but busy, for example with all the other workers after an election.
   */
  readonly isBusy: boolean
  readonly leaderOnly?: LeaderOnly
  /** the follower that has named this manager as its leader */
  readonly namedBy?: ManagerAddress | undefined
}

/** The pauses between attempts grow by this much with each node, because an attempt costs a manager about a millisecond. */
const PAUSE_MS_PER_NODE = { first: 1, max: 3 } as const
const GROWTH = 1.4
/**
 * The worker follows this many redirects in a row without a delay. It delays further ones, because they mean that the
 * managers disagree about the leader.
 */
const QUICK_REDIRECTS = 2
const FOLLOWER_ROUND_EVERY = 4
/** Only this many rounds skip managers with a standby connection, because such a connection may have broken unnoticed. */
const ROUNDS_WITHOUT_STANDBYS = 2
/** The timeout for the leader's answer grows by this much per node, since all nodes may be ahead of this worker in the leader's queue. */
const TIMEOUT_MS_PER_NODE = 10

export class ManagerPicker {
  readonly #random: Random
  #managers: readonly ManagerAddress[]
  /** managers that were not tried yet in this round */
  #round: ManagerAddress[] = []
  #hint: Pick<Attempt, 'manager' | 'namedBy'> | undefined
  #relayed: Attempt | undefined
  /** managers to ask who the leader is, before the round continues */
  #questions: ManagerAddress[] = []
  /** the manager that has accepted the last connection */
  #reached: ManagerAddress | undefined
  /** How long the last attempt waited for an unreachable machine. That put no load on a manager, so it counts toward the next pause. */
  #waitedMs = 0
  #attempts = 0
  #rounds = 0
  #timeoutMs = 0
  #pausesMs: { readonly first: number; readonly max: number } = TIMES.redialMs
  #redirects = 0
  #avoid = ''
  /** the leader's address according to the most recent redirect; empty if there was none since the last session */
  #named = ''

  constructor(options: { readonly random: Random; readonly managers: readonly ManagerAddress[] }) {
    this.#random = options.random
    this.#managers = options.managers
  }

  get managers(): readonly ManagerAddress[] {
    return this.#managers
  }

  /** The timeout for the leader's answer. It grows with the number of nodes. */
  get timeoutMs(): number {
    return this.#timeoutMs
  }

  /** Replaces the list of known managers. An empty list is ignored: a worker that knows no manager could never connect again. */
  update(managers: readonly ManagerAddress[]): void {
    if (managers.length === 0) return
    this.#managers = managers
    this.#round = this.#round.filter(({ address }) => managers.some((manager) => manager.address === address))
  }

  /**
   * Call this when a manager has named the leader, which is then dialled next.
   * @param leader undefined if the manager knows no leader at the moment
   */
  redirected(leader: ManagerAddress | undefined, namedBy?: ManagerAddress): void {
    this.#hint = leader?.address ? { manager: leader, namedBy } : undefined
  }

  /**
   * Call this when an attempt could not reach the manager's machine or port. After a timeout, the other managers are asked at once who the
   * leader is. Waiting for the next round that accepts followers could take so long that the node would count as down.
   */
  unreachable({ manager, namedBy }: Attempt, wasSlow: boolean, callers: readonly ManagerAddress[]): void {
    this.#waitedMs = wasSlow ? TIMES.dialMs : 0
    if (namedBy) {
      this.#relayed = { manager, via: namedBy, delayMs: 0, isBusy: false }
      this.#named = ''
    } else if (wasSlow && this.#questions.length === 0) this.#questions = this.#likelyToAnswer(manager, callers)
  }

  /** Call this when a connection is open. */
  reached({ manager, via }: ManagerRoute): void {
    this.#reached = via ?? manager
    this.#questions = []
  }

  /**
   * Call this when a session was accepted: the first attempt after its loss is quick again.
   * @param nodes the number of nodes in the cluster
   * @param periodMs the cluster's heartbeat period
   */
  connected(nodes = 0, periodMs = 0): void {
    const { longestAnswerMs, longestRedialMs } = timesAt(periodMs)
    this.#timeoutMs = Math.min(longestAnswerMs, nodes * TIMEOUT_MS_PER_NODE)
    this.#pausesMs = {
      first: Math.max(TIMES.redialMs.first, nodes * PAUSE_MS_PER_NODE.first),
      max: Math.min(longestRedialMs, Math.max(TIMES.redialMs.max, nodes * PAUSE_MS_PER_NODE.max)),
    }
    this.#attempts = 0
    this.#rounds = 0
    this.#redirects = 0
    this.#named = ''
    this.#hint = undefined
    this.#relayed = undefined
    this.#round = []
  }

  /** Call this when the session with this manager has ended: the other managers are tried first. */
  lost(address: string): void {
    this.#avoid = address
    this.#round = []
  }

  /**
   * The manager to dial next, and the delay before that; undefined if no manager is known.
   * @param callers managers with a standby connection, on which they notify the worker if they win an election
   */
  next(callers: readonly ManagerAddress[] = []): Attempt | undefined {
    const attempt = this.#choose(callers)
    const waitedMs = this.#waitedMs
    this.#waitedMs = 0
    return attempt && { ...attempt, delayMs: Math.max(0, attempt.delayMs - waitedMs) }
  }

  #choose(callers: readonly ManagerAddress[]): Attempt | undefined {
    const [hint, relayed] = [this.#hint, this.#relayed]
    this.#hint = undefined
    this.#relayed = undefined
    if (!hint) return relayed ?? this.#inTurn(callers)
    const isBusy = hint.manager.address === this.#named
    this.#named = hint.manager.address
    return { ...hint, delayMs: this.#redirects++ < QUICK_REDIRECTS ? 0 : this.#pauseMs(), isBusy }
  }

  /**
   * The managers other than `silent`, in the order in which to ask them for the leader. First comes one with a standby connection. Second
   * comes the manager that was reached last, because standby connections may have broken unnoticed. The rest follow.
   */
  #likelyToAnswer(silent: ManagerAddress, callers: readonly ManagerAddress[]): ManagerAddress[] {
    const isOther = ({ address }: ManagerAddress): boolean => address !== silent.address
    const order = [...this.#shuffled(callers).filter(isOther), ...this.#shuffled(this.#managers).filter(isOther)]
    if (this.#reached && isOther(this.#reached)) order.splice(callers.some(isOther) ? 1 : 0, 0, this.#reached)
    return [...new Map(order.map((manager) => [manager.address, manager])).values()]
  }

  #inTurn(callers: readonly ManagerAddress[]): Attempt | undefined {
    const asked = this.#questions.shift()
    if (asked) return { manager: asked, delayMs: 0, isBusy: false }
    const beginsRound = this.#round.length === 0
    const manager = this.#take(callers)
    if (!manager) return undefined
    if (this.#rounds % FOLLOWER_ROUND_EVERY === 0) return { manager, delayMs: this.#pauseMs(), isBusy: false }
    const leaderOnly = { timeoutMs: this.#timeoutMs }
    return { manager, delayMs: beginsRound ? this.#pauseMs() : 0, isBusy: false, leaderOnly }
  }

  #pauseMs(): number {
    return jitteredMs(backoffMs({ ...this.#pausesMs, growth: GROWTH }, this.#attempts++), this.#random)
  }

  #take(callers: readonly ManagerAddress[]): ManagerAddress | undefined {
    if (this.#round.length === 0) {
      const isLost = ({ address }: ManagerAddress): boolean => address === this.#avoid
      const order = this.#shuffled(this.#managers)
      const all = [...order.filter((manager) => !isLost(manager)), ...order.filter(isLost)]
      this.#avoid = ''
      const silent = all.filter(({ address }) => !callers.some((caller) => caller.address === address))
      this.#round = ++this.#rounds <= ROUNDS_WITHOUT_STANDBYS && silent.length > 0 ? silent : all
    }
    return this.#round.shift()
  }

  #shuffled(managers: readonly ManagerAddress[]): ManagerAddress[] {
    const ranked = managers.map((manager) => ({ manager, rank: this.#random.float() }))
    return ranked.sort((a, b) => a.rank - b.rank).map(({ manager }) => manager)
  }
}
