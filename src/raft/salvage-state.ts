// Salvages a damaged store: finds the newest complete snapshot, and the log after it up to the first gap. Entries after a gap are left out,
// because they depend on the lost entries. Each record's authentication tag proves that it is unchanged.

import { CodedError } from '../lib/errors.ts'
import type { SnapshotRecord } from './kept-snapshots.ts'
import type { RecordCodec } from './record-codec.ts'
import {
  chunkKey,
  decodeEntry,
  decodeKept,
  decodeSnapshot,
  decodeState,
  entryKey,
  KEPT_RANGE,
  SNAPSHOT_KEY,
  STATE_KEY,
} from './stored-records.ts'
import type { Entry, StoredState } from './types.ts'

export interface SalvagedState {
  readonly state: StoredState
  /** the content of the snapshot */
  readonly chunks: readonly Uint8Array[]
}

type Read = <T>(key: string, decode: (plain: Uint8Array) => T) => T | undefined

/** Returns the readable state, which only `RaftNode.beginAnew` may use; undefined if no snapshot is complete. */
export function salvageState(records: ReadonlyMap<string, Uint8Array>, codec: RecordCodec): SalvagedState | undefined {
  const read: Read = (key, decode) => {
    const record = records.get(key)
    try {
      return record && decode(codec.open(key, record))
    } catch (error) {
      if (error instanceof CodedError) return undefined
      throw error
    }
  }
  const kept = [...records.keys()].filter((key) => key.startsWith(KEPT_RANGE[0]))
  const snapshots = [
    read(SNAPSHOT_KEY, decodeSnapshot),
    ...kept.map((key) => read(key, (plain) => decodeKept(key, plain))),
  ]
    .filter((snapshot) => snapshot !== undefined)
    .sort((a, b) => b.meta.index - a.meta.index)
  for (const snapshot of snapshots) {
    const keys = Array.from({ length: snapshot.chunkCount }, (_, chunk) => chunkKey(snapshot.generation, chunk))
    const chunks = keys.flatMap((key) => read(key, (plain) => [plain]) ?? [])
    if (chunks.length < keys.length) continue
    const { meta } = snapshot
    const entries = entriesAfter(snapshot, read)
    const term = Math.max(read(STATE_KEY, decodeState)?.hardState.term ?? 0, (entries.at(-1) ?? meta).term)
    return { state: { hardState: { term, vote: '', commit: meta.index }, snapshot: meta, entries }, chunks }
  }
  return undefined
}

function entriesAfter({ meta }: SnapshotRecord, read: Read): readonly Entry[] {
  const entries: Entry[] = []
  for (;;) {
    const last = entries.at(-1) ?? meta
    const key = entryKey(last.index + 1)
    const next = read(key, (plain) => decodeEntry(key, plain))
    if (next?.previousTerm !== last.term) return entries
    entries.push(next.entry)
  }
}
