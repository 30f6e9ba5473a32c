// Lets calls that wait for a mutex next to each other share one turn. No call waits for others to arrive, and none overtakes other work.

import type { Mutex } from './mutex.ts'

interface Turn<Item> {
  readonly items: Item[]
  /** `Mutex.turns` when this turn was added. */
  readonly number: number
  /** Resolves with the errors of the items that have failed. */
  readonly errors: Promise<ReadonlyMap<Item, unknown>>
}

export class SharedTurns<Item> {
  readonly #mutex: Mutex
  readonly #work: (items: readonly Item[]) => Promise<void>
  #waiting: Turn<Item> | undefined

  /** @param work if it fails for several items, it is repeated for each of them alone, so that no item fails because of another */
  constructor(mutex: Mutex, work: (items: readonly Item[]) => Promise<void>) {
    this.#mutex = mutex
    this.#work = work
  }

  /** Resolves when `work` is done for the item. @throws the error of `work` for this item alone */
  async run(item: Item): Promise<void> {
    const turn = this.#waiting?.number === this.#mutex.turns ? this.#waiting : this.#addTurn()
    turn.items.push(item)
    const errors = await turn.errors
    if (errors.has(item)) throw errors.get(item)
  }

  #addTurn(): Turn<Item> {
    const items: Item[] = []
    const errors = this.#mutex.run(() => {
      if (this.#waiting?.items === items) this.#waiting = undefined
      return this.#errorsOf(items)
    })
    this.#waiting = { items, number: this.#mutex.turns, errors }
    return this.#waiting
  }

  async #errorsOf(items: readonly Item[]): Promise<ReadonlyMap<Item, unknown>> {
    const errors = new Map<Item, unknown>()
    if (items.length > 1) {
      try {
        await this.#work(items)
        return errors
      } catch {
        // The attempts below tell which item has caused the error.
      }
    }
    for (const item of items) await this.#work([item]).catch((error: unknown) => errors.set(item, error))
    return errors
  }
}
