// Remembers when problems began, and which slots were down. The store drops old tasks and runs, so the start of a long series of failures
// would otherwise keep moving forward.

import type { ProblemJson } from '../../api/observe/problems.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'

const FORGET_AFTER_MS = 24 * 3_600_000

/** A remembered outage is forgotten after this long without a check, because the slot may have served in between. */
const OUTAGE_GAP_MS = 5 * 60_000

const OF_STORE = new WeakMap<StoreView, Onsets>()

export class Onsets {
  readonly #known = new Map<string, { readonly since: string; readonly seenMs: number }>()
  /** by service id: the slots that had no serving task, or kept failing, when the service was last seen in trouble */
  readonly #outages = new Map<string, { readonly slots: ReadonlySet<string>; readonly seenMs: number }>()

  /** All readers of the list on one manager share one instance, so that they see the same times. */
  static of(store: StoreView): Onsets {
    const onsets = OF_STORE.get(store) ?? new Onsets()
    OF_STORE.set(store, onsets)
    return onsets
  }

  /** The service's slots that were down at the last call of `noteOutage`; undefined if none was, or that call is too long ago. */
  outage(serviceId: string, nowMs: number): ReadonlySet<string> | undefined {
    const known = this.#outages.get(serviceId)
    return known && nowMs - known.seenMs < OUTAGE_GAP_MS ? known.slots : undefined
  }

  noteOutage(serviceId: string, slots: readonly string[], nowMs: number): void {
    this.#outages.delete(serviceId)
    if (slots.length > 0) this.#outages.set(serviceId, { slots: new Set(slots), seenMs: nowMs })
    for (const [id, { seenMs }] of this.#outages) {
      if (nowMs - seenMs < OUTAGE_GAP_MS) break
      this.#outages.delete(id)
    }
  }

  /**
   * Returns the problem with the earliest known `Since`. If a problem with the same key was seen at or after this one's `Since`, both are
   * the same problem, and the remembered start is kept.
   */
  keep(problem: ProblemJson, nowMs: number): ProblemJson {
    const { Key, Since } = problem
    if (Since === '') return problem
    const known = this.#known.get(Key)
    const since = known && parseTime(Since) <= known.seenMs ? known.since : Since
    // Delete first, so that the map stays ordered by the time last seen.
    this.#known.delete(Key)
    this.#known.set(Key, { since, seenMs: nowMs })
    for (const [key, { seenMs }] of this.#known) {
      if (nowMs - seenMs < FORGET_AFTER_MS) break
      this.#known.delete(key)
    }
    return { ...problem, Since: since }
  }
}
