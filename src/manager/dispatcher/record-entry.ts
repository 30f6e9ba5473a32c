// A data plane record as the leader keeps it: encoded once for all nodes that get it.

import { type DataPlaneKey, type DataPlaneRecord, dataPlaneKey } from '../../api/data-plane.ts'
import { digestOf } from '../../api/resumption.ts'
import { encode } from '../../lib/codec.ts'

export interface RecordEntry {
  readonly key: DataPlaneKey
  readonly bytes: Uint8Array
  readonly digest: number
  /** the node of a peer or of an end point; otherwise empty */
  readonly nodeId: string
}

export function recordEntry(record: DataPlaneRecord, nodeId: string): RecordEntry {
  const bytes = encode(record)
  return { key: dataPlaneKey(record), bytes, digest: digestOf(bytes), nodeId }
}

export function isSameEntry(a: RecordEntry | undefined, b: RecordEntry | undefined): boolean {
  return a === b || (a !== undefined && b !== undefined && Buffer.compare(a.bytes, b.bytes) === 0)
}
