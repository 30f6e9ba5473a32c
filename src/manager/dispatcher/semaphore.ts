// Limits how many calls run at the same time for each key. Further calls wait in order.

export class Semaphore {
  readonly #max: number
  readonly #active = new Map<string, number>()
  readonly #line = new Map<string, Set<() => void>>()

  constructor(max: number) {
    this.#max = max
  }

  /**
   * Runs `work` as soon as the limit for `key` allows it. If `signal` aborts before that, throws without running
   * `work`.
   */
  async pass<T>(key: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    while (this.#count(key) >= this.#max) await this.#wait(key, signal)
    if (signal.aborted) this.#callNext(key) // the next call runs in place of this one
    signal.throwIfAborted()
    this.#active.set(key, this.#count(key) + 1)
    try {
      return await work()
    } finally {
      const left = this.#count(key) - 1
      if (left > 0) this.#active.set(key, left)
      else this.#active.delete(key)
      this.#callNext(key)
    }
  }

  #callNext(key: string): void {
    const [next] = this.#line.get(key) ?? []
    next?.()
  }

  #count(key: string): number {
    return this.#active.get(key) ?? 0
  }

  #wait(key: string, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    const line = this.#line.get(key) ?? new Set()
    this.#line.set(key, line)
    return new Promise((resolve, reject) => {
      const leave = () => {
        line.delete(next)
        if (line.size === 0) this.#line.delete(key)
        signal.removeEventListener('abort', aborted)
      }
      const next = () => {
        leave()
        resolve()
      }
      const aborted = () => {
        leave()
        reject(signal.reason)
      }
      line.add(next)
      signal.addEventListener('abort', aborted, { once: true })
    })
  }
}
