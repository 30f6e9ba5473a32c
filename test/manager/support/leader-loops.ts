// Runs loops as a leader does: each term has new ones, and they end together.

import { setMaxListeners } from 'node:events'
import type { Test } from 'tap'

interface Loop {
  run(options: { readonly signal: AbortSignal }): Promise<unknown>
}

export class LeaderLoops<L extends Loop = Loop> {
  current: readonly L[] = []
  readonly #create: () => readonly L[]
  #term = new AbortController()
  #ended: Promise<unknown> = Promise.resolve()

  constructor(create: () => readonly L[]) {
    this.#create = create
  }

  /** Starts the first term. The last one ends with the test. */
  static start(t: Pick<Test, 'teardown'>, create: () => readonly Loop[]): LeaderLoops {
    const loops = new LeaderLoops(create)
    loops.elect()
    t.teardown(() => void loops.stop())
    return loops
  }

  get signal(): AbortSignal {
    return this.#term.signal
  }

  /** Starts a term, without waiting for the loops of the last one to end. */
  elect(): void {
    this.#term.abort()
    this.#term = new AbortController()
    setMaxListeners(0, this.signal) // every loop listens to it
    this.current = this.#create()
    this.#ended = Promise.all([this.#ended, ...this.current.map((loop) => loop.run(this.#term))])
  }

  /** Resolves when the loops of all terms have ended, for which virtual time may have to pass. */
  stop(): Promise<unknown> {
    this.#term.abort()
    return this.#ended
  }
}
