// The file of one kept log: a line with the format and the size of the header, the header in JSON, and blocks. Each block is a gzip of
// whole frames. The header has the times of all blocks, so that `tail` and `since` unpack only what they need.

import { gunzipSync, gzipSync } from 'node:zlib'
import type { LogOrigin } from '../../api/logs/kept-logs.ts'
import { type Frame, FrameReader, joinFrames, timeOfLine } from '../../api/logs/log-frames.ts'
import type { LogFolder } from './log-folder.ts'

export interface Block {
  /** the block's offset in the log's file */
  readonly at: number
  readonly sizeBytes: number
  /** The times of the block's first and last line. They never decrease from block to block, even if the clock was set back. */
  readonly firstUs: number
  readonly lastUs: number
}

export interface KeptLog {
  readonly origin: LogOrigin
  readonly endedMs: number
  readonly sizeBytes: number
  readonly blocks: readonly Block[]
}

interface Header extends Pick<KeptLog, 'origin' | 'endedMs'> {
  readonly blocks: readonly (readonly [sizeBytes: number, firstUs: number, lastUs: number])[]
}

export const LOG_SUFFIX = '.log'
const FORMAT = 'swarmd log 1 '
const SIZE_DIGITS = 8
const FIRST_LINE_BYTES = FORMAT.length + SIZE_DIGITS + 1
const BLOCK_BYTES = 64 * 1024
/** Upper bound for the size of one block's entry in the header. */
const ENTRY_BYTES = 48

export function fileOf({ taskId }: Pick<LogOrigin, 'taskId'>): string {
  return `${taskId}${LOG_SUFFIX}`
}

/** Packs lines into blocks, and drops the oldest blocks when their total size exceeds `roomBytes`. */
export class LogPacker {
  readonly #roomBytes: number
  readonly #blocks: { readonly bytes: Buffer; readonly firstUs: number; readonly lastUs: number }[] = []
  #packedBytes = 0
  #lines: Frame[] = []
  #lineBytes = 0
  #reachedUs = 0

  constructor(roomBytes: number) {
    this.#roomBytes = roomBytes
  }

  /** @param line a log line that includes its timestamp and details */
  add(line: Frame): void {
    this.#lines.push(line)
    this.#lineBytes += line.payload.length
    if (this.#lineBytes >= Math.min(BLOCK_BYTES, this.#roomBytes / 2)) this.#pack()
  }

  /** Returns the content of the log's file, and its description; undefined if no line is left to store. */
  finish(origin: LogOrigin, endedMs: number): { readonly log: KeptLog; readonly bytes: Buffer } | undefined {
    this.#pack()
    if (this.#blocks.length === 0) return undefined
    const blocks = this.#blocks.map(({ bytes, firstUs, lastUs }) => [bytes.length, firstUs, lastUs] as const)
    const header = Buffer.from(JSON.stringify({ origin, endedMs, blocks } satisfies Header))
    const first = Buffer.from(`${FORMAT}${String(header.length).padStart(SIZE_DIGITS, '0')}\n`)
    const bytes = Buffer.concat([first, header, ...this.#blocks.map((block) => block.bytes)])
    return { log: logOf({ origin, endedMs, blocks }, header.length), bytes }
  }

  #pack(): void {
    if (this.#lines.length === 0) return
    const firstUs = Math.max(this.#reachedUs, timeOfLine(this.#lines[0]!.payload) || 0)
    this.#reachedUs = Math.max(firstUs, timeOfLine(this.#lines.at(-1)!.payload) || 0)
    // Copy the result, so that zlib's larger buffer can be freed.
    const bytes = Buffer.from(gzipSync(joinFrames(this.#lines), { level: 1 }))
    this.#blocks.push({ bytes, firstUs, lastUs: this.#reachedUs })
    this.#packedBytes += bytes.length + ENTRY_BYTES
    while (this.#packedBytes > this.#roomBytes) this.#packedBytes -= this.#blocks.shift()!.bytes.length + ENTRY_BYTES
    this.#lines = []
    this.#lineBytes = 0
  }
}

/** @throws {Error} if the file has another format, or a power loss has cut it short */
export async function readHeader(folder: LogFolder, name: string): Promise<KeptLog> {
  const first = (await folder.read(name, 0, FIRST_LINE_BYTES)).toString('latin1')
  const headerBytes = Number(first.slice(FORMAT.length))
  if (!first.startsWith(FORMAT) || !(headerBytes > 0)) throw new Error('its format is unknown')
  const log = logOf(
    JSON.parse((await folder.read(name, FIRST_LINE_BYTES, headerBytes)).toString()) as Header,
    headerBytes,
  )
  if (fileOf(log.origin) !== name || (await folder.sizeOf(name)) !== log.sizeBytes) throw new Error('it is incomplete')
  return log
}

/** @throws {Error} if the file is gone, or the block's checksum is wrong */
export async function readBlock(folder: LogFolder, log: KeptLog, block: Block): Promise<readonly Frame[]> {
  return new FrameReader().push(gunzipSync(await folder.read(fileOf(log.origin), block.at, block.sizeBytes))) ?? []
}

function logOf({ origin, endedMs, blocks }: Header, headerBytes: number): KeptLog {
  let end = FIRST_LINE_BYTES + headerBytes
  const placed = blocks.map(([sizeBytes, firstUs, lastUs]) => {
    end += sizeBytes
    return { at: end - sizeBytes, sizeBytes, firstUs, lastUs }
  })
  return { origin, endedMs, sizeBytes: end, blocks: placed }
}
