// The Ready batches that are on their way to the disk, in order, and what each of them makes durable.

import { assert } from '../lib/errors.ts'

interface Write {
  readonly seq: number
  /**
   * index of the last entry that this write makes durable, 0 if none; `cutAfter` lowers it when entries are replaced
   */
  logEnd: number
  /** the term of this member's vote for itself if this write makes that vote durable; otherwise 0 */
  readonly ownVoteTerm: number
}

export class WriteQueue {
  #writes: Write[] = []
  #lastSeq = 0

  get empty(): boolean {
    return this.#writes.length === 0
  }

  nextSeq(): number {
    return ++this.#lastSeq
  }

  push(write: Write): void {
    this.#writes.push(write)
  }

  /**
   * Call this when the entries after `index` were replaced in memory. The pending writes have the old entries, so their completion must not
   * mark the new ones as durable.
   */
  cutAfter(index: number): void {
    for (const write of this.#writes) write.logEnd = Math.min(write.logEnd, index)
  }

  /** Removes and returns the writes that are durable now. */
  takeUpTo(seq: number): readonly Write[] {
    assert(seq <= this.#lastSeq, `Ready ${seq} was never handed out`)
    const done = this.#writes.filter((write) => write.seq <= seq)
    this.#writes = this.#writes.filter((write) => write.seq > seq)
    return done
  }
}
