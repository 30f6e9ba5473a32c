// Runs asynchronous functions one after another. Each starts when the previous function has ended, even with an error.

export class Mutex {
  #last: Promise<unknown> = Promise.resolve()
  #turns = 0

  /** The number of functions that were added so far. */
  get turns(): number {
    return this.#turns
  }

  /** Resolves or rejects like `work`. An error does not affect the functions that follow. */
  run<T>(work: () => Promise<T>): Promise<T> {
    this.#turns++
    const mine = this.#last.then(work)
    this.#last = mine.catch(() => {})
    return mine
  }

  /** Resolves when all functions that were added so far have ended. Never rejects. */
  async idle(): Promise<void> {
    await this.#last
  }
}
