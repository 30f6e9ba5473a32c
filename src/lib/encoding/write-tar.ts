// Writes a tar archive, in memory or as a stream.

import { END_OF_ARCHIVE, encodeHeader, paddingAfter, type WrittenHeader } from './tar-header.ts'

interface TarEntry {
  readonly name: string
  /** By default, an entry is a file that belongs to root, and only its owner can read it. */
  readonly attributes?: Partial<Omit<WrittenHeader, 'name' | 'size'>>
}

export interface TarFile extends TarEntry {
  readonly data: Uint8Array
}

export interface StreamedFile extends TarEntry {
  readonly sizeBytes: number
  readonly data: AsyncIterable<Uint8Array> | Iterable<Uint8Array>
}

/** @param wallMs the time of entries that have none of their own */
export function tarOf(files: readonly TarFile[], wallMs: number): Buffer {
  const pieces = files.flatMap((file) => [
    headerOf(file, file.data.length, wallMs),
    file.data,
    paddingAfter(file.data.length),
  ])
  return Buffer.concat([...pieces, END_OF_ARCHIVE])
}

/**
 * Produces a tar archive as a stream. It reads `files` only as fast as the caller reads the archive.
 * @throws the errors of `files`, or an Error if a file's size differs from its `sizeBytes`
 */
export async function* tarStream(
  files: AsyncIterable<StreamedFile | TarFile> | Iterable<StreamedFile | TarFile>,
  wallMs: number,
): AsyncIterable<Uint8Array> {
  for await (const file of files) {
    const { sizeBytes, data } = 'sizeBytes' in file ? file : { sizeBytes: file.data.length, data: [file.data] }
    yield headerOf(file, sizeBytes, wallMs)
    let leftBytes = sizeBytes
    for await (const chunk of data) {
      leftBytes -= chunk.length
      // A reader would take further bytes for the next header.
      if (leftBytes < 0) break
      yield chunk
    }
    if (leftBytes !== 0) throw new Error(`size mismatch: ${file.name} does not have ${sizeBytes} bytes`)
    yield paddingAfter(sizeBytes)
  }
  yield END_OF_ARCHIVE
}

function headerOf({ name, attributes }: TarEntry, size: number, wallMs: number): Buffer {
  const mtime = Math.floor(wallMs / 1000)
  return encodeHeader({ type: 'file', linkname: '', mode: 0o600, uid: 0, gid: 0, mtime, ...attributes, name, size })
}
