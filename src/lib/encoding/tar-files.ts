// Reads a tar stream of a user's files. Unlike read-tar.ts, it keeps the bytes of names, and needs no stream for each file.

import { BLOCK_BYTES, decodeExtension, decodeHeader, paddingAfter, type TarHeader } from './tar-header.ts'

export interface ArchivedFile {
  readonly header: TarHeader
  /** What has not been read when the next file is requested is skipped. */
  readonly body: AsyncIterable<Buffer>
}

/** The same limit as in Go's archive/tar. */
const EXTENSION_BYTES = 1024 * 1024

/** @throws {Error} if the archive is damaged or cut off, even between two files, or its stream fails; so does a `body` */
export async function* tarFiles(archive: AsyncIterable<Buffer>): AsyncIterable<ArchivedFile> {
  const input = new Input(archive[Symbol.asyncIterator]())
  let extension: Partial<TarHeader> = {}
  for (;;) {
    const own = decodeHeader(await input.take(BLOCK_BYTES))
    if (!own) return await input.drain()
    if (own.type === 'pax' || own.type === 'long-name' || own.type === 'long-link') {
      if (own.size > EXTENSION_BYTES) throw new Error('the archive has a header of more than 1 MiB')
      const body = await input.take(own.size + paddingAfter(own.size).length)
      extension = { ...extension, ...decodeExtension(own.type, body.subarray(0, own.size)) }
      continue
    }
    const header = { ...own, ...extension }
    extension = {}
    const sizeBytes = header.type === 'file' || header.type === 'other' ? header.size : 0
    const end = input.offset + sizeBytes
    yield { header, body: input.upTo(end) }
    const next = end + paddingAfter(sizeBytes).length
    while (input.offset < next) await input.some(next - input.offset)
  }
}

class Input {
  readonly #chunks: AsyncIterator<Buffer>
  #rest: Buffer = Buffer.alloc(0)
  #offset = 0

  constructor(chunks: AsyncIterator<Buffer>) {
    this.#chunks = chunks
  }

  get offset(): number {
    return this.#offset
  }

  async some(mostBytes: number): Promise<Buffer> {
    while (this.#rest.length === 0) {
      const next = await this.#chunks.next()
      if (next.done) throw new Error('the archive is cut off')
      this.#rest = next.value
    }
    const taken = this.#rest.subarray(0, mostBytes)
    this.#rest = this.#rest.subarray(taken.length)
    this.#offset += taken.length
    return taken
  }

  async take(sizeBytes: number): Promise<Buffer> {
    const parts: Buffer[] = []
    for (const end = this.#offset + sizeBytes; this.#offset < end; ) parts.push(await this.some(end - this.#offset))
    return parts.length === 1 ? parts[0]! : Buffer.concat(parts)
  }

  async *upTo(end: number): AsyncIterable<Buffer> {
    while (this.#offset < end) yield await this.some(end - this.#offset)
  }

  /** A sender may still report a failure after the archive's end. */
  async drain(): Promise<void> {
    while (!(await this.#chunks.next()).done);
  }
}
