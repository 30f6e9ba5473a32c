// Time as a dependency. Production code gets a Clock and never uses Date or timers directly, so that the simulator can run the same code
// on virtual time.

import { waitsForConnections } from '../process/accept-first.ts'

/** A pending timer. `cancel` is idempotent, and a cancelled timer never fires. */
export interface Timer {
  cancel(): void
}

export interface Clock {
  /** Monotonic milliseconds from an arbitrary start, for durations and deadlines. */
  nowMs(): number
  /** Wall time in milliseconds since 1970, only for people, certificates and stored timestamps. */
  wallMs(): number
  /**
   * Calls `fire` once after `delayMs` (≥ 0), never synchronously. With 0, `fire` runs in the next turn of the event loop, after the pending
   * I/O. This is earlier than a Node.js timer, which takes at least a millisecond.
   */
  setTimer(delayMs: number, fire: () => void): Timer
}

/** The longest delay that setTimeout supports; with a longer one, it would fire at once. */
const LONGEST_TIMEOUT_MS = 2 ** 31 - 1

/** The machine's clock. With `unref`, its timers do not keep the process alive. */
export class SystemClock implements Clock {
  readonly #unref: boolean

  constructor(options: { readonly unref?: boolean } = {}) {
    this.#unref = options.unref ?? false
  }

  nowMs(): number {
    return performance.now()
  }

  wallMs(): number {
    return Date.now()
  }

  setTimer(delayMs: number, fire: () => void): Timer {
    if (delayMs <= 0) {
      let immediate: NodeJS.Immediate
      const wait = (): void => {
        immediate = setImmediate(() => (waitsForConnections() ? wait() : fire()))
        if (this.#unref) immediate.unref()
      }
      wait()
      return { cancel: () => clearImmediate(immediate) }
    }
    let timer: NodeJS.Timeout
    const wait = (leftMs: number): void => {
      const next = leftMs > LONGEST_TIMEOUT_MS ? () => wait(leftMs - LONGEST_TIMEOUT_MS) : fire
      timer = setTimeout(next, Math.min(leftMs, LONGEST_TIMEOUT_MS))
      if (this.#unref) timer.unref()
    }
    wait(delayMs)
    return { cancel: () => clearTimeout(timer) }
  }
}

/**
 * Resolves after `delayMs`, or as soon as one of the signals aborts. The promise never rejects, so a loop can check its signal in one place.
 * Loops pass their signals one by one: in Node.js 20, each `AbortSignal.any` leaves memory behind as long as one of its signals lives.
 */
export function sleep(clock: Clock, delayMs: number, ...signals: readonly (AbortSignal | undefined)[]): Promise<void> {
  if (signals.some((signal) => signal?.aborted)) return Promise.resolve()
  return new Promise((resolve) => {
    const done = () => {
      timer.cancel()
      for (const signal of signals) signal?.removeEventListener('abort', done)
      resolve()
    }
    const timer = clock.setTimer(delayMs, done)
    for (const signal of signals) signal?.addEventListener('abort', done, { once: true })
  })
}

/** How early a timer of Node.js may fire. */
const EARLY_MS = 3

/**
 * The time until the next multiple of `periodMs`. Loops that wait like this wake up together, which saves CPU time, because wake-ups are
 * most of what an idle process costs.
 */
export function untilMultipleMs(nowMs: number, periodMs: number): number {
  return Math.ceil(periodMs - ((nowMs + EARLY_MS) % periodMs) + EARLY_MS)
}

/** A one-entry cache. All objects of a log entry have the same time, so most formatted or parsed times equal the previous one. */
let last = { wallMs: Number.NaN, text: '' }

/** RFC 3339 in UTC with nine decimals, as Docker's API prints times; the precision is milliseconds. */
export function formatTime(wallMs: number): string {
  if (wallMs !== last.wallMs) {
    const date = new Date(wallMs)
    last = { wallMs: date.getTime(), text: `${date.toISOString().slice(0, -1)}000000Z` }
  }
  return last.text
}

/** Parses an RFC 3339 time into milliseconds since 1970, rounded down; NaN if it is invalid. */
export function parseTime(text: string): number {
  return text === last.text ? last.wallMs : Date.parse(text.replace(/(\.\d{3})\d+/, '$1'))
}
