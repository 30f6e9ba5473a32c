/**
 * Takes most end points and peers out of a simulated worker's assignments, after they have arrived and before they are decoded. The
 * leader's work stays the same. A thousand agents that keep all their records need 1.7 GiB, and its collection makes them miss heartbeats.
 */
import type { Connection, Dialer } from '../../src/lib/net/connection.ts'

const START = Buffer.from('\xa4kind\xabassignments', 'latin1')
/** after the frame's array, the protocol's version and the head of the message's map */
const START_AT = 5
const ARRAY_32 = 0xdd

export function thinningDialer(dialer: Dialer): Dialer {
  return {
    async dial(options): Promise<Connection> {
      const connection = await dialer.dial(options)
      const listen = connection.listen.bind(connection)
      connection.listen = ({ onMessage, onClose }) =>
        listen({ onMessage: (bytes) => onMessage(thinned(bytes)), onClose })
      return connection
    },
  }
}

/** The first row of a message stays, so that the agent has its own peer record, and confirms each message as it would otherwise. */
export function thinned(message: Uint8Array): Uint8Array {
  const bytes = Buffer.from(message.buffer, message.byteOffset, message.length)
  if (!START.equals(bytes.subarray(START_AT, START_AT + START.length))) return message
  // `set` is the last field.
  const setAt = skip(bytes, START_AT, 2 * bytes.readUInt16BE(START_AT - 2) - 1)
  const kept: Buffer[] = []
  let hasRow = false
  for (let at = setAt + headOf(bytes, setAt).size; at < bytes.length; ) {
    const end = skip(bytes, at, 1)
    const isRow = bytes[at]! >> 4 === 0x9
    if (!isRow || !hasRow) kept.push(bytes.subarray(at, end))
    hasRow ||= isRow
    at = end
  }
  const header = Buffer.of(ARRAY_32, 0, 0, 0, 0)
  header.writeUInt32BE(kept.length, 1)
  return Buffer.concat([bytes.subarray(0, setAt), header, ...kept])
}

/** The position after `count` values of MessagePack. */
function skip(bytes: Buffer, from: number, count: number): number {
  let at = from
  for (let left = count; left > 0; left--) {
    const { size, members } = headOf(bytes, at)
    at += size
    left += members
  }
  return at
}

/** The size of a value without its members, and the number of these. */
function headOf(bytes: Buffer, at: number): { readonly size: number; readonly members: number } {
  const type = bytes[at]!
  if (type >= 0xa0 && type < 0xc0) return { size: 1 + (type & 0x1f), members: 0 }
  if (type >= 0x90 && type < 0xa0) return { size: 1, members: type & 0xf }
  if (type >= 0x80 && type < 0x90) return { size: 1, members: 2 * (type & 0xf) }
  const { size = 1, lengthBytes = 0, membersEach = 0 } = TYPES.get(type) ?? {}
  const length = lengthBytes > 0 ? bytes.readUIntBE(at + 1, lengthBytes) : 0
  return { size: size + lengthBytes + (membersEach === 0 ? length : 0), members: membersEach * length }
}

/** The types that need more than their first byte. */
const TYPES = new Map<number, { readonly size?: number; readonly lengthBytes?: number; readonly membersEach?: number }>(
  [
    ...[1, 2, 4].flatMap((lengthBytes, at) => [0xc4, 0xd9].map((first) => [first + at, { lengthBytes }] as const)),
    ...[4, 8, 1, 2, 4, 8, 1, 2, 4, 8].map((bytes, at) => [0xca + at, { size: 1 + bytes }] as const),
    ...[1, 2, 4, 8, 16].map((bytes, at) => [0xd4 + at, { size: 2 + bytes }] as const),
    ...[2, 4].map((lengthBytes, at) => [0xdc + at, { lengthBytes, membersEach: 1 }] as const),
    ...[2, 4].map((lengthBytes, at) => [0xde + at, { lengthBytes, membersEach: 2 }] as const),
  ],
)
