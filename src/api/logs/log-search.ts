// Searches logs for a pattern. Each worker searches its own logs.

import type { RE2JS } from 're2js'
import { Mutex } from '../../lib/async/mutex.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { LIMITS } from '../limits.ts'
import { refusal } from '../validation/refusal.ts'
import {
  encodeFrame,
  type Frame,
  framesOf,
  isLine,
  joinFrames,
  messageOf,
  STREAM,
  timestampOfLine,
  unixTimeOfTimestamp,
} from './log-frames.ts'
import type { Grep, LogOptions } from './log-options.ts'

const SLICE_MS = 10

export interface Pattern {
  test(text: string): boolean
}

/**
 * Compiles the pattern with RE2, which runs in linear time. JavaScript's expressions backtrack, so `(a+)+$` could block a node for years.
 * @throws {CodedError} INVALID_PARAMETER
 */
export async function compileGrep({ pattern, ignoreCase }: Grep): Promise<Pattern> {
  if (pattern.length > LIMITS.grepCharacters)
    throw refusal(`invalid pattern: it has more than ${LIMITS.grepCharacters} characters`)
  const { RE2JS } = await import('re2js')
  const invalid = (cause: string): CodedError => refusal(`invalid pattern ${JSON.stringify(pattern)}: ${cause}`)
  let compiled: RE2JS
  try {
    compiled = RE2JS.compile(pattern, RE2JS.DOTALL | (ignoreCase ? RE2JS.CASE_INSENSITIVE : 0))
  } catch (error) {
    throw invalid(errorMessage(error).replace('error parsing regexp: ', ''))
  }
  if (compiled.programSize() > LIMITS.grepSteps) throw invalid(`it has more than ${LIMITS.grepSteps} steps`)
  return compiled
}

/** The searches of one instance run in alternating time slices, and use at most half of the process's time. */
export class LogSearch {
  readonly #clock: Clock
  readonly #mutex = new Mutex()
  #busyMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async filter<T>(items: readonly T[], isWanted: (item: T) => boolean, signal: AbortSignal): Promise<T[]> {
    const found: T[] = []
    let at = 0
    const slice = (): boolean => {
      if (isWanted(items[at]!)) found.push(items[at]!)
      return ++at < items.length
    }
    while (at < items.length && !signal.aborted) await this.#inTurn(slice)
    return found
  }

  /**
   * Reads the log through `open`, keeping only the lines that match `options.grep`. `tail` counts matching lines.
   * @throws {CodedError} TAIL_TOO_LARGE, and the errors of `open`
   */
  async *read(
    open: (options: LogOptions) => AsyncIterable<Uint8Array>,
    { grep, ...options }: LogOptions,
    signal: AbortSignal,
  ): AsyncIterable<Uint8Array> {
    if (!grep) return yield* open(options)
    const pattern = await compileGrep(grep)
    let hasDetails = false
    const matches = ({ stream, payload }: Frame): boolean => {
      hasDetails ||= stream === STREAM.details
      return !isLine(stream) || pattern.test(messageOf(payload, hasDetails))
    }
    const resumePoint = new ResumePoint()
    let rest = options
    if (options.tail) {
      const last = new LastLines(options.tail)
      for await (const frames of framesOf(open({ ...options, tail: undefined, follow: false }))) {
        resumePoint.pass(frames)
        const found = await this.filter(frames, matches, signal)
        yield joinFrames(found.filter(({ stream }) => !isLine(stream)))
        for (const frame of found) if (isLine(frame.stream)) last.add(frame)
      }
      yield* last.all()
      if (!options.follow || signal.aborted) return
      rest = { ...options, tail: undefined, since: resumePoint.since ?? options.since }
    }
    for await (const frames of framesOf(open(rest)))
      yield joinFrames(await this.filter(resumePoint.beyond(frames), matches, signal))
  }

  /** Calls `work` until it returns false or the slice is used up. */
  #inTurn(work: () => boolean): Promise<void> {
    const clock = this.#clock
    return this.#mutex.run(async () => {
      if (this.#busyMs >= SLICE_MS) {
        await sleep(clock, this.#busyMs)
        this.#busyMs = 0
      }
      const startMs = clock.nowMs()
      while (work() && clock.nowMs() - startMs < SLICE_MS);
      this.#busyMs += clock.nowMs() - startMs
    })
  }
}

/**
 * Remembers where one read of a log ended, so that a second read can continue there. The second read starts at the last timestamp, and so
 * gets the lines with that timestamp again; `beyond` drops these duplicates.
 */
class ResumePoint {
  #timestamp = ''
  #repeated = 0

  get since(): string | undefined {
    return this.#timestamp === '' ? undefined : unixTimeOfTimestamp(this.#timestamp)
  }

  pass(frames: readonly Frame[]): void {
    for (const { payload } of frames) {
      const timestamp = timestampOfLine(payload)
      if (timestamp === '' || timestamp < this.#timestamp) continue
      this.#repeated = timestamp === this.#timestamp ? this.#repeated + 1 : 1
      this.#timestamp = timestamp
    }
  }

  beyond(frames: readonly Frame[]): readonly Frame[] {
    if (this.#timestamp === '') return frames
    return frames.filter(({ payload }) => {
      const timestamp = timestampOfLine(payload)
      if (timestamp > this.#timestamp) this.#timestamp = ''
      return this.#timestamp === '' || timestamp === '' || (timestamp === this.#timestamp && this.#repeated-- <= 0)
    })
  }
}

class LastLines {
  readonly #count: number
  readonly #lines = new Map<number, Buffer>()
  #added = 0
  #sizeBytes = 0

  constructor(count: number) {
    this.#count = count
  }

  add({ stream, payload }: Frame): void {
    const line = encodeFrame(stream, payload)
    this.#lines.set(this.#added++, line)
    this.#sizeBytes += line.length
    while (this.#lines.size > this.#count || this.#sizeBytes > LIMITS.grepTailBytes) {
      const oldest = this.#added - this.#lines.size
      this.#sizeBytes -= this.#lines.get(oldest)!.length
      this.#lines.delete(oldest)
    }
  }

  *all(): Iterable<Buffer> {
    if (this.#lines.size < Math.min(this.#count, this.#added))
      throw new CodedError(
        'TAIL_TOO_LARGE',
        `the last ${this.#count} lines that match have more than ${LIMITS.grepTailBytes / 2 ** 20} MiB: ask for fewer, or for all`,
      )
    yield Buffer.concat([...this.#lines.values()])
  }
}
