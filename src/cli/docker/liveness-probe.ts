// Ends the requests to a daemon that is frozen, or behind a dead link: it neither answers nor closes its connections. A request may be slow
// for a good reason, so it is ended only if the daemon also fails to answer a ping.

import type { Clock, Timer } from '../../lib/time/clock.ts'

const BEAT_MS = 20_000
/**
 * The number of timer ticks ("beats") without an answer after which the daemon counts as frozen. Ticks are counted instead of elapsed time,
 * so that a pause of this process, as after Ctrl-Z, counts as only one beat.
 */
const SILENT_BEATS = 6
export const SILENCE_MS: number = BEAT_MS * SILENT_BEATS

export class LivenessProbe {
  readonly #clock: Clock
  readonly #ping: (signal: AbortSignal) => Promise<unknown>
  readonly #watched = new Set<() => void>()
  #timer: Timer | undefined
  #pinging: AbortController | undefined
  #silentBeats = 0

  /** @param ping resolves at any answer of the daemon */
  constructor(clock: Clock, ping: (signal: AbortSignal) => Promise<unknown>) {
    this.#clock = clock
    this.#ping = ping
  }

  /** Once true, it stays true, so that a command with many requests waits only once. */
  get hasStopped(): boolean {
    return this.#silentBeats >= SILENT_BEATS
  }

  /** Call this for any data from the daemon, which proves that the daemon is alive. */
  readonly hear = (): void => {
    if (!this.hasStopped) this.#silentBeats = 0
  }

  /** Calls `giveUp` if the daemon falls silent. @returns a function that ends the watch */
  watch(giveUp: () => void): () => void {
    this.#watched.add(giveUp)
    this.#timer ??= this.#nextBeat()
    return () => {
      this.#watched.delete(giveUp)
      if (this.#watched.size === 0) this.#rest()
    }
  }

  #nextBeat(): Timer {
    return this.#clock.setTimer(BEAT_MS, () => {
      this.#silentBeats++
      if (this.hasStopped) {
        this.#rest()
        for (const giveUp of this.#watched) giveUp()
        return
      }
      this.#timer = this.#nextBeat()
      if (!this.#pinging) void this.#probe()
    })
  }

  async #probe(): Promise<void> {
    this.#pinging = new AbortController()
    // A failed ping counts as one more beat without an answer.
    await this.#ping(this.#pinging.signal).then(this.hear, () => {})
    this.#pinging = undefined
  }

  #rest(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#pinging?.abort()
  }
}
