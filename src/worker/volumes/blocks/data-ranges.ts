// Finds the holes of a file without reading them. Node.js has no SEEK_HOLE, but GNU tar has, and writes what it has found into the first
// header of an archive ("PAX 0.1" in its manual).

import { type FileHandle, statfs } from 'node:fs/promises'
import { FILE_ARGUMENT, startProgram } from '../program.ts'

/** Holes are looked for only if they add up to this size. Reading smaller ones takes less time than starting tar. */
const MIN_HOLES_BYTES = 1024 * 1024
const MAX_MAP_BYTES = 4 * 1024 * 1024
const HEADER_BYTES = 512
/**
 * File systems on which a file with 0 blocks really is one hole: ext4, XFS, Btrfs and tmpfs. Others, such as FUSE, may report 0 blocks for
 * any file, and tar would then take its data for a hole.
 */
const COUNTING_FILE_SYSTEMS = [0xef53, 0x58465342, 0x9123683e, 0x01021994]
const FLAGS = ['--create', '--file=-', '--format=posix', '--sparse', '--sparse-version=0.1', '--dereference']

export interface Range {
  readonly start: number
  /** the first byte after the range */
  readonly end: number
}

/** @param blocks as `stat` counts them */
export function hasHoles(sizeBytes: number, blocks: number): boolean {
  return sizeBytes - blocks * 512 >= MIN_HOLES_BYTES
}

/** The ranges of the file that are not holes, in order. If tar cannot find them, the whole file is one range. */
export async function dataRanges(file: FileHandle, sizeBytes: number, signal: AbortSignal): Promise<readonly Range[]> {
  const { blocks } = await file.stat()
  if (blocks === 0 && COUNTING_FILE_SYSTEMS.includes((await statfs(`/proc/self/fd/${file.fd}`)).type)) return []
  const header = blocks > 0 && hasHoles(sizeBytes, blocks) ? await firstHeader(file, signal) : ''
  const numbers = /\d GNU\.sparse\.map=([\d,]+)\n/.exec(header)?.[1]?.split(',').map(Number)
  if (!numbers) return [{ start: 0, end: sizeBytes }]
  const ranges: Range[] = []
  for (let at = 0; at + 1 < numbers.length; at += 2)
    if (numbers[at + 1]! > 0) ranges.push({ start: numbers[at]!, end: numbers[at]! + numbers[at + 1]! })
  return ranges
}

async function firstHeader(file: FileHandle, signal: AbortSignal): Promise<string> {
  const { child, ended } = startProgram('tar', [...FLAGS, FILE_ARGUMENT], { signal, file })
  let text = ''
  let length = MAX_MAP_BYTES
  try {
    for await (const chunk of child.stdout as AsyncIterable<Buffer>) {
      if (text === '' && chunk.length >= HEADER_BYTES)
        length = Math.min(length, HEADER_BYTES + Number.parseInt(chunk.toString('latin1', 124, 136), 8))
      text += chunk.toString('latin1')
      if (text.length >= length) break
    }
  } finally {
    child.kill()
    await ended.catch(() => signal.throwIfAborted())
  }
  return text.slice(0, length)
}
