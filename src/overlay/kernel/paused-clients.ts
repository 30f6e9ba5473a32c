// Follows a draining task's connections to find the clients that have stopped reading. Packets do not show that: TCP keeps probing a
// closed window, and keeps sending to a client that has vanished. Only acknowledged bytes do.

import type { Clock } from '../../lib/time/clock.ts'
import { deliveryOf } from './container-sockets.ts'

interface Progress {
  readonly ackedBytes: number
  readonly atMs: number
}

export class PausedClients {
  readonly #clock: Pick<Clock, 'nowMs'>
  readonly #pauseMaxMs: number
  /** The connections that had undelivered data in the last listing. */
  #progress: ReadonlyMap<string, Progress> = new Map()

  constructor(clock: Pick<Clock, 'nowMs'>, pauseMaxMs: number) {
    this.#clock = clock
    this.#pauseMaxMs = pauseMaxMs
  }

  /**
   * The listing without the connections whose client has taken none of its data for `pauseMaxMs`.
   * @param listing the next output of `ss -HOntai` for the same container
   */
  leaveOut(listing: string): string {
    const nowMs = this.#clock.nowMs()
    const progress = new Map<string, Progress>()
    const kept = listing.split('\n').filter((line) => {
      const delivery = deliveryOf(line)
      if (!delivery) return true
      const { connection, ackedBytes, blockedMs } = delivery
      const last = this.#progress.get(connection) ?? { ackedBytes, atMs: nowMs - blockedMs }
      const atMs = last.ackedBytes === ackedBytes ? last.atMs : nowMs
      progress.set(connection, { ackedBytes, atMs })
      return nowMs - atMs < this.#pauseMaxMs
    })
    this.#progress = progress
    return kept.join('\n')
  }
}
