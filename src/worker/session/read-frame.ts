// Decodes the envelope of a message from a manager, in a session or on a standby connection.

import { DISPATCHER_PROTOCOL_VERSION } from '../../api/messages/dispatcher.ts'
import { decode } from '../../lib/encoding/codec.ts'

/**
 * Decodes a message. Only its kind is validated, so that a later version can add fields.
 * @throws {Error} if the message has another protocol version, or a kind that is not in `kinds`
 */
export function readFrame(bytes: Uint8Array, kinds: ReadonlySet<string>): unknown {
  const frame = decode(bytes)
  if (!Array.isArray(frame) || frame.length !== 2) throw new Error('malformed frame')
  if (frame[0] !== DISPATCHER_PROTOCOL_VERSION) throw new Error(`unknown protocol version ${String(frame[0])}`)
  const message: unknown = frame[1]
  const kind = typeof message === 'object' && message !== null && 'kind' in message ? message.kind : undefined
  if (typeof kind !== 'string' || !kinds.has(kind)) throw new Error(`unknown message ${String(kind)}`)
  return message
}
