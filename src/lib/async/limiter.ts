// Limits the number of parallel operations. Further operations wait in order. Operations of the kind 'finish', such as
// starting a created container, go before those of the kind 'begin', such as creating one.

export class Limiter {
  readonly #max: number
  #active = 0
  readonly #finishing: (() => void)[] = []
  readonly #beginning: (() => void)[] = []

  constructor(max: number) {
    this.#max = max
  }

  async run<T>(work: 'begin' | 'finish', task: () => Promise<T>): Promise<T> {
    const line = work === 'finish' ? this.#finishing : this.#beginning
    if (this.#active >= this.#max) await new Promise<void>((resolve) => line.push(resolve))
    else this.#active++
    try {
      return await task()
    } finally {
      // Hand the slot directly to the next waiting operation, so that no new operation can take it.
      const next = this.#finishing.shift() ?? this.#beginning.shift()
      if (next) next()
      else this.#active--
    }
  }
}
