// Encodes all messages and stored records as MessagePack. Each record contains the names of its fields, so that it can
// be decoded alone. (msgpackr can also leave the names out of later records.)

import { Packr, Unpackr } from 'msgpackr'
import { CodedError, errorMessage } from '../errors.ts'

const OPTIONS = { useRecords: false, encodeUndefinedAsNil: false, int64AsType: 'number' } as const
const packr = new Packr({ ...OPTIONS, copyBuffers: true })
const viewing = new Unpackr({ ...OPTIONS, copyBuffers: false })

export function encode(value: unknown): Uint8Array {
  // msgpackr returns a view of its buffer pool; without a copy, a small message would keep the whole pool in memory.
  return new Uint8Array(packr.pack(value))
}

/** Like `encode`, but returns a view of the pool instead of a copy. For bytes that are used immediately and not kept. */
export function encodeTransient(value: unknown): Uint8Array {
  return packr.pack(value)
}

/**
 * Decodes data from a peer or a disk. Bytes in the result are copies. The caller has to validate the result.
 * @throws {CodedError} MALFORMED if the bytes are not MessagePack
 */
export function decode(bytes: Uint8Array): unknown {
  return unpack(packr, bytes)
}

/** Like `decode`, but bytes in the result are views of the input instead of copies, so they must not be kept. */
export function decodeTransient(bytes: Uint8Array): unknown {
  return unpack(viewing, bytes)
}

function unpack(decoder: Unpackr, bytes: Uint8Array): unknown {
  try {
    return decoder.unpack(bytes)
  } catch (error) {
    throw new CodedError('MALFORMED', `malformed message: ${errorMessage(error)}`, { cause: error })
  }
}
