// Reads a tar archive that is in memory.

import { pipeline } from 'node:stream/promises'
import { extract } from 'tar-stream'

export interface TarEntry {
  readonly name: string
  readonly isFile: boolean
  readonly data: Buffer
}

/** tar-stream recurses for each empty block of a piece, so an archive in one piece could exhaust the stack. */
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

function* pieces(bytes: Uint8Array): Iterable<Uint8Array> {
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) yield bytes.subarray(at, at + PIECE_BYTES)
}
