// Writes a stream into a file so that its long runs of zeros take no disk space.

import { type FileHandle, writeFile } from 'node:fs/promises'

const ZEROS = Buffer.alloc(256 * 1024)
/** Each hole costs two system calls, so short runs are written out. */
const SHORTEST_HOLE = ZEROS.subarray(0, 64 * 1024)

/** @param file empty, and opened for appending */
export async function appendWithHoles(file: FileHandle, chunks: AsyncIterable<Buffer>): Promise<void> {
  let [sizeBytes, holeBytes] = [0, 0]
  const append = async (data: Buffer): Promise<void> => {
    // Some mounts of object stores can only be written from start to end.
    if (holeBytes > 0) await file.truncate(sizeBytes + holeBytes).catch(() => writeFile(file, zeros(holeBytes)))
    await file.appendFile(data)
    sizeBytes += holeBytes + data.length
    holeBytes = 0
  }
  for await (const chunk of chunks) {
    let start = 0
    for (let at = 0; at < chunk.length; at += SHORTEST_HOLE.length) {
      if (!SHORTEST_HOLE.equals(chunk.subarray(at, at + SHORTEST_HOLE.length))) continue
      if (start < at) await append(chunk.subarray(start, at))
      holeBytes += SHORTEST_HOLE.length
      start = at + SHORTEST_HOLE.length
    }
    if (start < chunk.length) await append(chunk.subarray(start))
  }
  await append(Buffer.alloc(0))
}

function* zeros(sizeBytes: number): Iterable<Buffer> {
  for (let left = sizeBytes; left > 0; left -= ZEROS.length) yield ZEROS.subarray(0, left)
}
