// Encodes all messages and stored records as MessagePack. Each record contains the names of its fields, so that it can
// be decoded alone. (msgpackr can also leave the names out of later records.) Decoded bytes are copies, not views of
// the input.

import { Packr } from 'msgpackr'
import { CodedError, errorMessage } from './errors.ts'

const packr = new Packr({ useRecords: false, encodeUndefinedAsNil: false, copyBuffers: true, int64AsType: 'number' })

export function encode(value: unknown): Uint8Array {
  // msgpackr returns a view of its buffer pool; without a copy, a small message would keep the whole pool in memory.
  return new Uint8Array(packr.pack(value))
}

/** Like `encode` without its copy, for bytes that are used at once and not kept. */
export function encodeTransient(value: unknown): Uint8Array {
  return packr.pack(value)
}

/**
 * Decodes data from a peer or a disk. The caller has to validate the result.
 * @throws {CodedError} MALFORMED if the bytes are not MessagePack
 */
export function decode(bytes: Uint8Array): unknown {
  try {
    return packr.unpack(bytes)
  } catch (error) {
    throw new CodedError('MALFORMED', `malformed message: ${errorMessage(error)}`, { cause: error })
  }
}
