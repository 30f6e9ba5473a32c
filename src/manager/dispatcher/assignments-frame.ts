// Builds an `assignments` message from items that are already encoded: data plane records go to many nodes, but are
// encoded once. The result is the same as `encode` of the whole message.

import { type AssignedKey, DISPATCHER_PROTOCOL_VERSION } from '../../api/dispatcher.ts'
import type { UpdateSummary } from '../../api/resumption.ts'
import { encodeTransient } from '../../lib/codec.ts'

export interface AssignmentsFrame {
  readonly complete: boolean
  readonly more: boolean
  readonly quiet: boolean
  readonly sequence: number
  /** items as `encode` returns them */
  readonly set: readonly Uint8Array[]
  readonly removed: readonly AssignedKey[]
  readonly summary?: UpdateSummary | undefined
}

const FIXARRAY = 0x90
const ARRAY_16 = 0xdc
const ARRAY_32 = 0xdd

export function encodeAssignments(frame: AssignmentsFrame): Uint8Array {
  const { complete, more, quiet, sequence, set, removed, summary } = frame
  // `set` is the last field, so the last byte is its empty array, which the items replace.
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
  return Buffer.concat([head, arrayHeader(set.length), ...set])
}

function arrayHeader(length: number): Uint8Array {
  if (length < 16) return Uint8Array.of(FIXARRAY | length)
  const header = Buffer.alloc(length < 0x10000 ? 3 : 5)
  header[0] = length < 0x10000 ? ARRAY_16 : ARRAY_32
  if (length < 0x10000) header.writeUInt16BE(length, 1)
  else header.writeUInt32BE(length, 1)
  return header
}
