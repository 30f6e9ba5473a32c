// Encodes the frames of `/bulk` connections. Data frames bypass the general codec, because it allocates a new buffer for each copy, and
// garbage collection of these buffers would take half of a manager's CPU time while it relays a volume.

import { decode, encode } from '../../lib/encoding/codec.ts'
import { CodedError } from '../../lib/errors.ts'
import { DISPATCHER_PROTOCOL_VERSION, type StreamFrame } from './dispatcher.ts'

/** MessagePack's type byte for binary data with a 32-bit length */
const BIN_32 = 0xc6
/**
 * The constant bytes at the start of every data frame, up to the data's length. They come from encoding a frame with `data: 0`, and
 * replacing the last byte, which is that 0, with BIN_32.
 */
const DATA_PREFIX = Buffer.from([
  ...encode([DISPATCHER_PROTOCOL_VERSION, { kind: 'data', data: 0 }]).slice(0, -1),
  BIN_32,
])
const DATA_AT = DATA_PREFIX.length + 4

export function encodeFrame(frame: StreamFrame): Uint8Array {
  if (frame.kind !== 'data') return encode([DISPATCHER_PROTOCOL_VERSION, frame])
  const { buffer, byteOffset, length } = frame.data
  // Relayed data is still preceded in its buffer by the header that it arrived with, so the frame can be reused without a copy.
  const arrived = byteOffset >= DATA_AT ? Buffer.from(buffer, byteOffset - DATA_AT, DATA_AT + length) : undefined
  if (arrived && isDataFrame(arrived)) return arrived
  const bytes = Buffer.allocUnsafe(DATA_AT + length)
  bytes.writeUInt32BE(length, DATA_PREFIX.copy(bytes))
  bytes.set(frame.data, DATA_AT)
  return bytes
}

/**
 * Decodes a frame. The data of a data frame may share its memory with `message`.
 * @throws {CodedError} MALFORMED
 */
export function decodeFrame(message: Uint8Array): StreamFrame {
  const bytes = Buffer.from(message.buffer, message.byteOffset, message.length)
  if (isDataFrame(bytes)) return { kind: 'data', data: bytes.subarray(DATA_AT) }
  const frame = decode(bytes)
  const body: unknown = Array.isArray(frame) && frame[0] === DISPATCHER_PROTOCOL_VERSION ? frame[1] : undefined
  if (typeof body === 'object' && body !== null && 'kind' in body) return body as StreamFrame
  throw new CodedError('MALFORMED', 'malformed stream frame')
}

function isDataFrame(bytes: Buffer): boolean {
  if (bytes.length < DATA_AT || DATA_PREFIX.compare(bytes, 0, DATA_PREFIX.length) !== 0) return false
  return bytes.readUInt32BE(DATA_PREFIX.length) === bytes.length - DATA_AT
}
