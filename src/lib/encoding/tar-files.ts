// Reads a tar stream of a user's files. Unlike read-tar.ts, it keeps the bytes of names, and needs no stream for each file.

import { BLOCK_BYTES, decodeExtension, decodeHeader, paddingAfter, type TarHeader } from './tar-header.ts'
import { TarInput } from './tar-input.ts'

export interface ArchivedFile {
  readonly header: TarHeader
  /** What has not been read when the next file is requested is skipped. */
  readonly body: AsyncIterable<Buffer>
}

/** The same limit as in Go's archive/tar. */
const EXTENSION_BYTES = 1024 * 1024

/** @throws {Error} if the archive is damaged or cut off, even between two files, or its stream fails; so does a `body` */
export async function* tarFiles(archive: AsyncIterable<Buffer>): AsyncIterable<ArchivedFile> {
  const input = new TarInput(archive[Symbol.asyncIterator]())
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
