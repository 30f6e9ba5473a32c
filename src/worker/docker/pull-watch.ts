// Follows the progress of one pull. An engine waits for ever for a registry that accepts a request and never answers.

import type { Clock, Timer } from '../../lib/time/clock.ts'

export interface PullStall {
  /** whether the registry has named the image's layers */
  readonly hasBegun: boolean
}

/** Without progress for this long, a pull counts as stalled. A stalled pull is not aborted, because a caching registry can be that slow. */
export const STALL_MS = 20_000
/** A pull fails after this long without progress: `unanswered` applies before the registry's first answer, `begun` after it. */
export const PULL_TIMEOUT_MS = { unanswered: 120_000, begun: 600_000 } as const

export class PullWatch {
  readonly #clock: Clock
  readonly #onTimeout: (afterMs: number) => void
  /** the last progress line of each layer; containerd's image store repeats a line while there is no progress */
  readonly #lines = new Map<string, string>()
  #timers: readonly Timer[] = []
  #onStall: (stall: PullStall) => void = () => {}
  /** Resolves when the pull stalls for the first time. */
  readonly stalled: Promise<PullStall>

  constructor(clock: Clock, onTimeout: (afterMs: number) => void) {
    this.#clock = clock
    this.#onTimeout = onTimeout
    this.stalled = new Promise((resolve) => {
      this.#onStall = resolve
    })
    this.#wait(true)
  }

  /** @param line a progress line from the engine */
  heard(line: string): void {
    const layer = /"id":"([^"]*)"/.exec(line)?.[1] ?? ''
    if (this.#lines.get(layer) === line) return
    this.#lines.set(layer, line)
    // Some engines report no progress while they unpack a large layer, so that is no stall.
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
