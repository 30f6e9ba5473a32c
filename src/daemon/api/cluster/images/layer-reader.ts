// Computes the digests of a layer's file and of its unpacked content, while the file is streamed.

import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { PassThrough, type Transform } from 'node:stream'
import { finished } from 'node:stream/promises'
import { createGunzip } from 'node:zlib'

const GZIP = Buffer.from([0x1f, 0x8b])
const ZSTD = Buffer.from([0x28, 0xb5, 0x2f, 0xfd])

/** Hashes one layer while `pass` streams it. The public fields are valid only after `pass` has ended. */
export class LayerReader {
  digest = ''
  /** the digest of the unpacked layer; undefined for a layer compressed with zstd, which Node 20 cannot unpack */
  diffId: string | undefined
  unpackedBytes = 0
  readonly #maxBytes: number
  readonly #tooLarge: () => Error

  /** @param maxBytes limit for the unpacked content */
  constructor(maxBytes: number, tooLarge: () => Error) {
    this.#maxBytes = maxBytes
    this.#tooLarge = tooLarge
  }

  async *pass(chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
    const [file, content] = [createHash('sha256'), createHash('sha256')]
    let unpacker: { readonly stream: Transform; readonly ended: Promise<void> } | undefined
    let isZstd = false
    const begin = (start: Buffer): NonNullable<typeof unpacker> => {
      const begins = (magic: Buffer): boolean => start.subarray(0, magic.length).equals(magic)
      isZstd = begins(ZSTD)
      const stream: Transform = begins(GZIP) ? createGunzip() : new PassThrough()
      stream.on('data', (chunk: Buffer) => {
        content.update(chunk)
        this.unpackedBytes += chunk.length
        if (this.unpackedBytes > this.#maxBytes) stream.destroy(this.#tooLarge())
      })
      const ended = finished(stream)
      ended.catch(() => {}) // it is awaited later
      return { stream, ended }
    }
    for await (const chunk of withWholeMagic(chunks)) {
      unpacker ??= begin(chunk)
      const { stream, ended } = unpacker
      file.update(chunk)
      if (stream.destroyed) await ended
      else if (!stream.write(chunk)) await once(stream, 'drain')
      yield chunk
    }
    unpacker?.stream.end()
    await unpacker?.ended
    this.digest = `sha256:${file.digest('hex')}`
    this.diffId = isZstd ? undefined : `sha256:${content.digest('hex')}`
  }
}

/** Joins the first chunks until they are long enough to show the compression's magic number, or the file ends. */
async function* withWholeMagic(chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
  let start: Buffer | undefined = Buffer.alloc(0)
  for await (const chunk of chunks) {
    const next: Buffer = start ? Buffer.concat([start, chunk]) : chunk
    start = start && next.length < ZSTD.length ? next : undefined
    if (!start) yield next
  }
  if (start?.length) yield start
}
