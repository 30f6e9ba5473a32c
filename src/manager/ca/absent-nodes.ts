// Confirms that a node is really absent from the store, because a node that is told it was removed deletes its containers. A follower that
// is catching up may not have seen the node's join yet. So it relies only on a linearizable read that began after the node's request.

export class AbsentNodes {
  readonly #readIndex: () => Promise<unknown>
  /** by node id: false while the linearizable read for that node is under way, true after it */
  readonly #isConfirmed = new Map<string, boolean>()

  constructor(readIndex: () => Promise<unknown>) {
    this.#readIndex = readIndex
  }

  /** Call this for a node that is not in the store. The first call starts the read and returns false; the node then retries. */
  isConfirmed(nodeId: string): boolean {
    const known = this.#isConfirmed.get(nodeId)
    if (known !== undefined) return known
    this.#isConfirmed.set(nodeId, false)
    this.#readIndex().then(
      () => this.#isConfirmed.set(nodeId, true),
      () => this.#isConfirmed.delete(nodeId),
    )
    return false
  }
}
