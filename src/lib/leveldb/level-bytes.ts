// The basics of LevelDB's file formats: file names, varints and checksums.

import { CodedError } from '../errors.ts'

/** One version of a key; the version with the highest `sequence` is current. */
export interface LevelVersion {
  readonly key: string
  readonly sequence: number
  /** the key's value; undefined if this version deletes the key */
  readonly value: Uint8Array | undefined
}

const CHECKSUM_MASK = 0xa282ead8

/** Reads the fields of a record in order. Every method throws LEVEL_MALFORMED at the end of the bytes. */
export class LevelBytes {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get hasMore(): boolean {
    return this.#at < this.#bytes.length
  }

  take(count: number): Buffer {
    if (this.#at + count > this.#bytes.length) throw malformedLevel()
    this.#at += count
    return this.#bytes.subarray(this.#at - count, this.#at)
  }

  byte(): number {
    const byte = this.#bytes[this.#at++]
    if (byte === undefined) throw malformedLevel()
    return byte
  }

  varint(): number {
    let value = 0
    for (let factor = 1; factor < 2 ** 64; factor *= 128) {
      const byte = this.byte()
      value += (byte & 127) * factor
      if (byte < 128) return value
    }
    throw malformedLevel()
  }

  /** Reads length-prefixed bytes. */
  sized(): Buffer {
    return this.take(this.varint())
  }
}

export function malformedLevel(): CodedError {
  return new CodedError('LEVEL_MALFORMED', 'malformed record of LevelDB')
}

export function levelChecksum(bytes: Uint8Array): number {
  const crc = crc32c(bytes)
  return (((crc >>> 15) | (crc << 17)) + CHECKSUM_MASK) >>> 0
}

export function levelName(number: number, kind: 'log' | 'ldb'): string {
  return `${String(number).padStart(6, '0')}.${kind}`
}

/** The numbers of the write-ahead logs or tables among `names`, in ascending order. */
export function levelNumbers(names: readonly string[], kind: 'log' | 'ldb'): readonly number[] {
  return names
    .filter((name) => name === levelName(Number.parseInt(name, 10), kind))
    .map((name) => Number.parseInt(name, 10))
    .sort((a, b) => a - b)
}

const REVERSED_POLYNOMIAL = 0x82f63b78

const TABLE: Int32Array = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ REVERSED_POLYNOMIAL : crc >>> 1
  return crc
})

/** CRC-32C (Castagnoli, RFC 3720 appendix B.4), the checksum of LevelDB's files. Node.js has only the CRC-32 of zlib. */
export function crc32c(bytes: Uint8Array): number {
  let crc = -1
  for (let at = 0; at < bytes.length; at++) crc = TABLE[(crc ^ bytes[at]!) & 0xff]! ^ (crc >>> 8)
  return ~crc >>> 0
}
