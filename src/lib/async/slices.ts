// Splits long computations into slices. Between the slices, the event loop runs other work, so that the process can answer requests.

import { type Clock, sleep, type Timer } from '../time/clock.ts'

/** A computation that returns T and may pause at each `yield`. */
export type Steps<T> = Generator<undefined, T, undefined>

export const SLICE_MS = 10

/**
 * Runs all steps. Other work runs after each slice and may change data, so `steps` must not rely on data that other
 * work changes.
 */
export async function inSlices<T>(steps: Steps<T>, clock: Clock, sliceMs = SLICE_MS): Promise<T> {
  let endMs = clock.nowMs() + sliceMs
  for (;;) {
    const step = steps.next()
    if (step.done) return step.value
    if (clock.nowMs() < endMs) continue
    await sleep(clock, 0)
    endMs = clock.nowMs() + sliceMs
  }
}

/** Runs all steps without a pause. */
export function atOnce<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next()
    if (step.done) return step.value
  }
}

/** Runs many small jobs in arrival order, for at most one time slice in each turn of the event loop. */
export class SlicedQueue {
  readonly #clock: Clock
  readonly #sliceMs: number
  readonly #jobs = new Set<() => void>()
  #timer: Timer | undefined

  constructor(clock: Clock, sliceMs = SLICE_MS) {
    this.#clock = clock
    this.#sliceMs = sliceMs
  }

  get size(): number {
    return this.#jobs.size
  }

  /** Queues a job, which runs in a later turn of the event loop. A job that is already queued keeps its position. */
  add(job: () => void): void {
    this.#jobs.add(job)
    this.#timer ??= this.#clock.setTimer(0, () => this.#run())
  }

  /** Removes a job from the queue, and returns whether it was queued. */
  delete(job: () => void): boolean {
    return this.#jobs.delete(job)
  }

  #run(): void {
    const endMs = this.#clock.nowMs() + this.#sliceMs
    let left = this.#jobs.size
    for (const job of this.#jobs) {
      this.#jobs.delete(job)
      job()
      if (--left === 0 || this.#clock.nowMs() >= endMs) break
    }
    this.#timer = this.#jobs.size > 0 ? this.#clock.setTimer(0, () => this.#run()) : undefined
  }
}
