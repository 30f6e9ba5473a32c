// The interface to Raft's disk: an ordered map of records with atomic batches and a sync. It lets the same storage code
// (raft-storage.ts), including recovery, run on LevelDB, in memory and on the simulator's faulty disk.

export type RecordOperation =
  | { readonly kind: 'put'; readonly key: string; readonly value: Uint8Array }
  | { readonly kind: 'delete'; readonly key: string }

export interface RecordWriteOptions {
  /** if true, the batch survives a crash once the promise has resolved */
  readonly sync: boolean
  /**
   * What happens if the disk is full. True: the write fails with RAFT_DISK_FULL, and the store stays usable. False: the
   * write may wait for free space.
   */
  readonly mayFail?: boolean
}

/** Keys are ASCII and sorted by their bytes. A `[from, to)` range excludes `to`. */
export interface RecordStore {
  /** @throws {CodedError} RAFT_STORAGE_LOCKED if another process uses the store; RAFT_STATE_LOST; RAFT_STORAGE_FAILED */
  open(): Promise<void>
  close(): Promise<void>
  /** Call this before `close`: writes that wait for free disk space then fail instead. */
  giveUp?(): void
  /** Returns the current record. A write is certain to be visible only after its promise has resolved. */
  get(key: string): Uint8Array | undefined
  /** Iterates records in key order, as they were when the iteration began. */
  range(from: string, to: string): AsyncIterable<readonly [key: string, value: Uint8Array]>
  /**
   * Writes all operations or none. Without `sync`, a crash of the machine may lose the batch and still keep later ones.
   * Parallel batches may be written in any order.
   * @throws {CodedError} RAFT_STORAGE_FAILED: it is unknown what is on disk, and no later write counts as durable;
   *   RAFT_DISK_FULL: only with `mayFail`
   */
  write(operations: readonly RecordOperation[], options: RecordWriteOptions): Promise<void>
}
