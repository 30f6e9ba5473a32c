// Drops repeated log lines: when Engine 20.10 rotates a log file, it may send the new file twice. A repeat starts with a line that is older
// than the previous line and was already sent. Both conditions are needed: the clock may have been set back, and the parts of a long line
// share a timestamp and may be equal.

import { crc32 } from 'node:zlib'
import { type Frame, framesOf, isLine, joinFrames } from '../../api/logs/log-frames.ts'

/** The most lines whose fingerprints are remembered, at 8 bytes each. At this limit, the older half is forgotten. */
const REMEMBERED_LINES = 2 ** 18
/** Length of a line's timestamp. The engine pads timestamps to this length, so they can be compared as text. */
const STAMP_BYTES = '2026-01-02T03:04:05.000000006'.length

/** @param chunks frames whose lines begin with the engine's timestamp */
export async function* withoutRepeats(chunks: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  const sent = new SentLines()
  for await (const frames of framesOf(chunks)) {
    const fresh = frames.filter((frame) => !isLine(frame.stream) || sent.add(frame))
    if (fresh.length > 0) yield joinFrames(fresh)
  }
}

class SentLines {
  readonly #fingerprints: number[] = []
  /** the timestamp of the last line of each stream; the engine stamps stdout and stderr independently */
  readonly #lastStamps = new Map<number, string>()
  /** during a repeat, the index in `#fingerprints` of the line that is expected next */
  #next: number | undefined

  /** @returns false for a repeated line */
  add({ stream, payload }: Frame): boolean {
    const stamp = payload.toString('latin1', 0, STAMP_BYTES)
    const fingerprint = crc32(payload, stream) * 1e6 + Number(stamp.slice(-6))
    const index = this.#indexOfRepeated(fingerprint, stamp < (this.#lastStamps.get(stream) ?? ''))
    this.#next = index < 0 ? undefined : index + 1
    if (index >= 0) return false
    this.#lastStamps.set(stream, stamp)
    if (this.#fingerprints.push(fingerprint) > REMEMBERED_LINES) this.#fingerprints.splice(0, REMEMBERED_LINES / 2)
    return true
  }

  #indexOfRepeated(fingerprint: number, isOlder: boolean): number {
    if (this.#next !== undefined && this.#fingerprints[this.#next] === fingerprint) return this.#next
    return isOlder ? this.#fingerprints.lastIndexOf(fingerprint) : -1
  }
}
