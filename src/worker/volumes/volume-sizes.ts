// Measures the disk use of volumes. That takes minutes with millions of files, so callers get the last known sizes after a short wait.

import { type Clock, sleep } from '../../lib/time/clock.ts'
import { runProgram } from './program.ts'

const WAIT_MS = 1_000

export class VolumeSizes {
  readonly #clock: Clock
  readonly #known = new Map<string, { readonly sizeBytes: number; readonly atMs: number }>()
  #measuring: Promise<void> | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The last measured size of the directory, in bytes; -1 if unknown. */
  of(directory: string): number {
    return this.#known.get(directory)?.sizeBytes ?? -1
  }

  /** @param directories the directories of all volumes; the sizes of others are forgotten */
  async refresh(directories: ReadonlySet<string>, maxAgeMs: number, signal: AbortSignal): Promise<void> {
    for (const directory of this.#known.keys()) if (!directories.has(directory)) this.#known.delete(directory)
    const oldestMs = this.#clock.nowMs() - maxAgeMs
    const due = [...directories].filter((directory) => (this.#known.get(directory)?.atMs ?? -Infinity) < oldestMs)
    if (due.length === 0) return
    this.#measuring ??= this.#measure(due, signal)
    const measured = new AbortController()
    await Promise.race([this.#measuring, sleep(this.#clock, WAIT_MS, measured.signal)])
    measured.abort()
  }

  async #measure(directories: readonly string[], signal: AbortSignal): Promise<void> {
    // du ends with 1 if a file disappears. If du fails, the sizes stay unknown.
    const options = { input: directories.join('\0'), tolerated: [1], signal }
    const output = await runProgram('du', ['-sxB1', '--files0-from=-'], options).catch(() => '')
    for (const [, size, directory = ''] of output.matchAll(/^(\d+)\t(.*)$/gm)) {
      this.#known.set(directory, { sizeBytes: Number(size), atMs: this.#clock.nowMs() })
    }
    this.#measuring = undefined
  }
}
