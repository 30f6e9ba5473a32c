// Appends lines to a file that only its owner may read. A full file is renamed to NAME.1, the previous one to NAME.2, and so on.

import { mkdir, open, readFile, rename } from 'node:fs/promises'
import { dirname } from 'node:path'
import { unlessMissing } from '../../../lib/errors.ts'

export interface RotatedFileOptions {
  readonly path: string
  /** A file is rotated when it has reached this size. */
  readonly fullBytes: number
  /** number of files, including the current one */
  readonly files: number
}

const NEWLINE = 0x0a

/** One log file and its rotated predecessors. The caller must await each call before it makes the next one. */
export class RotatedFile {
  readonly #options: RotatedFileOptions
  /** Whether the file may end in half a line, which a crash or a full disk can leave. */
  #mayBeTorn = true

  constructor(options: RotatedFileOptions) {
    this.#options = options
  }

  /**
   * Appends the lines. The file is opened for each call, so that other programs may move or delete it.
   * @throws the file system's errors; the file may then have some of the lines
   */
  async append(lines: string): Promise<void> {
    const { path, fullBytes } = this.#options
    const file = await open(path, 'a+', 0o600).catch(async (error: unknown) => {
      unlessMissing(error)
      await mkdir(dirname(path), { recursive: true, mode: 0o700 })
      return await open(path, 'a+', 0o600)
    })
    try {
      if (this.#mayBeTorn) await file.truncate((await file.readFile()).lastIndexOf(NEWLINE) + 1)
      this.#mayBeTorn = true
      await file.appendFile(lines)
      this.#mayBeTorn = false
      if ((await file.stat()).size >= fullBytes) await this.#rotate()
    } finally {
      await file.close()
    }
  }

  /** The newest whole line that begins with `start`. */
  async lastLine(start: string): Promise<string | undefined> {
    for (let age = 0; age < this.#options.files; age++) {
      const bytes = (await readFile(this.#pathOf(age)).catch(unlessMissing)) ?? Buffer.alloc(0)
      const whole = bytes.subarray(0, bytes.lastIndexOf(NEWLINE) + 1)
      const at = whole.lastIndexOf(`\n${start}`) + 1
      const line = whole.toString('utf8', at, Math.max(at, whole.indexOf(NEWLINE, at)))
      if (line.startsWith(start)) return line
    }
    return undefined
  }

  async #rotate(): Promise<void> {
    for (let age = this.#options.files - 1; age > 0; age--) {
      await rename(this.#pathOf(age - 1), this.#pathOf(age)).catch(unlessMissing)
    }
  }

  #pathOf(age: number): string {
    return age === 0 ? this.#options.path : `${this.#options.path}.${age}`
  }
}
