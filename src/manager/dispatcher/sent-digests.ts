// Tracks the digests that were sent to a worker in its session (api/resumption.ts). Pure bookkeeping.

import { type Digests, type Holdings, OBJECTS } from '../../api/resumption.ts'

export class SentDigests {
  #sent: ReadonlyMap<string, number> = new Map()

  /**
   * Call this before sending a worker all its assignments. Returns the sections that the worker already has, which can be left out. If any
   * task status differs, the worker gets its objects again, so that it can compare each status with its own.
   * @param holdings what the worker says it has; if undefined, it gets everything
   * @param statuses the `statusDigest` of the node's tasks in the store
   */
  begin(current: ReadonlyMap<string, number>, holdings: Holdings | undefined, statuses: number): ReadonlySet<string> {
    const isCurrent = ([section, digest]: Digests[number]): boolean =>
      current.get(section) === digest && (section !== OBJECTS || holdings?.statuses === statuses)
    this.#sent = new Map(holdings?.digests.filter(isCurrent))
    return new Set(this.#sent.keys())
  }

  /** Returns the digests that the worker lacks, and records them as sent. */
  take(current: ReadonlyMap<string, number>): Digests {
    const changed: [string, number][] = []
    for (const [section, digest] of current)
      if ((this.#sent.get(section) ?? 0) !== digest) changed.push([section, digest])
    for (const [section, digest] of this.#sent) if (digest !== 0 && !current.has(section)) changed.push([section, 0])
    this.#sent = current
    return changed
  }
}
