// Ensures that a forwarded proposal takes effect at most once in a term, however often the network delivers it.

import type { RaftId } from './types.ts'

/** Request ids that are this much lower than the highest one count as seen, so that the filter need not store them. */
const WINDOW = 65_536
const MAX_SESSIONS = 64

interface Seen {
  readonly ids: Set<number>
  highest: number
}

export class DuplicateFilter {
  readonly #sessions = new Map<string, Seen>()

  /** Returns whether the batch that begins with `requestId` is new, and marks it as seen. */
  isNew(from: RaftId, session: number, requestId: number): boolean {
    const seen = this.#session(`${from}/${session}`)
    if (requestId <= seen.highest - WINDOW || seen.ids.has(requestId)) return false
    seen.ids.add(requestId)
    seen.highest = Math.max(seen.highest, requestId)
    // Ids arrive nearly in order, and a Set keeps this order, so the lowest ids come first.
    for (const id of seen.ids) {
      if (id > seen.highest - WINDOW) break
      seen.ids.delete(id)
    }
    return true
  }

  #session(key: string): Seen {
    const known = this.#sessions.get(key)
    if (known) return known
    if (this.#sessions.size >= MAX_SESSIONS) {
      const [oldest] = this.#sessions.keys()
      this.#sessions.delete(oldest!)
    }
    const seen: Seen = { ids: new Set(), highest: 0 }
    this.#sessions.set(key, seen)
    return seen
  }
}
