// Builds an `assignments` message from items that are already encoded: data plane records go to many nodes, but are
// encoded once. The result is the same as `encode` of the whole message.

import { type AssignedKey, DISPATCHER_PROTOCOL_VERSION } from '../../api/messages/dispatcher.ts'
import { shortened } from '../../api/messages/record-rows.ts'
import { digestOf, type UpdateSummary } from '../../api/messages/resumption.ts'
import { type DataPlaneKey, type DataPlaneRecord, dataPlaneKey } from '../../api/networks/data-plane.ts'
import { encodeTransient } from '../../lib/encoding/codec.ts'

/**
 * An encoded value as a string with one character per byte. A `Buffer` of this small size would need twice the memory and be slower to
 * allocate.
 */
export type Item = string

export interface AssignmentsFrame {
  readonly complete: boolean
  readonly more: boolean
  readonly quiet: boolean
  readonly sequence: number
  readonly set: readonly Item[]
  readonly removed: readonly AssignedKey[]
  readonly summary?: UpdateSummary | undefined
}

const FIXARRAY = 0x90
const ARRAY_16 = 0xdc
const ARRAY_32 = 0xdd

export function itemOf(bytes: Uint8Array): Item {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')
}

function bytesOf(item: Item): Uint8Array {
  return Buffer.from(item, 'latin1')
}

export function encodeAssignments(frame: AssignmentsFrame): Uint8Array {
  const { complete, more, quiet, sequence, set, removed, summary } = frame
  // `set` is the last field, so the encoded message ends with the one byte of an empty array. That byte is replaced with the encoded items.
  const message = {
    kind: 'assignments',
    complete,
    more,
    quiet,
    sequence,
    removed,
    ...(summary && { summary }),
    set: [],
  }
  const head = encodeTransient([DISPATCHER_PROTOCOL_VERSION, message]).subarray(0, -1)
  return bytesOf(itemOf(head) + arrayHeader(set.length) + set.join(''))
}

function arrayHeader(length: number): Item {
  if (length < 16) return String.fromCharCode(FIXARRAY | length)
  const low = [(length >> 8) & 0xff, length & 0xff]
  if (length < 0x10000) return String.fromCharCode(ARRAY_16, ...low)
  return String.fromCharCode(ARRAY_32, length >>> 24, (length >> 16) & 0xff, ...low)
}

/** A data plane record as the leader keeps it: encoded once for all nodes that get it. */
export interface RecordEntry {
  readonly key: DataPlaneKey
  /** The record, encoded in the compact form of api/messages/record-rows.ts. */
  readonly item: Item
  readonly digest: number
  /** the node of a peer or of an end point; otherwise empty */
  readonly nodeId: string
}

export function recordEntry(record: DataPlaneRecord, nodeId: string): RecordEntry {
  const bytes = encodeTransient(shortened(record))
  return { key: dataPlaneKey(record), item: itemOf(bytes), digest: digestOf(bytes), nodeId }
}

export function isSameEntry(a: RecordEntry | undefined, b: RecordEntry | undefined): boolean {
  return a?.item === b?.item
}
