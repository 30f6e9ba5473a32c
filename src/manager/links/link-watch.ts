// Notices a link that has stopped, although both nodes still reach the leader. TCP would take a quarter of an hour. A ping would not do:
// it waits behind the data of a slow reader, and passes where only large packets are lost.

import type { Flow } from '../../api/links/orders.ts'

/**
 * Reports are counted and not seconds, so a node or leader that stands still is not held against the link. They take less than a copy's
 * default pause, or the copy would fail as too slow.
 */
const STALLED_REPORTS = 3

export class LinkWatch {
  readonly #flows: [Flow | undefined, Flow | undefined] = [undefined, undefined]
  readonly #starved: [number, number] = [0, 0]

  /** Whether this end has long waited in vain for bytes that the other end has sent. */
  isStalledAfter(end: 0 | 1, flow: Flow): boolean {
    const isOwed = (this.#flows[1 - end]?.sentBytes ?? 0) > flow.receivedBytes
    const isStarved = isOwed && flow.isDrained && flow.receivedBytes === this.#flows[end]?.receivedBytes
    this.#flows[end] = flow
    this.#starved[end] = isStarved ? this.#starved[end] + 1 : 0
    return this.#starved[end] >= STALLED_REPORTS
  }
}
