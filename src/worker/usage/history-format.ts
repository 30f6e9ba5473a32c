// File format of a node's usage history: the format's number, a SHA-256 of the body, and the body in MessagePack.

import { createHash } from 'node:crypto'
import { decode, encodeTransient } from '../../lib/encoding/codec.ts'
import { CodedError } from '../../lib/errors.ts'
import type { StoredHistory } from './usage-history.ts'

export interface SavedHistory {
  /** The time of saving, both on the history's own time axis (see usage-monitor.ts) and on the wall clock. */
  readonly axisMs: number
  readonly wallMs: number
  readonly history: StoredHistory
}

/** Raise this number when the tiers or fields of a Track change. */
const FORMAT = 1
const BODY_AT = 1 + 32

export function encodeHistory(saved: SavedHistory): Uint8Array {
  const body = encodeTransient(saved)
  return Buffer.concat([Uint8Array.of(FORMAT), digest(body), body])
}

/** @throws {CodedError} USAGE_HISTORY_UNREADABLE */
export function decodeHistory(bytes: Uint8Array): SavedHistory {
  const body = bytes.subarray(BODY_AT)
  if (!digest(body).equals(bytes.subarray(1, BODY_AT))) throw unreadable('the file is damaged')
  if (bytes[0] !== FORMAT) throw unreadable(`the file has format ${bytes[0]}, and this version knows ${FORMAT}`)
  return decode(body) as SavedHistory
}

function digest(body: Uint8Array): Buffer {
  return createHash('sha256').update(body).digest()
}

function unreadable(reason: string): CodedError {
  return new CodedError('USAGE_HISTORY_UNREADABLE', reason)
}
