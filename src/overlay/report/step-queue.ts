// Runs one step at a time. All changes that arrive during a step are merged into the next step.

import type { DataPlaneKey } from '../../api/networks/data-plane.ts'

interface Waiter {
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

export class StepQueue {
  readonly #step: (keys: readonly DataPlaneKey[] | undefined) => Promise<void>
  #dirty = new Map<string, DataPlaneKey>()
  #all = false
  #waiters: Waiter[] = []
  #running: Promise<void> | undefined
  #isRunning = false

  /** @param step applies the records with these keys; `undefined`: all records */
  constructor(step: (keys: readonly DataPlaneKey[] | undefined) => Promise<void>) {
    this.#step = step
  }

  /** True if the last step failed: the next step must then apply all records. */
  get isBehind(): boolean {
    return this.#all
  }

  /**
   * Requests a step for the records with these keys. Resolves when that step has ended.
   * @param keys `undefined`: all records
   * @throws errors of that step
   */
  take(keys: readonly DataPlaneKey[] | undefined): Promise<void> {
    if (keys) for (const key of keys) this.#dirty.set(`${key.kind}/${key.id}`, key)
    else this.#all = true
    return new Promise((resolve, reject) => {
      this.#waiters.push({ resolve, reject })
      if (!this.#isRunning) this.#running = this.#run()
    })
  }

  /** Resolves when no step is running. Never throws. */
  async settled(): Promise<void> {
    await this.#running
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#waiters.length > 0) {
      const waiters = this.#waiters
      const keys = this.#all ? undefined : [...this.#dirty.values()]
      this.#waiters = []
      this.#dirty = new Map()
      this.#all = false
      try {
        await this.#step(keys)
        for (const { resolve } of waiters) resolve()
      } catch (error) {
        this.#all = true // the step may have been applied in part
        for (const { reject } of waiters) reject(error)
      }
    }
    this.#isRunning = false
  }
}
