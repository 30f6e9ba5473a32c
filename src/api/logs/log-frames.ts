// The engine's multiplexed log stream. A frame has an 8-byte header (number of the stream, three zeros, length) and contains one line.
// Workers send each line with the engine's timestamp; clients get the line with the timestamp and details that they asked for.

import { parseTime } from '../../lib/time/clock.ts'

/**
 * Numbers of the streams. A worker sends an empty frame of stream 0 (DETAILS_FRAME) to announce that each later line
 * has details after its timestamp.
 */
export const STREAM = { details: 0, stdout: 1, stderr: 2, systemError: 3 } as const

const TIMESTAMP = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d+))?(Z|[+-]\d\d:\d\d) /
const TIMESTAMP_BYTES_MAX = 36
const HEADER_BYTES = 8
const MAX_FRAME_BYTES = 16 * 1024 * 1024

export interface Frame {
  readonly stream: number
  readonly payload: Buffer
}

export function encodeFrame(stream: number, payload: Uint8Array): Buffer {
  const frame = Buffer.alloc(HEADER_BYTES + payload.length)
  frame[0] = stream
  frame.writeUInt32BE(payload.length, 4)
  frame.set(payload, HEADER_BYTES)
  return frame
}

/** Splits a byte stream into frames; chunks may begin and end anywhere. */
export class FrameReader {
  #rest: Buffer = Buffer.alloc(0)

  get isWithinFrame(): boolean {
    return this.#rest.length > 0
  }

  /** @returns the frames that are complete; undefined if the bytes are not a multiplexed log stream */
  push(chunk: Uint8Array): readonly Frame[] | undefined {
    let bytes: Buffer = this.#rest.length === 0 ? Buffer.from(chunk) : Buffer.concat([this.#rest, chunk])
    const frames: Frame[] = []
    while (bytes.length >= HEADER_BYTES) {
      const size = bytes.readUInt32BE(4)
      if (size > MAX_FRAME_BYTES || bytes[1] !== 0 || bytes[2] !== 0 || bytes[3] !== 0) return undefined
      if (bytes.length < HEADER_BYTES + size) break
      frames.push({ stream: bytes[0] ?? 0, payload: bytes.subarray(HEADER_BYTES, HEADER_BYTES + size) })
      bytes = bytes.subarray(HEADER_BYTES + size)
    }
    this.#rest = bytes
    return frames
  }
}

/**
 * The frames of a stream, in batches as they arrive.
 * @throws {Error} if the stream is malformed
 */
export async function* framesOf(chunks: AsyncIterable<Uint8Array>): AsyncIterable<readonly Frame[]> {
  const reader = new FrameReader()
  for await (const chunk of chunks) {
    const frames = reader.push(chunk)
    if (frames === undefined) throw new Error('the log stream is malformed')
    yield frames
  }
}

export function joinFrames(frames: readonly Frame[]): Buffer {
  const bytes = Buffer.alloc(frames.reduce((sum, { payload }) => sum + HEADER_BYTES + payload.length, 0))
  let at = 0
  for (const { stream, payload } of frames) {
    bytes[at] = stream
    bytes.writeUInt32BE(payload.length, at + 4)
    bytes.set(payload, at + HEADER_BYTES)
    at += HEADER_BYTES + payload.length
  }
  return bytes
}

export function isLine(stream: number): boolean {
  return stream === STREAM.stdout || stream === STREAM.stderr
}

export interface LineStyle {
  readonly timestamps: boolean
  /** ids of the task, its service and its node, to be added as details; undefined if the client did not ask for details */
  readonly details: Readonly<Record<string, string>> | undefined
}

/**
 * Returns a function that replaces the timestamp and details at the start of a line with those that the client asked for. That function's
 * parameter `hasDetails` says whether the line has the log driver's own details after the timestamp.
 */
export function lineStyler({ timestamps, details }: LineStyle): (payload: Buffer, hasDetails: boolean) => Buffer {
  // Cached, because all lines of a task have the same details, and encoding them costs more than the rest of a line.
  let last: { readonly engines: string; readonly text: string } | undefined
  return (payload, hasDetails) => {
    const [timestamp, afterTimestamp] = splitAtSpace(payload)
    const isTimestamped = /^\d{4}-\d\d-\d\dT/.test(timestamp)
    const [engines, line] =
      isTimestamped && hasDetails ? splitAtSpace(afterTimestamp) : ['', isTimestamped ? afterTimestamp : payload]
    if (engines !== last?.engines)
      last = { engines, text: details ? `${encodeDetails({ ...decodeDetails(engines), ...details })} ` : '' }
    return Buffer.concat([Buffer.from(timestamps && isTimestamped ? `${timestamp} ${last.text}` : last.text), line])
  }
}

/** The timestamp of a worker's line, in microseconds since 1970; NaN if it has none. */
export function timeOfLine(payload: Buffer): number {
  const [, seconds, fraction = '', zone] = TIMESTAMP.exec(payload.toString('latin1', 0, TIMESTAMP_BYTES_MAX)) ?? []
  return parseTime(`${seconds}${zone}`) * 1000 + Number(fraction.padEnd(6, '0').slice(0, 6))
}

/** The timestamp of a worker's line as unparsed text; '' if it has none. */
export function timestampOfLine(payload: Buffer): string {
  return TIMESTAMP.exec(payload.toString('latin1', 0, TIMESTAMP_BYTES_MAX))?.[0].trimEnd() ?? ''
}

/** Converts a timestamp to the format of `LogOptions.since`, without losing precision. */
export function unixTimeOfTimestamp(timestamp: string): string {
  const [, seconds, fraction = '0', zone] = TIMESTAMP.exec(`${timestamp} `) ?? []
  return `${parseTime(`${seconds}${zone}`) / 1000}.${fraction}`
}

/** What the program has written, without timestamp, details and the end of the line. */
export function messageOf(payload: Buffer, hasDetails: boolean): string {
  const afterTimestamp = payload.indexOf(0x20) + 1
  const start = hasDetails ? payload.indexOf(0x20, afterTimestamp) + 1 : afterTimestamp
  const ending = payload.at(-1) !== 0x0a ? 0 : payload.at(-2) === 0x0d ? 2 : 1
  return payload.toString('utf8', start, payload.length - ending)
}

export function withoutDetails(payload: Buffer): Buffer {
  const afterTimestamp = payload.indexOf(0x20) + 1
  return Buffer.concat([
    payload.subarray(0, afterTimestamp),
    payload.subarray(payload.indexOf(0x20, afterTimestamp) + 1),
  ])
}

function splitAtSpace(bytes: Buffer): readonly [string, Buffer] {
  const space = bytes.indexOf(0x20)
  return space < 0 ? ['', bytes] : [bytes.subarray(0, space).toString('latin1'), bytes.subarray(space + 1)]
}

function decodeDetails(text: string): Readonly<Record<string, string>> {
  return Object.fromEntries(new URLSearchParams(text.replaceAll(',', '&')))
}

/** Encodes keys and values like Go's url.QueryEscape, sorted by key. */
export function encodeDetails(details: Readonly<Record<string, string>>): string {
  const queryEscape = (text: string) =>
    encodeURIComponent(text)
      .replace(/[!'()*]/g, (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`)
      .replace(/%20/g, '+')
  return Object.keys(details)
    .sort()
    .map((key) => `${queryEscape(key)}=${queryEscape(details[key] ?? '')}`)
    .join(',')
}
