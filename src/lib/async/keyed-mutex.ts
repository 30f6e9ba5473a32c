// Runs the operations on each key one after another. An aborted command may still be cleaning up when its successor arrives.

export class KeyedMutex {
  /** the last operation on each key */
  readonly #last = new Map<string, Promise<unknown>>()

  async run<T>(key: string | readonly string[], work: () => Promise<T>): Promise<T> {
    const keys = [key].flat()
    const mine = Promise.allSettled(keys.flatMap((one) => this.#last.get(one) ?? [])).then(work)
    for (const one of keys) this.#last.set(one, mine)
    try {
      return await mine
    } finally {
      for (const one of keys) if (this.#last.get(one) === mine) this.#last.delete(one)
    }
  }

  async settled(): Promise<void> {
    await Promise.allSettled(this.#last.values())
  }
}
