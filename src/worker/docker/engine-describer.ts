// Describes the node from what its engine says. A node whose engine is gone still sends heartbeats, so its description must tell the managers.

import type { NodeDescription } from '../../api/spec.ts'
import type { Clock } from '../../lib/clock.ts'
import { errorMessage } from '../../lib/errors.ts'
import { unlessAborted } from '../../lib/scope.ts'

/** It outlasts a restart of the engine. */
const PATIENCE_MS = 20_000

export class EngineDescriber {
  readonly #ask: (signal: AbortSignal) => Promise<NodeDescription>
  readonly #clock: Clock
  #last: NodeDescription | undefined
  #failsSinceMs: number | undefined

  constructor(ask: (signal: AbortSignal) => Promise<NodeDescription>, clock: Clock) {
    this.#ask = ask
    this.#clock = clock
  }

  /** Rejects while the engine fails, until the patience ends. From then on it returns the last description with `EngineProblem`. */
  async describe(): Promise<NodeDescription> {
    const askedMs = this.#clock.nowMs()
    try {
      this.#last = await this.#askInTime()
      this.#failsSinceMs = undefined
      return this.#last
    } catch (error) {
      this.#failsSinceMs ??= askedMs
      if (!this.#last || this.#clock.nowMs() - this.#failsSinceMs < PATIENCE_MS) throw error
      return { ...this.#last, EngineProblem: errorMessage(error) }
    }
  }

  /** The first answer may take any time, because a starting engine first restores its containers. */
  async #askInTime(): Promise<NodeDescription> {
    const late = new AbortController()
    const timer = this.#last && this.#clock.setTimer(PATIENCE_MS, () => late.abort())
    try {
      const description = await unlessAborted(this.#ask(late.signal), late.signal)
      if (description) return description
    } catch (error) {
      if (!late.signal.aborted) throw error
    } finally {
      timer?.cancel()
    }
    throw new Error(`no answer within ${PATIENCE_MS / 1000}s`)
  }
}
