// Splits long computations into slices. Between the slices, the event loop runs other work, so that the process can answer requests.

import { type Clock, sleep } from './clock.ts'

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
