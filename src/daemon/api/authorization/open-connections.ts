// Limits the connections of each non-admin user, so that a client that leaks connections cannot use up a manager's file descriptors.

import { LIMITS } from '../../../api/limits.ts'
import { type Caller, holderOf } from '../../../api/rbac/caller.ts'
import { CodedError } from '../../../lib/errors.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import { rightsOf } from '../../../manager/rbac/rights-of.ts'
import type { StateAccess } from '../cluster-access.ts'
import type { Origin } from '../http/authorized-request.ts'
import { refuseRaw } from '../http/raw-request.ts'

interface OpenConnectionsOptions {
  readonly cluster: StateAccess
  readonly clock: Clock
}

/** How long a refused connection stays open, because HTTP clients read a response only after they have sent a request. */
const REFUSAL_MS = 2_000

export class OpenConnections {
  readonly #options: OpenConnectionsOptions
  readonly #counts = new Map<string, number>()

  constructor(options: OpenConnectionsOptions) {
    this.#options = options
  }

  /** Counts the connection until it closes, or refuses it and returns false. */
  admit({ connection, caller }: Origin): boolean {
    if (caller.identity.kind === 'machine') return true
    // The connection may have closed while its certificate was checked. It is then not counted, because no `close` event would uncount it.
    if (connection.destroyed) return false
    const holder = holderOf(caller)
    if ((this.#counts.get(holder) ?? 0) >= LIMITS.userConnections && !this.#isAdmin(caller)) {
      const message = `${holder} has ${LIMITS.userConnections} open connections to this node, which is the limit: close some`
      const timer = this.#options.clock.setTimer(REFUSAL_MS, () => connection.destroy())
      connection.once('close', () => timer.cancel())
      connection.once('data', () => refuseRaw(connection, new CodedError('TOO_MANY_REQUESTS', message)))
      return false
    }
    this.#add(holder, 1)
    connection.once('close', () => this.#add(holder, -1))
    return true
  }

  #add(holder: string, change: number): void {
    const count = (this.#counts.get(holder) ?? 0) + change
    if (count === 0) this.#counts.delete(holder)
    else this.#counts.set(holder, count)
  }

  #isAdmin(caller: Caller): boolean {
    const state = this.#options.cluster.state()
    try {
      return state.kind === 'manager' && rightsOf(state.view, caller, this.#options.clock.wallMs()).role === 'admin'
    } catch (error) {
      if (error instanceof CodedError) return false
      throw error
    }
  }
}
