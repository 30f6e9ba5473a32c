// A node that hears that it was removed deletes its containers, so a follower has to be sure. A follower that catches up cannot tell how far
// it is behind, and may not know of the node's join yet. So it is sure only after a linearizable read that began after the node had called.

export class AbsentNodes {
  readonly #readIndex: () => Promise<unknown>
  /** false while the read is under way */
  readonly #isConfirmed = new Map<string, boolean>()

  constructor(readIndex: () => Promise<unknown>) {
    this.#readIndex = readIndex
  }

  /** Call this for a node that the store lacks. Returns false at first; the node then calls again. */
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
