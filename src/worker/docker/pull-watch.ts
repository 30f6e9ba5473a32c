// Follows the progress of one pull. An engine waits for ever for a registry that accepts a request and never answers.

import type { Clock, Timer } from '../../lib/time/clock.ts'

export interface PullStall {
  /** whether the registry has named the image's layers */
  readonly hasBegun: boolean
}

/** Without progress for this long, a pull is stalled. It goes on, because a caching registry can be that slow and still deliver. */
export const STALL_MS = 20_000
/** Without progress for this long, a pull fails: before the registry's first answer, and after it. */
export const PULL_TIMEOUT_MS = { unanswered: 120_000, begun: 600_000 } as const

export class PullWatch {
  readonly #clock: Clock
  readonly #onTimeout: (afterMs: number) => void
  /** the last line of each layer, because containerd's store repeats it while nothing happens */
  readonly #lines = new Map<string, string>()
  #timers: readonly Timer[] = []
  #onStall: (stall: PullStall) => void = () => {}
  /** resolves at the first stall */
  readonly stalled: Promise<PullStall>

  constructor(clock: Clock, onTimeout: (afterMs: number) => void) {
    this.#clock = clock
    this.#onTimeout = onTimeout
    this.stalled = new Promise((resolve) => {
      this.#onStall = resolve
    })
    this.#wait(true)
  }

  /** @param line of the engine's answer */
  heard(line: string): void {
    const layer = /"id":"([^"]*)"/.exec(line)?.[1] ?? ''
    if (this.#lines.get(layer) === line) return
    this.#lines.set(layer, line)
    // Some engines unpack a large layer in silence.
    this.#wait(!line.includes('"status":"Extracting"'))
  }

  end(): void {
    for (const timer of this.#timers) timer.cancel()
  }

  #wait(mayStall: boolean): void {
    const hasBegun = this.#lines.size > 0
    const timeoutMs = hasBegun ? PULL_TIMEOUT_MS.begun : PULL_TIMEOUT_MS.unanswered
    this.end()
    this.#timers = [
      this.#clock.setTimer(timeoutMs, () => this.#onTimeout(timeoutMs)),
      ...(mayStall ? [this.#clock.setTimer(STALL_MS, () => this.#onStall({ hasBegun }))] : []),
    ]
  }
}
