// The bodies of the frames that describe a large file and its changes, and the comparison that makes them.

import { createHash } from 'node:crypto'
import { BLOCK_BYTES, type Block, DIGEST_BYTES, isZero } from './digests.ts'
import { frameOf, malformed } from './frames.ts'

/** The size of a page. A page that contains only zeros is not sent, and becomes a hole in the copy. */
export const PAGE_BYTES = 4096
/**
 * The arguments with which `find` selects large files. Smaller files are left to rsync, which is just as fast for them. So are files with
 * several hard links, which only rsync preserves.
 */
export const LARGE_FILE_TESTS = ['-type', 'f', '-size', '+4095k', '-links', '1']
/** Large files beyond this number, and those with longer paths, are left to rsync. */
export const MAX_LARGE_FILES = 10_000
export const MAX_PATH_BYTES = 1024
export const MAX_FILE_BYTES = 2 ** 32 * BLOCK_BYTES
const PAGES_PER_BLOCK = BLOCK_BYTES / PAGE_BYTES
const MAX_RUN_BLOCKS = 16
const RUN_HEAD_BYTES = 5
const ZERO_BLOCK = Buffer.alloc(BLOCK_BYTES)

export interface LargeFile {
  readonly path: string
  readonly sizeBytes: number
  /** the file's modification time in seconds since 1970, with nine decimals */
  readonly modified: string
}

/** A run of consecutive blocks. */
export interface Run {
  readonly position: number
  /** the data of each page; undefined for a page of zeros */
  readonly pages: readonly (Buffer | undefined)[]
}

export function fileFrame(path: string, sizeBytes: number, modifiedNs: bigint): readonly Buffer[] {
  const digits = String(modifiedNs < 0n ? -modifiedNs : modifiedNs).padStart(10, '0')
  const modified = `${modifiedNs < 0n ? '-' : ''}${digits.slice(0, -9)}.${digits.slice(-9)}`
  return frameOf('file', [Buffer.from(`${sizeBytes} ${modified} ${path}`, 'latin1')])
}

/** @throws {CodedError} MALFORMED, also for a path that would lead out of the copy */
export function parseFile(body: Buffer): LargeFile {
  const [, size, modified = '', path = ''] = /^(\d+) (-?\d{1,19}\.\d{9}) (.+)$/s.exec(body.toString('latin1')) ?? []
  const isName = (name: string): boolean => !['', '.', '..'].includes(name) && !name.includes('\0')
  if (!(Number(size) <= MAX_FILE_BYTES) || path.length > MAX_PATH_BYTES || !path.split('/').every(isName))
    throw malformed('an invalid file')
  return { path, sizeBytes: Number(size), modified }
}

/**
 * Parses the body of a `pages` frame. It consists of the index of the first block, the number of blocks, one byte per page that says
 * whether the page has data, and the data of those pages.
 */
export function parseRun(body: Buffer, sizeBytes: number): Run {
  if (body.length < RUN_HEAD_BYTES) throw malformed('invalid pages')
  const [position, blocks] = [body.readUInt32BE(0) * BLOCK_BYTES, body[4]!]
  let end = RUN_HEAD_BYTES + blocks * PAGES_PER_BLOCK
  const pages = [...body.subarray(RUN_HEAD_BYTES, end)].map((hasData) => {
    if (hasData) end += PAGE_BYTES
    return hasData ? body.subarray(end - PAGE_BYTES, end) : undefined
  })
  if (end !== body.length || blocks === 0 || position + (blocks - 1) * BLOCK_BYTES >= sizeBytes)
    throw malformed('invalid pages')
  return { position, pages }
}

/** A checksum of a file's content, computed from the digests of its non-zero blocks. It does not cover the file's size. */
export class Checksum {
  readonly #hash = createHash('sha256')

  add(blocks: readonly Block[]): void {
    this.#hash.update(Buffer.concat(blocks.map(({ digest }) => digest)))
  }

  result(): Buffer {
    return this.#hash.digest()
  }
}

type Changed = Pick<Block, 'index' | 'data'>

/** Compares the sender's blocks of one file with the receiver's digests. A block that one side omits is all zeros on that side. */
export class Comparison {
  readonly #theirs: Buffer
  readonly #checksum = new Checksum()
  /** the offset of the receiver's next digest in `#theirs` */
  #at = 0

  constructor(theirs: Buffer) {
    if (theirs.length % DIGEST_BYTES !== 0) throw malformed('invalid digests')
    this.#theirs = theirs
  }

  /** Yields the frames for the next blocks. The frames share memory with the blocks' data. */
  *take(blocks: readonly Block[]): Generator<readonly Buffer[]> {
    this.#checksum.add(blocks)
    const changed: Changed[] = []
    for (const block of blocks) {
      yield* this.#emptiedBefore(block.index)
      const isKnown = this.#nextIndex() === block.index
      if (!isKnown || block.digest.compare(this.#theirs, this.#at, this.#at + DIGEST_BYTES) !== 0) changed.push(block)
      if (isKnown) this.#at += DIGEST_BYTES
    }
    if (changed.length > 0) yield runFrames(changed)
  }

  *finish(sizeBytes: number): Generator<readonly Buffer[]> {
    yield* this.#emptiedBefore(Math.ceil(sizeBytes / BLOCK_BYTES))
    yield frameOf('checksum', [this.#checksum.result()])
  }

  *#emptiedBefore(end: number): Generator<readonly Buffer[]> {
    while (this.#nextIndex() < end) {
      const emptied: Changed[] = []
      for (; this.#nextIndex() < end && emptied.length < MAX_RUN_BLOCKS; this.#at += DIGEST_BYTES)
        emptied.push({ index: this.#nextIndex(), data: ZERO_BLOCK })
      yield runFrames(emptied)
    }
  }

  #nextIndex(): number {
    return this.#at < this.#theirs.length ? this.#theirs.readUInt32BE(this.#at) : Number.POSITIVE_INFINITY
  }
}

/** Groups consecutive blocks into runs. The runs share memory with the blocks' data. */
export function runsOf(blocks: readonly Changed[]): readonly Run[] {
  const runs: { readonly position: number; readonly pages: (Buffer | undefined)[] }[] = []
  for (const [at, { index, data }] of blocks.entries()) {
    const continues =
      blocks[at - 1]?.index === index - 1 && runs.at(-1)!.pages.length < MAX_RUN_BLOCKS * PAGES_PER_BLOCK
    if (!continues) runs.push({ position: index * BLOCK_BYTES, pages: [] })
    for (let start = 0; start < BLOCK_BYTES; start += PAGE_BYTES) {
      const page = data.subarray(start, start + PAGE_BYTES)
      runs.at(-1)!.pages.push(isZero(page) ? undefined : page)
    }
  }
  return runs
}

function runFrames(blocks: readonly Changed[]): readonly Buffer[] {
  return runsOf(blocks).flatMap(({ position, pages }) => {
    const head = Buffer.alloc(RUN_HEAD_BYTES)
    head.writeUInt8(pages.length / PAGES_PER_BLOCK, head.writeUInt32BE(position / BLOCK_BYTES))
    const hasData = Buffer.from(pages.map((page) => (page ? 1 : 0)))
    return frameOf('pages', [head, hasData, ...pages.filter((page) => page !== undefined)])
  })
}
