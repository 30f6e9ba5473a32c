// Runs a route's handler where the route says: on a manager whose state is current, or on the leader. During an election, requests wait.

import { serviceSpecDecoder } from '../../../api/validation/service-decoder.ts'
import { errorCode } from '../../../lib/errors.ts'
import { type Clock, sleep } from '../../../lib/time/clock.ts'
import { requireServiceLabelLevels } from '../../../manager/specs/required-level.ts'
import { findOptional } from '../../../manager/store/lookup.ts'
import { OWN_FEATURE_LEVEL } from '../../../manager/store/own-level.ts'
import type { StoreView } from '../../../manager/store/types.ts'
import type { StateAccess } from '../cluster-access.ts'
import { type ManagerState, noLeader, notLeader, requireManager, unknownOutcome } from '../node-state.ts'
import { asksForRetry, type Call, decodeJson, isRepeatable, REMOVAL_HEADER, RETRY_HEADER } from './call.ts'
import { forward } from './forward.ts'

export interface RoutePlacesOptions {
  readonly cluster: StateAccess
  readonly clock: Clock
  readonly untilOwnReport: () => Promise<unknown>
}

/** How long a request waits for a leader before it fails. */
const LEADER_WAIT_MS = 5_000
const LEADER_RETRY_MS = 50

export class RoutePlaces {
  readonly #options: RoutePlacesOptions

  constructor(options: RoutePlacesOptions) {
    this.#options = options
  }

  /**
   * Calls `handle` as soon as this manager's state is current, so that the answer shows every write that was
   * acknowledged before the request.
   */
  async onManager(call: Call, handle: (state: ManagerState) => Promise<void>): Promise<void> {
    await this.#retryUntilLeader(call, async () => {
      requireManager(this.#options.cluster.state())
      await this.#readIndex(call)
      await handle(requireManager(call.state()))
      return 'answered'
    })
  }

  /**
   * Calls `handle` if this manager is the leader; otherwise forwards the request to the leader.
   * @param url path and query of the forwarded request, if they differ from the client's
   */
  async onLeader(call: Call, handle: (state: ManagerState) => Promise<void>, url?: string): Promise<void> {
    const { cluster, clock } = this.#options
    await this.#retryUntilLeader(call, async () => {
      const state = cluster.state()
      if (call.forwarded && (state.kind !== 'manager' || !state.isLeader)) throw notLeader()
      const manager = requireManager(state)
      if (manager.isLeader) {
        // Checks that this manager still leads: a leader that has lost the connection to the other managers has old
        // state.
        if (call.method === 'GET') await this.#readIndex(call)
        call.authorized.confirm()
        await handle(requireManager(call.state()))
        return 'answered'
      }
      call.authorized.confirm()
      if (manager.leader === undefined) return 'retry'
      requireKnownSettings(manager.view, call)
      const result = await forward(cluster, clock, manager.leader, call, url)
      if (result === 'answered') call.authorized.trail.recordedByLeader()
      return result
    })
  }

  /**
   * Waits until this manager's state is current. Fails if the cluster has no leader after LEADER_WAIT_MS. If there is a
   * leader that is only slow, the wait has no time limit.
   */
  async #readIndex({ signal }: Call): Promise<void> {
    const { cluster, clock, untilOwnReport } = this.#options
    const answered = new AbortController()
    const leaderless = async (): Promise<void> => {
      await sleep(clock, LEADER_WAIT_MS, signal, answered.signal)
      if (answered.signal.aborted) return
      const state = cluster.state()
      const isLed = state.kind !== 'manager' || state.isLeader || state.leader !== undefined
      if (!isLed && !signal.aborted) throw noLeader()
      await index
    }
    const index = cluster.readIndex()
    try {
      await Promise.race([index, leaderless()])
    } finally {
      answered.abort()
    }
    await untilOwnReport()
  }

  /** Repeats `attempt` for at most LEADER_WAIT_MS while the cluster has no leader. */
  async #retryUntilLeader(call: Call, attempt: () => Promise<'answered' | 'retry'>): Promise<void> {
    const { clock } = this.#options
    const deadlineMs = clock.nowMs() + LEADER_WAIT_MS
    let unknown = false
    for (;;) {
      try {
        if ((await attempt()) === 'answered') return
      } catch (error) {
        // A forwarded request is not repeated here: these headers tell the manager that forwarded it to repeat it.
        const unseen = errorCode(error) === 'PROPOSAL_UNKNOWN' && isRepeatable(call)
        if (unseen && call.forwarded) {
          call.response.setHeader(RETRY_HEADER, '1')
          if (call.removal.id !== undefined) call.response.setHeader(REMOVAL_HEADER, call.removal.id)
        }
        if (!(asksForRetry(error) || unseen) || call.forwarded || call.response.headersSent) throw error
        unknown ||= unseen
      }
      if (call.signal.aborted) return
      if (clock.nowMs() >= deadlineMs) throw unknown ? unknownOutcome() : noLeader()
      await sleep(clock, LEADER_RETRY_MS, call.signal)
    }
  }
}

/** Makes a follower refuse settings that are too new for the cluster: a leader of 0.9.0 would store the label and ignore it. */
function requireKnownSettings(view: StoreView, call: Call): void {
  if ((view.cluster()?.featureLevel ?? 0) >= OWN_FEATURE_LEVEL) return
  const { path } = call.authorized.name
  if (path !== '/services/create' && path !== '/services/{id}/update') return
  const stored = path === '/services/create' ? undefined : findOptional(view, 'service', call.id)
  requireServiceLabelLevels(view, decodeJson(call, serviceSpecDecoder), stored?.spec)
}
