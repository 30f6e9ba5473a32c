// One large file of an unfinished copy, while its patch arrives. The file is changed in place, and its zeros take no space.

import { constants } from 'node:fs'
import { type FileHandle, rm } from 'node:fs/promises'
import { errorCode } from '../../../lib/errors.ts'
import { FILE_ARGUMENT, runProgram } from '../program.ts'
import { isZero, readFully } from './digests.ts'
import { malformed } from './frames.ts'
import { openInside } from './open-inside.ts'
import { type LargeFile, PAGE_BYTES, type Run } from './patch.ts'

/** Arguments of `cp` to save and restore a file's attributes, since a write changes its time and removes its capabilities. */
const COPY_ATTRIBUTES = ['--attributes-only', '--preserve=mode,ownership,timestamps,xattr', '--']
const ZERO_PAGE = Buffer.alloc(PAGE_BYTES)

export class PatchedFile {
  readonly file: FileHandle
  readonly #sizeBytes: number
  readonly #attributesFile: string | undefined
  readonly #signal: AbortSignal
  #isWritten = false
  #hasNewZeros = false

  constructor(file: FileHandle, sizeBytes: number, attributesFile: string | undefined, signal: AbortSignal) {
    this.file = file
    this.#sizeBytes = sizeBytes
    this.#attributesFile = attributesFile
    this.#signal = signal
  }

  /**
   * Opens a file of the copy for patching. The caller must close the result's `file`.
   * @param attributesFile a path outside the copy at which the file's attributes are saved during the patch; undefined if the file does not
   *   have its final attributes yet
   */
  static async open(
    directory: string,
    { path, sizeBytes }: LargeFile,
    attributesFile: string | undefined,
    signal: AbortSignal,
  ): Promise<PatchedFile> {
    const file = await openInside(directory, path, constants.O_RDWR)
    if (!file) throw malformed('a patch for something other than a file')
    return new PatchedFile(file, sizeBytes, attributesFile, signal)
  }

  async write({ position, pages }: Run): Promise<void> {
    if (!this.#isWritten && this.#attributesFile) {
      await rm(this.#attributesFile, { force: true })
      await this.#run('cp', [...COPY_ATTRIBUTES, FILE_ARGUMENT, this.#attributesFile])
    }
    this.#isWritten = true
    const old = Buffer.allocUnsafe(pages.includes(undefined) ? pages.length * PAGE_BYTES : 0)
    await readFully(this.file, old, position)
    let adjacent: Buffer[] = []
    for (const [at, page] of pages.entries()) {
      if (page || !isZero(old.subarray(at * PAGE_BYTES, (at + 1) * PAGE_BYTES))) {
        adjacent.push(page ?? ZERO_PAGE)
        this.#hasNewZeros ||= !page
      } else {
        await this.#writeBefore(position + at * PAGE_BYTES, adjacent)
        adjacent = []
      }
    }
    await this.#writeBefore(position + pages.length * PAGE_BYTES, adjacent)
  }

  async finish(): Promise<void> {
    if (this.#hasNewZeros) {
      await this.#run('fallocate', ['--dig-holes', FILE_ARGUMENT]).catch((error: unknown) => {
        // If `fallocate` is missing or the file system has no holes, the zeros simply keep taking up space.
        if (errorCode(error) !== 'PROGRAM_FAILED' && errorCode(error) !== 'PROGRAM_MISSING') throw error
      })
    }
    if (this.#isWritten && this.#attributesFile) {
      await this.#run('cp', [...COPY_ATTRIBUTES, this.#attributesFile, FILE_ARGUMENT])
      await rm(this.#attributesFile)
    }
  }

  async #writeBefore(end: number, pages: readonly Buffer[]): Promise<void> {
    const start = end - pages.length * PAGE_BYTES
    const data = Buffer.concat(pages).subarray(0, Math.max(0, this.#sizeBytes - start))
    for (let at = 0; at < data.length; )
      at += (await this.file.write(data, at, data.length - at, start + at)).bytesWritten
  }

  #run(name: string, args: readonly string[]): Promise<string> {
    return runProgram(name, args, { file: this.file, signal: this.#signal })
  }
}
