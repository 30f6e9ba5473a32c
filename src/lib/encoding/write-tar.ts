// Writes a tar archive, in memory or as a stream. The files belong to root, and only their owner can read them.

import { type Headers, pack } from 'tar-stream'

export interface TarFile {
  readonly name: string
  readonly data: Uint8Array
}

export interface StreamedFile {
  readonly name: string
  readonly sizeBytes: number
  readonly data: AsyncIterable<Uint8Array> | Iterable<Uint8Array>
}

/** 8 GiB, the smallest size that a tar header's size field cannot hold. tar-stream would write a wrong, smaller size. */
const LARGE_BYTES = 8 ** 11

export function tarOf(files: readonly TarFile[], wallMs: number): Buffer {
  const archive = pack()
  for (const { name, data } of files) archive.entry(headerOf(name, data.length, wallMs), Buffer.from(data))
  archive.finalize()
  return archive.read() as Buffer
}

/**
 * Produces a tar archive as a stream. It reads `files` only as fast as the caller reads the archive.
 * @throws the errors of `files`, or an Error if a file's size differs from its `sizeBytes`
 */
export async function* tarStream(
  files: AsyncIterable<StreamedFile | TarFile> | Iterable<StreamedFile | TarFile>,
  wallMs: number,
): AsyncIterable<Buffer> {
  const archive = pack()
  function* written(): Iterable<Buffer> {
    for (let bytes = archive.read(); bytes !== null; bytes = archive.read()) yield bytes
  }
  for await (const file of files) {
    const { name, sizeBytes, data } =
      'sizeBytes' in file ? file : { ...file, sizeBytes: file.data.length, data: [file.data] }
    let onEnd: (error?: Error | null) => void
    const entry = archive.entry(headerOf(name, sizeBytes, wallMs), (error) => onEnd(error))
    for await (const chunk of data) {
      entry.write(chunk)
      yield* written()
    }
    await new Promise<void>((resolve, reject) => {
      onEnd = (error) => (error ? reject(error) : resolve())
      entry.end()
    })
  }
  archive.finalize()
  yield* written()
}

function headerOf(name: string, size: number, wallMs: number): Headers {
  return { name, size, mode: 0o600, mtime: new Date(wallMs), ...(size >= LARGE_BYTES && { pax: { size } }) }
}
