// Reads the logs of a task's container as log frames (see log-frames.ts). Each frame holds one message with its timestamp.

import { crc32 } from 'node:zlib'
import { encodeFrame, type Frame, framesOf, isLine, joinFrames, STREAM } from '../../api/logs/log-frames.ts'
import type { LogOptions } from '../../api/logs/log-options.ts'
import { DETAILS_FRAME } from '../../api/messages/dispatcher.ts'
import { untilAborted } from '../../lib/async/scope.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { stepAborted } from '../executor.ts'
import type { EngineClient } from './engine-client.ts'

/** Ends when the log ends or `signal` aborts. With `follow`, the log ends when the container ends. Throws the errors of EngineClient. */
export async function* containerLogs(
  { engine, clock }: { readonly engine: EngineClient; readonly clock: Clock },
  containerId: string,
  { follow, stdout, stderr, tail, since, until, details = false }: LogOptions,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  const query = {
    follow,
    stdout,
    stderr,
    timestamps: true,
    details,
    ...(tail !== undefined && { tail }),
    ...(since !== '' && { since }),
    ...(until !== '' && { until }),
  }
  const open = async (limited: AbortSignal) => {
    const { Config: config } = await engine.docker(limited).getContainer(containerId).inspect()
    return { config, body: await engine.logs(containerId, query, limited) }
  }
  // With `follow`, opening the log has no time limit: if the engine hangs, the request keeps waiting.
  const { config, body } = await (follow ? open(signal) : engineAnswer(clock, signal, open))
  const end = () => body.destroy()
  signal.addEventListener('abort', end, { once: true })
  try {
    if (details) yield DETAILS_FRAME
    const frames = config.Tty ? framesOfTerminal(body) : body
    yield* follow ? withoutRepeats(frames) : frames
  } catch (error) {
    if (!signal.aborted) throw error
  } finally {
    signal.removeEventListener('abort', end)
    body.destroy()
  }
}

async function* framesOfTerminal(body: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  for await (const message of ttyMessages(body)) yield encodeFrame(STREAM.stdout, message)
}

const TIMESTAMP = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z $/
const TTY_TIMESTAMP_BYTES = '2026-01-02T03:04:05.000000006Z '.length
const NEWLINE = 0x0a
/** Maximum size of a message, far above what any log driver of the engine keeps in one message. */
const MESSAGE_BYTES_MAX = 1024 * 1024

/**
 * Splits the engine's log stream of a container with a terminal into messages. This stream has no frames; each message just begins with a
 * timestamp. Most messages are one line. A very long line arrives as several messages, which all have the timestamp of the first. Yields
 * one message at a time. The chunks of `body` may begin and end anywhere.
 */
export async function* ttyMessages(body: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  let rest: Buffer = Buffer.alloc(0)
  for await (const chunk of body) {
    rest = rest.length === 0 ? Buffer.from(chunk) : Buffer.concat([rest, chunk])
    for (let size = messageSize(rest); size > 0; size = messageSize(rest)) {
      yield rest.subarray(0, size)
      rest = rest.subarray(size)
    }
  }
  if (rest.length > 0) yield rest
}

/** Size of the first message in `bytes`; 0 while its end has not arrived. */
function messageSize(bytes: Buffer): number {
  const line = bytes.indexOf(NEWLINE) + 1
  const timestamp = bytes.subarray(0, TTY_TIMESTAMP_BYTES)
  const next = TIMESTAMP.test(timestamp.toString('latin1')) ? bytes.indexOf(timestamp, TTY_TIMESTAMP_BYTES) : -1
  if (next > 0 && (line === 0 || next < line)) return next
  return line === 0 && bytes.length > MESSAGE_BYTES_MAX ? bytes.length : line
}

/** The most lines whose fingerprints are remembered, at 8 bytes each. At this limit, the older half is forgotten. */
const REMEMBERED_LINES = 2 ** 18
/** Length of a line's timestamp. The engine pads timestamps to this length, so they can be compared as text. */
const TIMESTAMP_BYTES = '2026-01-02T03:04:05.000000006'.length

/**
 * Drops repeated log lines: when Engine 20.10 rotates a log file, it may send the new file twice. A repeat starts with a line that is older
 * than the previous line and was already sent. Both conditions are needed: the clock may have been set back, and the parts of a long line
 * share a timestamp and may be equal.
 * @param chunks frames whose lines begin with the engine's timestamp
 */
export async function* withoutRepeats(chunks: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  const sent = new SentLines()
  for await (const frames of framesOf(chunks)) {
    const fresh = frames.filter((frame) => !isLine(frame.stream) || sent.add(frame))
    if (fresh.length > 0) yield joinFrames(fresh)
  }
}

class SentLines {
  readonly #fingerprints: number[] = []
  /** the timestamp of the last line of each stream; the engine dates stdout and stderr independently */
  readonly #lastTimestamps = new Map<number, string>()
  /** during a repeat, the index in `#fingerprints` of the line that is expected next */
  #next: number | undefined

  /** @returns false for a repeated line */
  add({ stream, payload }: Frame): boolean {
    const timestamp = payload.toString('latin1', 0, TIMESTAMP_BYTES)
    const fingerprint = crc32(payload, stream) * 1e6 + Number(timestamp.slice(-6))
    const index = this.#indexOfRepeated(fingerprint, timestamp < (this.#lastTimestamps.get(stream) ?? ''))
    this.#next = index < 0 ? undefined : index + 1
    if (index >= 0) return false
    this.#lastTimestamps.set(stream, timestamp)
    if (this.#fingerprints.push(fingerprint) > REMEMBERED_LINES) this.#fingerprints.splice(0, REMEMBERED_LINES / 2)
    return true
  }

  #indexOfRepeated(fingerprint: number, isOlder: boolean): number {
    if (this.#next !== undefined && this.#fingerprints[this.#next] === fingerprint) return this.#next
    return isOlder ? this.#fingerprints.lastIndexOf(fingerprint) : -1
  }
}

const ANSWER_MS = 10_000

/**
 * Runs a request that opens a log, with a time limit. Reading the log has no limit: a search or a slow reader can delay the output for a
 * long time.
 * @throws {CodedError} ENGINE_UNAVAILABLE, STEP_ABORTED, and the errors of `ask`
 */
export function engineAnswer<T>(
  clock: Clock,
  signal: AbortSignal,
  ask: (limited: AbortSignal) => Promise<T>,
): Promise<T> {
  return withinTime(clock, ANSWER_MS, signal, async (limited) => {
    try {
      return await Promise.race([ask(limited), untilAborted(limited).then(() => Promise.reject(stepAborted()))])
    } catch (error) {
      if (signal.aborted || !limited.aborted) throw error
      throw new CodedError('ENGINE_UNAVAILABLE', 'the Docker Engine does not answer', { retryable: true })
    }
  })
}
