// Reads a file up to a size limit. The limit is enforced while reading, because devices and pipes, such as /dev/zero, report no size.

import { closeSync, fstatSync, openSync, readSync } from 'node:fs'
import { ValueError } from '../go-text/strconv.ts'

const CHUNK_BYTES = 64 * 1024

/** @throws {ValueError} if the file has more than `maxBytes`; Node's errors if it cannot be read */
export function readFileWithin(path: string, maxBytes: number): Buffer {
  return within(path, readFileStart(path, maxBytes + 1), maxBytes)
}

/** @throws {ValueError} if standard input has more than `maxBytes` */
export async function readStdinWithin(stdin: AsyncIterable<unknown>, maxBytes: number): Promise<Buffer> {
  return within('stdin', await readStreamStart(stdin, maxBytes + 1), maxBytes)
}

function within(name: string, bytes: Buffer, maxBytes: number): Buffer {
  if (bytes.length > maxBytes) throw new ValueError(`${name}: the file is too large: ${maxBytes} bytes at most`)
  return bytes
}

export async function readStreamStart(stream: AsyncIterable<unknown>, maxBytes: number): Promise<Buffer> {
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of stream) {
    const bytes = Buffer.from(chunk as Buffer)
    chunks.push(bytes)
    size += bytes.length
    if (size >= maxBytes) break
  }
  return Buffer.concat(chunks).subarray(0, maxBytes)
}

/**
 * Returns the first `maxBytes` of a file.
 * @throws Node's errors if the file cannot be read
 */
export function readFileStart(path: string, maxBytes: number): Buffer {
  const file = openSync(path, 'r')
  try {
    let bytes = Buffer.allocUnsafe(Math.min(maxBytes, fstatSync(file).size + CHUNK_BYTES))
    let size = 0
    while (size < maxBytes) {
      if (size === bytes.length) bytes = Buffer.concat([bytes], Math.min(maxBytes, 2 * size))
      const count = readSync(file, bytes, size, bytes.length - size, null)
      if (count === 0) break
      size += count
    }
    return bytes.subarray(0, size)
  } finally {
    closeSync(file)
  }
}
