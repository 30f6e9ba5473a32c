// Answers the HTTP proxy's standing question `after.N.backends.swarmctl` once the name table has changed; see CHANGE_PREFIX.

import { BACKEND_SUFFIX, CHANGE_PREFIX, CHANGE_WAIT_MS } from '../../api/networks/backend-address.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { OwnAnswer } from './answer.ts'
import { CLASS_IN, encodeRecord, type Query, RCODE, TYPE } from './message.ts'

const NUMBER_MAX = 2 ** 32 - 1
/** Each process of the proxy has one question open, and old processes stay for a while after a reload. */
export const WAITING_MAX = 1000

/** The N of a query for `after.N.backends.swarmctl`; undefined for any other query. */
export function seenNumber({ name, type, class: queryClass }: Query): number | undefined {
  if (type !== TYPE.A || queryClass !== CLASS_IN) return undefined
  if (!name.startsWith(CHANGE_PREFIX) || !name.endsWith(BACKEND_SUFFIX)) return undefined
  const digits = name.slice(CHANGE_PREFIX.length, -BACKEND_SUFFIX.length)
  return /^\d{1,10}$/.test(digits) && Number(digits) <= NUMBER_MAX ? Number(digits) : undefined
}

export class ChangeWaits {
  readonly #clock: Clock
  /** The functions that answer the waiting questions, each with the connection on which its question came. */
  readonly #waiting = new Map<() => void, object | undefined>()
  /** Never 0. It begins at random, because the proxy outlives this process and still knows a number of the one before. */
  #number: number

  constructor(clock: Clock, random: Random) {
    this.#clock = clock
    this.#number = 1 + random.below(NUMBER_MAX)
  }

  /** Call this after each update of the name table. */
  changed(): void {
    this.#number = (this.#number % NUMBER_MAX) + 1
    for (const wake of this.#waiting.keys()) wake()
  }

  /**
   * Resolves as soon as the number is not `seen`, or after CHANGE_WAIT_MS. The answer is SERVFAIL if too many questions wait.
   * @param connection undefined over UDP
   */
  async answer(seen: number, connection: object | undefined): Promise<OwnAnswer> {
    if (seen === this.#number) {
      if (this.#waiting.size >= WAITING_MAX) return { rcode: RCODE.SERVFAIL, records: [] }
      await this.#wait(connection)
    }
    const address = Buffer.alloc(4)
    address.writeUInt32BE(this.#number)
    return { rcode: RCODE.NOERROR, records: [encodeRecord(TYPE.A, 0, address)] }
  }

  /** Ends the waits of a connection that its client has closed. */
  release(connection: object): void {
    for (const [wake, its] of this.#waiting) if (its === connection) wake()
  }

  #wait(connection: object | undefined): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel()
        this.#waiting.delete(wake)
        resolve()
      }
      const timer = this.#clock.setTimer(CHANGE_WAIT_MS, wake)
      this.#waiting.set(wake, connection)
    })
  }
}
