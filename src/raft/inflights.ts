// The window of unanswered appends to one follower, limited by number and size.

interface Inflight {
  readonly lastIndex: number
  readonly sizeBytes: number
}

export class Inflights {
  readonly #maxCount: number
  readonly #maxBytes: number
  /** The appends, sorted by index. The first `#start` of them are already answered. */
  #queue: Inflight[] = []
  #start = 0
  #sizeBytes = 0

  constructor(maxCount: number, maxBytes: number) {
    this.#maxCount = maxCount
    this.#maxBytes = maxBytes
  }

  get full(): boolean {
    return this.#queue.length - this.#start >= this.#maxCount || this.#sizeBytes >= this.#maxBytes
  }

  get count(): number {
    return this.#queue.length - this.#start
  }

  add(lastIndex: number, sizeBytes: number): void {
    this.#queue.push({ lastIndex, sizeBytes })
    this.#sizeBytes += sizeBytes
  }

  /** Removes the appends up to `index` from the window, because an answer for `index` also answers all earlier appends. */
  freeTo(index: number): void {
    while (this.#start < this.#queue.length && this.#queue[this.#start]!.lastIndex <= index) {
      this.#sizeBytes -= this.#queue[this.#start]!.sizeBytes
      this.#start++
    }
    if (this.#start > 64 && this.#start * 2 > this.#queue.length) {
      this.#queue = this.#queue.slice(this.#start)
      this.#start = 0
    }
  }

  clear(): void {
    this.#queue = []
    this.#start = 0
    this.#sizeBytes = 0
  }
}
