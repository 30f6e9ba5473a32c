// This manager's membership of the consensus group: joining, reporting a new address or feature level, handing over
// leadership, and leaving. After several seconds without a leader, the manager asks the others whether it is still a
// member. The caller provides the transport: HTTPS in swarmd, the simulated network in the simulator.

import { TWO_WAYS } from '../api/cluster/oldest-version.ts'
import { OLDEST_LEVEL } from '../api/feature-levels.ts'
import type { ManagerAddress } from '../api/networks/manager-address.ts'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import { type Clock, sleep } from '../lib/time/clock.ts'
import type { Manager } from './manager.ts'
import { storedLevel } from './membership/feature-level.ts'
import type { MemberRequest } from './membership/raft-members.ts'

/** `add` joins the consensus, `refresh` reports the address and feature level, `leave` leaves the cluster. */
export type MemberCall = 'add' | 'refresh' | 'leave'

/** The body of a `MemberCall`. It has no node id, because the receiver takes that from the caller's certificate. */
export type MemberCallRequest = Omit<MemberRequest, 'nodeId'>

export interface ConsensusMemberOptions {
  readonly manager: Manager
  readonly raftId: string
  /** host:port at which other managers reach this node's control port */
  readonly address: string
  /** the highest level that this manager supports */
  readonly featureLevel: number
  /** This manager is already a member of the consensus. */
  readonly joined: boolean
  /** Returns the managers to ask, the most likely leader first. It is called again before each attempt. */
  readonly managers: () => readonly ManagerAddress[]
  /**
   * Sends one request to one manager.
   * @throws {CodedError} NOT_LEADER with `details.leader` (a ManagerAddress, if known); otherwise the error code that
   *   the manager answered, or the reason why it refused the connection (`role`, `removed` …)
   */
  readonly ask: (
    target: ManagerAddress,
    what: MemberCall,
    request: MemberCallRequest,
    signal: AbortSignal,
  ) => Promise<void>
  readonly clock: Clock
  readonly log: Log
}

/**
 * The refusals after which this manager repeats its request. Most are temporary, or come from a manager that has just been demoted. If this
 * node really was demoted or removed, its worker session tells it so, and the node stops this manager, which ends the retries.
 */
const RETRIED_REFUSALS: ReadonlySet<string> = new Set([
  'NODE_FORBIDDEN',
  'role',
  'removed',
  'untrusted',
  'expired',
  'CONNECTION_UNTRUSTED',
])

/**
 * Time between two checks for a leader. After two checks in a row without one, this manager asks the other managers
 * whether it is still a member.
 */
const LEADERLESS_CHECK_MS = 5_000
const RETRY_MS = 500
const HAND_OVER_TIMEOUT_MS = 3_000

export class ConsensusMember {
  readonly #options: ConsensusMemberOptions
  #joined: boolean
  #hasWarned = false

  constructor(options: ConsensusMemberOptions) {
    this.#options = options
    this.#joined = options.joined
  }

  /**
   * Asks one manager after another until this manager is a member.
   * @throws {CodedError} FEATURE_LEVEL, and other errors that another attempt cannot fix
   */
  async join(signal: AbortSignal): Promise<void> {
    await this.#ask('add', signal)
    this.#joined = !signal.aborted
  }

  /** Leaves the consensus group, unless this manager is its only voter; gives up when `signal` aborts. */
  async leave(signal: AbortSignal): Promise<void> {
    if ((this.#options.manager.status()?.conf.voters.length ?? 0) < 2) return
    await this.handOver()
    try {
      await this.#ask('leave', signal)
    } catch (error) {
      // The leader has already removed this manager, but the answer was lost with the connection. The repeated request
      // is refused with `role`, because this node is not a manager any more.
      if (errorCode(error) !== 'role') throw error
    }
  }

  /**
   * Reports a changed address or feature level, then checks until `signal` aborts that this manager is still a member.
   */
  async keep(signal: AbortSignal): Promise<void> {
    await this.#refresh(signal)
    await this.#watch(signal)
  }

  /** If this manager leads, transfers the leadership to another member. A failure is only logged. */
  async handOver(): Promise<void> {
    const { manager, clock, log } = this.#options
    if (!manager.isLeader || (manager.status()?.peers.length ?? 0) === 0) return
    try {
      await Promise.race([manager.raft.transferLeadership(), sleep(clock, HAND_OVER_TIMEOUT_MS)])
    } catch (error) {
      log.warn({ reason: errorMessage(error) }, 'could not hand over leadership')
    }
  }

  async #refresh(signal: AbortSignal): Promise<void> {
    const { manager, address, featureLevel } = this.#options
    await manager.raft.ready
    const known = manager.store.get('node', manager.nodeId)?.manager
    if (!this.#joined || (known?.address === address && known.featureLevel === featureLevel)) return
    await this.#ask('refresh', signal)
  }

  /**
   * A manager that was removed while it was offline cannot find the removal in its log, because the other managers send
   * it nothing more. So after some time without a leader, it asks them with `refresh`. If the leader answers
   * MEMBER_REMOVED, this manager stops and the node joins again.
   *
   * It also reports again if its record is outdated.
   */
  async #watch(signal: AbortSignal): Promise<void> {
    const { manager, managers, clock } = this.#options
    for (let wasLeaderless = false; !signal.aborted; ) {
      await sleep(clock, LEADERLESS_CHECK_MS, signal)
      const status = manager.status()
      if (manager.leader() && !manager.isLeader) this.#warnOfOldLevel()
      const leaderless = this.#joined && status !== undefined && status.leader === undefined
      const isOutdated = this.#joined && status?.leader !== undefined && this.#hasOutdatedRecord()
      if ((leaderless && wasLeaderless) || isOutdated) await this.#ask('refresh', signal, managers().length + 1)
      wasLeaderless = leaderless
    }
  }

  /** At the start, the store may have lacked the entry with another address or level. */
  #hasOutdatedRecord(): boolean {
    const { manager, address, featureLevel } = this.#options
    const stored = manager.store.get('node', manager.nodeId)?.manager
    return stored !== undefined && (stored.address !== address || stored.featureLevel !== featureLevel)
  }

  /** Only a leader of 0.9.0 leaves the level below the floor. This manager can follow it, but ends the way back as soon as it leads. */
  #warnOfOldLevel(): void {
    const { manager, log } = this.#options
    const cluster = manager.store.cluster()
    if (this.#hasWarned || !cluster || storedLevel(cluster) >= OLDEST_LEVEL) return
    this.#hasWarned = true
    const reason = `once this manager leads, the level is ${OLDEST_LEVEL}, and older nodes are refused. ${TWO_WAYS}`
    log.warn({ featureLevel: storedLevel(cluster), reason }, "the cluster's feature level is too low for this version")
  }

  async #ask(what: MemberCall, signal: AbortSignal, maxAttempts = Number.POSITIVE_INFINITY): Promise<void> {
    const { manager, raftId, address, featureLevel, clock, log } = this.#options
    const request = { raftId, address, featureLevel }
    let leader: ManagerAddress | undefined
    for (let attempt = 0; !signal.aborted && attempt < maxAttempts; attempt++) {
      const managers = this.#options.managers()
      const target = leader ?? managers[attempt % Math.max(managers.length, 1)]
      leader = undefined
      try {
        // A leader handles the request itself: it may be the only manager, and cannot reach itself at an outdated stored address.
        if (what === 'refresh' && manager.isLeader)
          return await manager.members.refresh({ ...request, nodeId: manager.nodeId })
        // This manager leads and knows no other manager. So it is already a member, and has only lost its local record of the join.
        if (what === 'add' && !target && manager.isLeader)
          return await manager.members.add({ ...request, nodeId: manager.nodeId })
        if (target) {
          await this.#options.ask(target, what, request, signal)
          return
        }
      } catch (error) {
        if (signal.aborted) return
        if (error instanceof CodedError && errorCode(error) === 'NOT_LEADER') {
          leader = error.details.leader as ManagerAddress | undefined
          if (leader && attempt < 3) continue
        } else if (!(error instanceof CodedError) || !error.retryable) {
          const code = errorCode(error) ?? ''
          if (code !== 'CONNECTION_LOST' && (what === 'leave' || !RETRIED_REFUSALS.has(code))) throw error
        }
        log.warn({ manager: target?.address, what, reason: errorMessage(error) }, 'consensus membership request failed')
      }
      await sleep(clock, RETRY_MS, signal)
    }
  }
}
