// Keeps a number of replaced snapshots, so that an administrator can restore an earlier state.

import type { SnapshotMeta } from './types.ts'

/** The most snapshots that can be kept, even if a higher number is requested. */
const MAX_KEPT_SNAPSHOTS = 100

export interface SnapshotRecord {
  readonly meta: SnapshotMeta
  readonly generation: number
  readonly chunkCount: number
  readonly sizeBytes: number
}

export interface KeptSnapshot extends SnapshotRecord {
  /** wall time at which a newer snapshot replaced this one */
  readonly replacedMs: number
}

export class KeptSnapshots {
  /** the kept snapshots, oldest first */
  #kept: readonly KeptSnapshot[] = []
  #limit = 0

  /** Adds the snapshots that were found on disk. Until `setLimit` is called, their number is the limit. */
  restore(kept: readonly KeptSnapshot[]): void {
    this.#kept = kept
    this.#limit = Math.max(this.#limit, kept.length)
  }

  get list(): readonly KeptSnapshot[] {
    return this.#kept
  }

  /** Keeps a snapshot that a newer one has replaced. Returns undefined if the limit is 0. */
  add(replaced: SnapshotRecord, replacedMs: number): KeptSnapshot | undefined {
    if (this.#limit === 0) return undefined
    const kept = { ...replaced, replacedMs }
    this.#kept = [...this.#kept, kept]
    return kept
  }

  setLimit(count: number): void {
    this.#limit = Math.min(Math.max(0, count), MAX_KEPT_SNAPSHOTS)
  }

  /** Removes and returns the oldest snapshots, as many as exceed the limit. */
  takeSurplus(): readonly KeptSnapshot[] {
    const surplus = this.#kept.slice(0, Math.max(0, this.#kept.length - this.#limit))
    this.#kept = this.#kept.slice(surplus.length)
    return surplus
  }
}
