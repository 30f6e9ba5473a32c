// Reads a file in blocks, and gives each a digest: AES-GCM's tag of the block (GMAC), which is three times as fast as SHA-256. A container
// that knew the key could write two blocks with one digest. So each transfer has a new key, and no digest leaves the two nodes.

import { createCipheriv, type KeyObject } from 'node:crypto'
import { type FileHandle, statfs } from 'node:fs/promises'
import { FILE_ARGUMENT, startProgram } from '../../../lib/process/program.ts'

/** The size of a block. Smaller blocks would save traffic, but pause containers for longer, because each digest has a fixed cost. */
export const BLOCK_BYTES = 64 * 1024
export const KEY_BYTES = 16
/** The size of a digest: the block's index in four bytes, followed by the block's AES-GCM tag. */
export const DIGEST_BYTES = 20
/** The limit for the digests of one file, which is enough for 256 GiB of data. */
export const MAX_DIGESTS_BYTES = DIGEST_BYTES * 4 * 1024 * 1024
/** The number of blocks in one read. Each pass over a file has two buffers of this size, which stay until the next full collection. */
const BLOCKS_PER_READ = 16
const NONCE = Buffer.alloc(12)
const ZEROS = Buffer.alloc(BLOCK_BYTES)

export interface Block {
  readonly index: number
  /** the block's content; the last block of a file is padded with zeros */
  readonly data: Buffer
  readonly digest: Buffer
}

/** @param data at most one block */
export function isZero(data: Buffer): boolean {
  return ZEROS.compare(data, 0, data.length, 0, data.length) === 0
}

/** Yields the non-zero blocks in order, in batches, without reading holes. Their `data` is valid only until the next batch. */
export async function* readBlocks(
  file: FileHandle,
  sizeBytes: number,
  key: KeyObject,
  signal: AbortSignal,
): AsyncGenerator<readonly Block[]> {
  const reads = readsOf(await dataRanges(file, sizeBytes, signal), sizeBytes)
  const buffers = [0, 1].map(() => Buffer.allocUnsafeSlow(BLOCKS_PER_READ * BLOCK_BYTES))
  const readNext = async (): Promise<{ readonly first: number; readonly data: Buffer } | undefined> => {
    const { value: range } = reads.next()
    if (!range) return undefined
    const [first, length] = [range.start / BLOCK_BYTES, range.end - range.start]
    const data = buffers.reverse()[0]!.subarray(0, Math.ceil(length / BLOCK_BYTES) * BLOCK_BYTES)
    await readFully(file, data.subarray(0, length), range.start)
    return { first, data: data.fill(0, length) }
  }
  // Another thread reads the next part while this one computes digests.
  for (let read = await readNext(); read; ) {
    signal.throwIfAborted()
    const next = readNext()
    next.catch(() => {}) // the caller may stop before it needs that part
    const blocks: Block[] = []
    for (let at = 0; at * BLOCK_BYTES < read.data.length; at++) {
      const [index, data] = [read.first + at, read.data.subarray(at * BLOCK_BYTES, (at + 1) * BLOCK_BYTES)]
      if (!isZero(data)) blocks.push({ index, data, digest: digestOf(index, data, key) })
    }
    if (blocks.length > 0) yield blocks
    read = await next
  }
}

/** Fills `into` from the file, beginning at `position`. Bytes beyond the end of the file are read as zeros. */
export async function readFully(file: FileHandle, into: Buffer, position: number): Promise<void> {
  for (let at = 0; at < into.length; ) {
    const { bytesRead } = await file.read(into, at, into.length - at, position + at)
    if (bytesRead === 0) return void into.fill(0, at)
    at += bytesRead
  }
}

/** Splits the ranges into reads that start at block boundaries and do not overlap. */
function* readsOf(ranges: readonly Range[], sizeBytes: number): Generator<Range, undefined> {
  let start = 0
  for (const range of ranges) {
    start = Math.max(start, Math.floor(range.start / BLOCK_BYTES) * BLOCK_BYTES)
    const last = Math.min(sizeBytes, Math.ceil(range.end / BLOCK_BYTES) * BLOCK_BYTES)
    while (start < last) {
      const end = Math.min(last, start + BLOCKS_PER_READ * BLOCK_BYTES)
      yield { start, end }
      start = end
    }
  }
}

function digestOf(index: number, data: Buffer, key: KeyObject): Buffer {
  const cipher = createCipheriv('aes-128-gcm', key, NONCE).setAAD(data)
  cipher.final()
  const digest = Buffer.allocUnsafe(DIGEST_BYTES)
  cipher.getAuthTag().copy(digest, digest.writeUInt32BE(index))
  return digest
}

/** Holes are looked for only if they add up to this size. Reading smaller ones takes less time than starting tar. */
const MIN_HOLES_BYTES = 1024 * 1024
const MAX_MAP_BYTES = 4 * 1024 * 1024
const HEADER_BYTES = 512
/**
 * File systems on which a file with 0 blocks really is one hole: ext4, XFS, Btrfs and tmpfs. Others, such as FUSE, may report 0 blocks for
 * any file, and tar would then take its data for a hole.
 */
const COUNTING_FILE_SYSTEMS = [0xef53, 0x58465342, 0x9123683e, 0x01021994]
const FLAGS = ['--create', '--file=-', '--format=posix', '--sparse', '--sparse-version=0.1', '--dereference']

export interface Range {
  readonly start: number
  /** the first byte after the range */
  readonly end: number
}

/** @param blocks as `stat` counts them */
export function hasHoles(sizeBytes: number, blocks: number): boolean {
  return sizeBytes - blocks * 512 >= MIN_HOLES_BYTES
}

/** The ranges of the file that are not holes, in order. If tar cannot find them, the whole file is one range. */
async function dataRanges(file: FileHandle, sizeBytes: number, signal: AbortSignal): Promise<readonly Range[]> {
  const { blocks } = await file.stat()
  if (blocks === 0 && COUNTING_FILE_SYSTEMS.includes((await statfs(`/proc/self/fd/${file.fd}`)).type)) return []
  const header = blocks > 0 && hasHoles(sizeBytes, blocks) ? await firstHeader(file, signal) : ''
  const numbers = /\d GNU\.sparse\.map=([\d,]+)\n/.exec(header)?.[1]?.split(',').map(Number)
  if (!numbers) return [{ start: 0, end: sizeBytes }]
  const ranges: Range[] = []
  for (let at = 0; at + 1 < numbers.length; at += 2)
    if (numbers[at + 1]! > 0) ranges.push({ start: numbers[at]!, end: numbers[at]! + numbers[at + 1]! })
  return ranges
}

/**
 * Node.js has no SEEK_HOLE to find the holes of a file without reading them. GNU tar has, and writes what it has found into the first
 * header of an archive ("PAX 0.1" in its manual). This returns that header.
 */
async function firstHeader(file: FileHandle, signal: AbortSignal): Promise<string> {
  const { child, ended } = startProgram('tar', [...FLAGS, FILE_ARGUMENT], { signal, file })
  let text = ''
  let length = MAX_MAP_BYTES
  try {
    for await (const chunk of child.stdout as AsyncIterable<Buffer>) {
      if (text === '' && chunk.length >= HEADER_BYTES)
        length = Math.min(length, HEADER_BYTES + Number.parseInt(chunk.toString('latin1', 124, 136), 8))
      text += chunk.toString('latin1')
      if (text.length >= length) break
    }
  } finally {
    child.kill()
    await ended.catch(() => signal.throwIfAborted())
  }
  return text.slice(0, length)
}
