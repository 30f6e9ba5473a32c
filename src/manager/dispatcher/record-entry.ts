// A data plane record as the leader keeps it: encoded once for all nodes that get it.

import { type DataPlaneKey, type DataPlaneRecord, dataPlaneKey } from '../../api/data-plane.ts'
import { expanded, type RecordRow, shortened } from '../../api/record-rows.ts'
import { digestOf } from '../../api/resumption.ts'
import { decode, encode } from '../../lib/codec.ts'

export interface RecordEntry {
  readonly key: DataPlaneKey
  /** in the short form */
  readonly bytes: Uint8Array
  readonly digest: number
  /** the node of a peer or of an end point; otherwise empty */
  readonly nodeId: string
}

export function recordEntry(record: DataPlaneRecord, nodeId: string): RecordEntry {
  const bytes = encode(shortened(record))
  return { key: dataPlaneKey(record), bytes, digest: digestOf(bytes), nodeId }
}

const longForms = new WeakMap<Uint8Array, Uint8Array>()

/** The `bytes` of an entry for an older worker, which knows no rows. */
export function inLongForm(bytes: Uint8Array): Uint8Array {
  const long = longForms.get(bytes) ?? encode(expanded(decode(bytes) as DataPlaneRecord | RecordRow))
  longForms.set(bytes, long)
  return long
}

export function isSameEntry(a: RecordEntry | undefined, b: RecordEntry | undefined): boolean {
  return a === b || (a !== undefined && b !== undefined && Buffer.compare(a.bytes, b.bytes) === 0)
}
