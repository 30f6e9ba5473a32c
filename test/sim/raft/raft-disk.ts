// A simulated disk: writes complete late and in order. A crash loses writes that were not synced, except for a random number of the first
// ones.

import type { Ready } from '../../../src/raft/core-types.ts'
import type { Entry, HardState, SnapshotMeta, StoredState } from '../../../src/raft/types.ts'
import type { RegisterState } from './raft-registers.ts'

export interface StoredSnapshot {
  readonly meta: SnapshotMeta
  readonly state: RegisterState
}

export type DiskWrite =
  | { readonly kind: 'ready'; readonly ready: Ready; readonly restored: StoredSnapshot | undefined }
  /** A snapshot of the member's own state; entries before `firstKept` are deleted. */
  | { readonly kind: 'snapshot'; readonly snapshot: StoredSnapshot; readonly firstKept: number }

export class SimDisk {
  #image: Image
  /** not synced yet, oldest first */
  #queue: DiskWrite[] = []

  constructor(stored: StoredState, state: RegisterState) {
    const { hardState, snapshot, entries } = stored
    this.#image = new Image(hardState, { meta: snapshot, state }, entries)
  }

  get stored(): StoredState {
    return this.#image.stored
  }

  get snapshot(): StoredSnapshot {
    return this.#image.snapshot
  }

  /** The content when every write is complete. */
  view(): Image {
    return this.#queue.reduce((image, write) => image.after(write), this.#image)
  }

  submit(write: DiskWrite): void {
    this.#queue.push(write)
  }

  /** Completes the oldest write. */
  complete(): DiskWrite {
    const write = this.#queue.shift()!
    this.#image = this.#image.after(write)
    return write
  }

  /** Takes a snapshot of the synced content. The result sets the disk back to it. */
  freeze(): () => void {
    const image = this.#image
    return () => {
      this.#image = image
    }
  }

  /** @param below chooses how many of the unsynced writes survive */
  crash(below: (bound: number) => number): void {
    for (let survivors = below(this.#queue.length + 1); survivors > 0; survivors--) this.complete()
    this.#queue = []
  }
}

class Image {
  readonly hardState: HardState
  readonly snapshot: StoredSnapshot
  readonly entries: readonly Entry[]

  constructor(hardState: HardState, snapshot: StoredSnapshot, entries: readonly Entry[]) {
    this.hardState = hardState
    this.snapshot = snapshot
    this.entries = entries
  }

  get stored(): StoredState {
    return { hardState: this.hardState, snapshot: this.snapshot.meta, entries: this.entries }
  }

  get snapshotIndex(): number {
    return this.snapshot.meta.index
  }

  entryAt(index: number): Entry | undefined {
    const first = this.entries[0]
    return first && this.entries[index - first.index]
  }

  termAt(index: number): number {
    if (index === this.snapshot.meta.index) return this.snapshot.meta.term
    return this.entryAt(index)?.term ?? 0
  }

  after(write: DiskWrite): Image {
    if (write.kind === 'snapshot') {
      return new Image(this.hardState, write.snapshot, this.#between(write.firstKept, Infinity))
    }
    const { ready, restored } = write
    const kept = restored ? [] : this.#between(0, ready.entries[0]?.index ?? Infinity)
    const entries = ready.entries.length > 0 ? [...kept, ...ready.entries] : kept
    return new Image(ready.hardState ?? this.hardState, restored ?? this.snapshot, entries)
  }

  #between(from: number, before: number): readonly Entry[] {
    const first = this.entries[0]?.index ?? 0
    return this.entries.slice(Math.max(from - first, 0), Math.max(before - first, 0))
  }
}
