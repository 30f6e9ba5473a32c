// Adds a session and a request id to the data of a proposal, so that a RaftNode recognizes its own proposals when their
// entries are applied.

import { CodedError } from '../lib/errors.ts'
import { unknownFormat } from './record-codec.ts'

/**
 * Increase this when the envelope changes. A member that reads a newer format must stop, because it cannot apply the
 * entry.
 */
const ENVELOPE_FORMAT = 1
const HEADER_BYTES = 13

export const MAX_SESSION = 2 ** 48

export interface Envelope {
  /** random number that identifies one run of the proposing process */
  readonly session: number
  /** unique within the session */
  readonly requestId: number
  readonly data: Uint8Array
}

/** Layout: format (1 byte), session (6), request id (6), data. */
export function encodeEnvelope({ session, requestId, data }: Envelope): Uint8Array {
  const bytes = Buffer.allocUnsafeSlow(HEADER_BYTES + data.length)
  bytes[0] = ENVELOPE_FORMAT
  bytes.writeUIntBE(session, 1, 6)
  bytes.writeUIntBE(requestId, 7, 6)
  bytes.set(data, HEADER_BYTES)
  return bytes
}

/**
 * @throws {CodedError} RAFT_FORMAT_UNKNOWN, RAFT_MALFORMED: the node must stop, because it cannot skip a committed
 *   entry
 */
export function decodeEnvelope(index: number, bytes: Uint8Array): Envelope {
  const format = bytes[0]
  if (format !== undefined && format > ENVELOPE_FORMAT)
    throw unknownFormat(`the Raft entry ${index}`, format, ENVELOPE_FORMAT)
  if (format !== ENVELOPE_FORMAT || bytes.length < HEADER_BYTES)
    throw new CodedError('RAFT_MALFORMED', `the Raft entry ${index} has no valid proposal envelope`, {
      details: { index },
    })
  const view = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  return { session: view.readUIntBE(1, 6), requestId: view.readUIntBE(7, 6), data: view.subarray(HEADER_BYTES) }
}
