// Reads a tar archive, from memory or from a stream.

import { PassThrough, type Readable } from 'node:stream'
import { finished, pipeline } from 'node:stream/promises'
import { extract, type Headers } from 'tar-stream'

export interface TarEntry {
  readonly name: string
  readonly isFile: boolean
  readonly data: Buffer
}

/** tar-stream recurses for each empty block in a chunk, so passing the whole archive as one chunk could exhaust the stack. */
const PIECE_BYTES = 64 * 1024

/** @throws {Error} if the archive is damaged */
export async function readTar(archive: Uint8Array): Promise<readonly TarEntry[]> {
  const found: TarEntry[] = []
  const entries = extract()
  entries.on('entry', ({ name, type }, body, next) => {
    const chunks: Buffer[] = []
    body.on('data', (chunk: Buffer) => chunks.push(chunk))
    body.on('end', () => {
      found.push({ name, isFile: type === 'file', data: Buffer.concat(chunks) })
      next()
    })
  })
  await pipeline(pieces(archive), entries)
  return found
}

export interface StreamedEntry {
  readonly header: Headers
  /** Read the body completely or not at all before requesting the next entry. */
  readonly body: AsyncIterable<Buffer>
}

/**
 * Reads the entries of an archive from a stream.
 * @throws {Error} if the archive is damaged or its stream fails; an entry's `body` that is being read throws the same error
 */
export async function* tarEntries(archive: AsyncIterable<Uint8Array>): AsyncIterable<StreamedEntry> {
  const [entries, found] = [extract(), new PassThrough({ objectMode: true })]
  let body: PassThrough | undefined
  entries.on('entry', (...entry) => found.write(entry))
  pipeline(archive, entries).then(
    () => found.end(),
    (error: unknown) => {
      for (const stream of [found, body]) stream?.on('error', () => {}).destroy(error as Error)
    },
  )
  try {
    for await (const [header, source, next] of found as AsyncIterable<[Headers, Readable, () => void]>) {
      // The archive may have failed while this entry was on its way here, and its body would then never end.
      if (found.errored) throw found.errored
      body = source.pipe(new PassThrough())
      yield { header, body }
      await finished(body.resume())
      next()
    }
  } finally {
    entries.destroy()
  }
}

function* pieces(bytes: Uint8Array): Iterable<Uint8Array> {
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) yield bytes.subarray(at, at + PIECE_BYTES)
}
