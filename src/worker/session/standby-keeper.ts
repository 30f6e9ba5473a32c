// Keeps an idle "standby" connection to each follower. A follower that wins an election announces this on that connection, with a message
// named "call" (manager/standbys.ts).

import { isDeepStrictEqual } from 'node:util'
import { SESSION_CLOSE, STANDBY_CALL } from '../../api/messages/dispatcher.ts'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { TIMES } from '../../api/times.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Connection, Dialer } from '../../lib/net/connection.ts'
import type { Random } from '../../lib/random.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { dialManager, type ManagerRoute } from './dial-manager.ts'
import { readFrame } from './read-frame.ts'

export interface ManagerConnection extends ManagerRoute {
  readonly connection: Connection
}

export interface StandbyKeeperOptions {
  readonly dialer: Dialer
  readonly clock: Clock
  readonly random: Random
  /** Called when a manager has announced that it is the leader. `take` then returns the connection to that manager. */
  readonly onCall: (manager: ManagerAddress) => void
}

interface Standby {
  readonly manager: ManagerAddress
  readonly stop: AbortController
  connection: Connection | undefined
}

/** The random pause before a dial grows by this much with each node, so that a manager makes at most about 50 handshakes a second. */
const PAUSE_MS_PER_NODE = 20
const KINDS: ReadonlySet<string> = new Set([STANDBY_CALL.kind])

export class StandbyKeeper {
  readonly #options: StandbyKeeperOptions
  readonly #standbys = new Set<Standby>()
  #caller: Standby | undefined
  #nodes = 0

  constructor(options: StandbyKeeperOptions) {
    this.#options = options
  }

  /** The managers with an open standby connection, on which they would tell this worker that they have won an election. */
  get managers(): readonly ManagerAddress[] {
    return [...this.#standbys].flatMap(({ manager, connection }) => (connection ? [manager] : []))
  }

  get isComplete(): boolean {
    return this.managers.length === this.#standbys.size
  }

  /**
   * Connects to these managers in the background, and closes all other connections.
   * @param nodes size of the cluster
   */
  keep(managers: readonly ManagerAddress[], nodes = 0): void {
    this.#nodes = nodes
    const missing = new Set(managers)
    for (const standby of this.#standbys) {
      const wanted = managers.find((manager) => isDeepStrictEqual(manager, standby.manager))
      if (wanted) missing.delete(wanted)
      else this.#release(standby)?.close()
    }
    for (const manager of missing) {
      const standby = { manager, stop: new AbortController(), connection: undefined }
      this.#standbys.add(standby)
      void this.#run(standby)
    }
  }

  /**
   * Hands over the connection on which a manager has last announced itself as the leader; undefined if there is none or it has closed. The
   * caller then owns the connection, and must listen to it at once.
   */
  take(): ManagerConnection | undefined {
    const caller = this.#caller
    const connection = caller && this.#release(caller)
    return connection && { manager: caller.manager, connection }
  }

  #release(standby: Standby): Connection | undefined {
    if (this.#caller === standby) this.#caller = undefined
    this.#standbys.delete(standby)
    standby.stop.abort()
    return standby.connection
  }

  async #run(standby: Standby): Promise<void> {
    const { dialer, clock, random } = this.#options
    const { manager } = standby
    const { signal } = standby.stop
    for (let failures = 0; ; failures++) {
      const firstMs = Math.max(TIMES.standbyRedialMs.first, this.#nodes * PAUSE_MS_PER_NODE)
      const pauseMs = backoffMs({ first: firstMs, max: Math.max(firstMs, TIMES.standbyRedialMs.max) }, failures)
      await sleep(clock, random.float() * pauseMs, signal)
      if (signal.aborted) return
      const connection = await dialManager(dialer, { manager, path: '/standby', isBusy: true, signal })
      if (connection instanceof CodedError) continue
      if (signal.aborted) connection.close()
      else if (await this.#keepOpen(standby, connection)) failures = -1
    }
  }

  /**
   * Waits on a standby connection for the manager's announcement that it leads. Resolves when the connection has closed, and never if it
   * has become a session.
   * @returns whether to dial again without backing off
   */
  #keepOpen(standby: Standby, connection: Connection): Promise<boolean> {
    standby.connection = connection
    return new Promise((resolve) => {
      connection.listen({
        onMessage: (bytes) => {
          if (!this.#standbys.has(standby) || !isCall(bytes)) return
          // A manager announces itself only once per connection. So close the connection of an earlier announcement, to have it redialled.
          if (this.#caller !== standby) this.#caller?.connection?.close()
          this.#caller = standby
          this.#options.onCall(standby.manager)
        },
        onClose: ({ code }) => {
          standby.connection = undefined
          if (this.#caller === standby) this.#caller = undefined
          // Back off after `replaced`: two machines with one identity would otherwise replace each other's connection forever.
          resolve(code !== SESSION_CLOSE.replaced)
        },
      })
    })
  }
}

/** Whether the message is a manager's announcement that it leads. Other messages, which a later version may send, are ignored. */
function isCall(bytes: Uint8Array): boolean {
  try {
    readFrame(bytes, KINDS)
    return true
  } catch {
    return false
  }
}
