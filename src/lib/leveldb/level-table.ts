// Reads LevelDB's tables (LevelDB's doc/table_format.md): blocks, each followed by its compression (1 byte) and checksum (4), and a footer
// that points to two indexes of all other blocks.

import { LevelBytes, type LevelVersion, levelChecksum, malformedLevel } from './level-bytes.ts'

const FOOTER_BYTES = 48
const MAGIC = '57fb808b247547db'
const TRAILER_BYTES = 5
const SNAPPY = 1
/** A key in a table ends with its kind (1 byte) and its sequence number (7). */
const KEY_SUFFIX_BYTES = 8

/** @throws {CodedError} LEVEL_MALFORMED unless every block's checksum is correct */
export function checkLevelTable(file: Buffer): void {
  if (file.subarray(-MAGIC.length / 2).toString('hex') !== MAGIC) throw malformedLevel()
  for (const list of listsOf(file)) for (const block of listed(file, checked(list))) checked(block)
}

/**
 * The table's blocks that contain keys and values. Their checksums are not verified.
 * @throws {CodedError} LEVEL_MALFORMED
 */
export function dataBlocks(file: Buffer): Iterable<Buffer> {
  return listed(file, listsOf(file)[1])
}

/** @throws {CodedError} LEVEL_MALFORMED */
export function* blockVersions(block: Buffer): Iterable<LevelVersion> {
  for (const [key, value] of entriesOf(block)) {
    const end = key.length - KEY_SUFFIX_BYTES
    if (end < 0) throw malformedLevel()
    yield {
      key: key.toString('utf8', 0, end),
      sequence: key.readUIntLE(end + 1, 6),
      value: key[end] === 0 ? undefined : value,
    }
  }
}

function listsOf(file: Buffer): readonly [filters: Buffer, data: Buffer] {
  const footer = new LevelBytes(file.subarray(-FOOTER_BYTES))
  return [blockAt(file, footer), blockAt(file, footer)]
}

function* listed(file: Buffer, list: Buffer): Iterable<Buffer> {
  for (const [, place] of entriesOf(list)) yield blockAt(file, new LevelBytes(place))
}

/** Returns the block whose offset and size `place` holds, together with the block's trailer. */
function blockAt(file: Buffer, place: LevelBytes): Buffer {
  const fields = new LevelBytes(file)
  fields.take(place.varint())
  return fields.take(place.varint() + TRAILER_BYTES)
}

function checked(block: Buffer): Buffer {
  if (levelChecksum(block.subarray(0, -4)) !== block.readUInt32LE(block.length - 4)) throw malformedLevel()
  return block
}

function* entriesOf(block: Buffer): Iterable<readonly [key: Buffer, value: Buffer]> {
  const stored = block.subarray(0, -TRAILER_BYTES)
  const content = block.at(-TRAILER_BYTES) === SNAPPY ? uncompress(stored) : stored
  if (content.length < 4) throw malformedLevel()
  const offsetsBytes = 4 * (content.readUInt32LE(content.length - 4) + 1)
  let key = Buffer.alloc(0)
  for (const fields = new LevelBytes(content.subarray(0, -offsetsBytes)); fields.hasMore; ) {
    const [sharedBytes, ownBytes, valueBytes] = [fields.varint(), fields.varint(), fields.varint()]
    key = Buffer.concat([key.subarray(0, sharedBytes), fields.take(ownBytes)])
    yield [key, fields.take(valueBytes)]
  }
}

/** Decompresses Snappy data (its format_description.txt), which consists of literals and copies of earlier output. */
function uncompress(compressed: Buffer): Buffer {
  const fields = new LevelBytes(compressed)
  const sizeBytes = fields.varint()
  const number = (bytes: number): number => fields.take(bytes).readUIntLE(0, bytes)
  // Rejects an impossible size: three compressed bytes expand to at most 64.
  if (sizeBytes > compressed.length * 32) throw malformedLevel()
  const plain = Buffer.alloc(sizeBytes)
  for (let at = 0; at < sizeBytes; ) {
    const tag = fields.byte()
    const [kind, high] = [tag & 3, tag >> 2]
    if (kind === 0) {
      at += fields.take((high < 60 ? high : number(high - 59)) + 1).copy(plain, at)
      continue
    }
    const distance = kind === 1 ? (tag >> 5) * 256 + fields.byte() : number(kind === 2 ? 2 : 4)
    if (distance === 0 || distance > at) throw malformedLevel()
    for (const end = at + (kind === 1 ? (high & 7) + 4 : high + 1); at < end; at++) plain[at] = plain[at - distance]!
  }
  return plain
}
