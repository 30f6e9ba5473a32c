// A data plane record as the leader keeps it: encoded once for all nodes that get it.

import { type DataPlaneKey, type DataPlaneRecord, dataPlaneKey } from '../../api/data-plane.ts'
import { expanded, type RecordRow, shortened } from '../../api/record-rows.ts'
import { digestOf } from '../../api/resumption.ts'
import { decode, encodeTransient } from '../../lib/encoding/codec.ts'
import { bytesOf, type Item, itemOf } from './assignments-frame.ts'

export interface RecordEntry {
  readonly key: DataPlaneKey
  /** The record, encoded in the compact form of api/record-rows.ts. */
  readonly item: Item
  readonly digest: number
  /** the node of a peer or of an end point; otherwise empty */
  readonly nodeId: string
}

export function recordEntry(record: DataPlaneRecord, nodeId: string): RecordEntry {
  const bytes = encodeTransient(shortened(record))
  return { key: dataPlaneKey(record), item: itemOf(bytes), digest: digestOf(bytes), nodeId }
}

const longForms = new WeakMap<RecordEntry, Item>()

/** The record encoded with its field names, for an older worker that cannot read the compact form. */
export function inLongForm(entry: RecordEntry): Item {
  const long =
    longForms.get(entry) ??
    itemOf(encodeTransient(expanded(decode(bytesOf(entry.item)) as DataPlaneRecord | RecordRow)))
  longForms.set(entry, long)
  return long
}

export function isSameEntry(a: RecordEntry | undefined, b: RecordEntry | undefined): boolean {
  return a?.item === b?.item
}
