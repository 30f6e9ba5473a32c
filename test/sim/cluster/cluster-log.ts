// The log of a simulated run: the actions of managers, workers and users, in order. Its digest shows whether two runs were equal, and its
// end is printed after a failure.

import { createHash } from 'node:crypto'
import { errorMessage } from '../../../src/lib/errors.ts'
import type { Log } from '../../../src/lib/log.ts'

const LINES_KEPT = 400

export class Transcript {
  readonly #nowMs: () => number
  readonly #onLine: (line: string) => void
  readonly #digest = createHash('sha256')
  readonly #last: string[] = []
  #lines = 0

  constructor(nowMs: () => number, onLine: (line: string) => void = () => {}) {
    this.#nowMs = nowMs
    this.#onLine = onLine
  }

  get lines(): number {
    return this.#lines
  }

  write(who: string, what: string): void {
    const line = `${(this.#nowMs() / 1000).toFixed(3).padStart(9)} ${who.padEnd(4)} ${what}`
    this.#digest.update(line)
    this.#lines++
    this.#last.push(line)
    if (this.#last.length > 2 * LINES_KEPT) this.#last.splice(0, LINES_KEPT)
    this.#onLine(line)
  }

  digest(): string {
    return this.#digest.copy().digest('hex').slice(0, 16)
  }

  end(count: number): readonly string[] {
    return this.#last.slice(-Math.min(count, LINES_KEPT))
  }
}

/** @param onError called for errors of a running process, which must never be logged */
export function transcriptLog(
  transcript: Transcript,
  who: string,
  isAlive: () => boolean,
  onError: (message: string) => void,
): Log {
  const write = (mark: string) => (fields: Readonly<Record<string, unknown>>, message: string) => {
    if (isAlive()) transcript.write(who, `${mark}${message} ${textOf(fields)}`)
  }
  const error = (fields: Readonly<Record<string, unknown>>, message: string) => {
    if (!isAlive()) return
    write('ERROR ')(fields, message)
    onError(`${who}: ${message} ${textOf(fields)}`)
  }
  const log: Log = { debug: () => {}, info: write(''), warn: write('! '), error, fatal: error, child: () => log }
  return log
}

function textOf(fields: Readonly<Record<string, unknown>>): string {
  // Keys differ in each run of a seed, and so do values that are derived from them.
  return Object.entries(fields)
    .filter(([name]) => name !== 'digest')
    .map(([name, value]) => `${name}=${value instanceof Error ? errorMessage(value) : String(value)}`)
    .join(' ')
}
