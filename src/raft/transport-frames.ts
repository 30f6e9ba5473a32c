// Encodes and decodes the frames that Raft's connections carry. A frame is an array that begins with a format version
// and its kind. The first frame of a connection names the sender and the receiver.

import { decode, encode } from '../lib/encoding/codec.ts'
import { decodeMessage, encodeMessage, malformed } from './message-codec.ts'
import { unknownFormat } from './record-codec.ts'
import type { Message, RaftId } from './types.ts'

const FRAME_FORMAT = 1

/** Close code of a connection after a malformed frame. */
export const CLOSE_MALFORMED = 4400
/** Close code: the dialed process is not the expected member. */
export const CLOSE_WRONG_MEMBER = 4404
/** Close code: the dialing member was removed from the cluster. */
export const CLOSE_REMOVED = 4410
/** Close code: the receiver does not know the frame's format. */
export const CLOSE_FORMAT = 4426

/** The first frame of the dialing side. `address` is where other members can reach `from`; empty if unknown. */
export interface Hello {
  readonly kind: 'hello'
  readonly from: RaftId
  readonly to: RaftId
  readonly address: string
  /** the sender's `PeerLevels.own`; 0.9.0 neither sends nor reads it */
  readonly level?: number
}

export type Frame =
  | Hello
  | { readonly kind: 'messages'; readonly messages: readonly Message[] }
  /**
   * The content of a snapshot is sent as `chunk` frames, followed by `end`. `count` is the number of chunks that were
   * sent (`end`) or processed so far (`consumed`).
   */
  | { readonly kind: 'chunk'; readonly chunk: Uint8Array }
  | { readonly kind: 'end'; readonly count: number }
  | { readonly kind: 'consumed'; readonly count: number }
  | { readonly kind: 'installed' }
  | { readonly kind: 'failed'; readonly code: string }
  /** Sent by the dialing side to check that its peer still answers. */
  | { readonly kind: 'ping' }
  /** The answer to a ping and to a hello. `session` changes when the peer's process restarts. */
  | { readonly kind: 'pong'; readonly session: number }

/** The position in this list is the code of the kind on the wire, so add new kinds only at the end. */
const KINDS: readonly Frame['kind'][] = [
  'hello',
  'messages',
  'chunk',
  'end',
  'consumed',
  'installed',
  'failed',
  'ping',
  'pong',
]

/** Encodes all frames except those with Raft messages: see `encodeMessages`. */
export function encodeFrame(frame: Exclude<Frame, { kind: 'messages' }>): Uint8Array {
  const head = [FRAME_FORMAT, KINDS.indexOf(frame.kind)]
  switch (frame.kind) {
    case 'hello':
      return encode([...head, frame.from, frame.to, frame.address, ...(frame.level === undefined ? [] : [frame.level])])
    case 'chunk':
      return encode([...head, frame.chunk])
    case 'end':
    case 'consumed':
      return encode([...head, frame.count])
    case 'installed':
    case 'ping':
      return encode(head)
    case 'pong':
      return encode([...head, frame.session])
    case 'failed':
      return encode([...head, frame.code])
  }
}

export function encodeMessages(messages: readonly Message[]): Uint8Array {
  return encode([FRAME_FORMAT, KINDS.indexOf('messages'), messages.map(encodeMessage)])
}

/**
 * Decodes and checks a frame. Raft messages on the wire do not contain `from` and `to`, so the caller passes the ids
 * from the connection's first frame.
 * @throws {CodedError} RAFT_MALFORMED; RAFT_FORMAT_UNKNOWN for a peer of a newer version
 */
export function decodeFrame(bytes: Uint8Array, from: RaftId, to: RaftId): Frame {
  let fields: unknown
  try {
    fields = decode(bytes)
  } catch (error) {
    throw malformed('not MessagePack', error)
  }
  if (!Array.isArray(fields)) throw malformed('no array')
  const [format, kindIndex, first, second, third, fourth] = fields as readonly unknown[]
  if (format !== FRAME_FORMAT) {
    if (typeof format === 'number' && format > FRAME_FORMAT)
      throw unknownFormat(`a Raft frame from ${from}`, format, FRAME_FORMAT)
    throw malformed('no format version')
  }
  const kind = typeof kindIndex === 'number' ? KINDS[kindIndex] : undefined
  switch (kind) {
    case 'hello':
      if (!isText(first) || !isText(second) || !isText(third)) throw malformed(kind)
      return { kind, from: first, to: second, address: third, ...(typeof fourth === 'number' && { level: fourth }) }
    case 'messages':
      if (!Array.isArray(first)) throw malformed(kind)
      return { kind, messages: first.map((fields: unknown) => decodeMessage(fields, from, to)) }
    case 'chunk':
      if (!(first instanceof Uint8Array)) throw malformed(kind)
      return { kind, chunk: first }
    case 'end':
    case 'consumed':
      if (!Number.isSafeInteger(first)) throw malformed(kind)
      return { kind, count: first as number }
    case 'installed':
    case 'ping':
      return { kind }
    case 'pong':
      if (!Number.isSafeInteger(first)) throw malformed(kind)
      return { kind, session: first as number }
    case 'failed':
      if (!isText(first)) throw malformed(kind)
      return { kind, code: first }
    case undefined:
      throw malformed('unknown kind of frame')
  }
}

const MAX_TEXT = 1_000

function isText(value: unknown): value is string {
  return typeof value === 'string' && value.length <= MAX_TEXT
}
