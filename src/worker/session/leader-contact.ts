// How long this worker has been without an answer of a leader, for tasks that must stop before managers start a successor
// (`Task.stopAloneAfterMs`). The time counts from the sending of the last answered message, because the leader cannot have heard the
// worker earlier. The worker's own stalls count too: the managers do not wait for them.

import { realClock } from '../../lib/time/awake-clock.ts'
import type { Clock } from '../../lib/time/clock.ts'

export interface Contact {
  /** `unsure`: the worker cannot know how long it has been alone, and still tries to reach a leader */
  readonly kind: 'recent' | 'unsure' | 'lost'
  /** time until the contact is lost, unless a leader answers */
  readonly leftMs: number
}

/** After its start, and after its machine was suspended, the worker has this long to reach a leader. */
const UNSURE_MS = 5_000

export class LeaderContact {
  readonly #clock: Clock
  readonly #startMs: number
  #last: { readonly sentMs: number; readonly sentWallMs: number; suspectMs?: number } | undefined

  constructor(clock: Clock) {
    this.#clock = realClock(clock)
    this.#startMs = this.#clock.nowMs()
  }

  /** Call this when a message is sent, and the returned function when a leader has answered it. */
  sent(): () => void {
    const sent = { sentMs: this.#clock.nowMs(), sentWallMs: this.#clock.wallMs() }
    return () => {
      if (!this.#last || sent.sentMs > this.#last.sentMs) this.#last = sent
    }
  }

  within(limitMs: number): Contact {
    const nowMs = this.#clock.nowMs()
    const last = this.#last
    if (!last) return contact('unsure', this.#startMs + UNSURE_MS - nowMs)
    const leftMs = last.sentMs + limitMs - nowMs
    if (this.#clock.wallMs() - last.sentWallMs <= limitMs) return contact('recent', leftMs)
    // Only the wall clock shows a suspension, but somebody may also have set it.
    last.suspectMs ??= nowMs
    return contact('unsure', Math.min(leftMs, last.suspectMs + UNSURE_MS - nowMs))
  }
}

function contact(kind: Contact['kind'], leftMs: number): Contact {
  return leftMs > 0 ? { kind, leftMs } : { kind: 'lost', leftMs: 0 }
}
