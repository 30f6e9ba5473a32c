// The receiver's side of a transfer with large files: see frames.ts. Only this process changes the unfinished copy, and one step at a time.

import { constants } from 'node:fs'
import { type FileHandle, lstat, mkdir, open, rm } from 'node:fs/promises'
import type { Duplex } from 'node:stream'
import { CodedError, errorCode } from '../../../lib/errors.ts'
import { orIfAbsent } from '../../../lib/files/or-if-absent.ts'
import { FILE_ARGUMENT, runProgram } from '../../../lib/process/program.ts'
import { markAllOutdated, markOutdated, type ReceiveOptions, receiveTree } from '../rsync.ts'
import type { CopyDigests } from './copy-digests.ts'
import { BLOCK_BYTES, type Block, isZero, readBlocks, readFully } from './digests.ts'
import { type FrameKind, Frames, frameOf, malformed } from './frames.ts'
import { restoreAttributes, saveAttributes } from './kept-attributes.ts'
import { openInside, pathBelow } from './open-inside.ts'
import {
  Checksum,
  type LargeFile,
  MAX_LARGE_FILES,
  PAGE_BYTES,
  parseFile,
  parseRun,
  type Run,
  runsOf,
} from './patch.ts'

const PROGRESS_STEP_BYTES = 32 * 1024 * 1024
/** The stages in which a file is received, for progress reports. Each takes about a third of the file's time. */
const STAGES = ['digests', 'patch', 'check'] as const
const XARGS_COMMAND_FAILED = 123

export interface BlockReceiverOptions extends ReceiveOptions {
  readonly directory: string
  /** The directory of the last complete copy, whose blocks are reused. undefined if there is no time for that: the volume is frozen. */
  readonly lastCopy: string | undefined
  readonly digests: CopyDigests
  /** a temporary file that saves a patched file's attributes; it must be outside of `directory`, but on the same file system */
  readonly attributesFile: string
}

export class BlockReceiver {
  readonly #options: BlockReceiverOptions
  readonly #frames: Frames
  readonly #files: LargeFile[] = []
  /** how many of the files are patched and verified */
  #finished = 0
  #current: PatchedFile | undefined
  /** for progress reports: the total size of the files announced so far, the size of the finished files, and the last reported value */
  readonly #bytes = { all: 0, finished: 0, shown: 0 }

  constructor(bytes: Duplex, options: BlockReceiverOptions) {
    this.#options = options
    this.#frames = new Frames(bytes, options.signal)
  }

  /** Makes the directory equal to the sender's. @throws {CodedError} COPY_DIFFERS */
  async run(): Promise<void> {
    const { directory, digests, comparesAll, isLive, attributesFile } = this.#options
    // Mark the files instead of using rsync's `--ignore-times`, which would make rsync compare the large files too.
    if (comparesAll) await markAllOutdated(directory, this.#options.signal)
    try {
      await this.#frames.write(frameOf('key', [digests.key.export()]))
      await this.#takeUntil('rsync', undefined)
      await this.#setTimes()
      // While containers still write to the source (`isLive`), rsync must skip the large files, or it would resend those that have changed
      // again. Their attributes are then set by the last pass, in which the source is still.
      const skipped = isLive ? this.#files.map(({ path }) => path) : []
      await this.#frames.carry((bytes, signal) =>
        receiveTree(directory, bytes, { ...this.#options, comparesAll: false, skipped, signal }),
      )
      await this.#takeUntil('end', attributesFile)
      if (this.#finished < this.#files.length) throw malformed('no patch for a file')
    } catch (error) {
      // The unfinished files already have their final size and time. Mark them as outdated, or the next transfer would skip them.
      const paths = this.#files.slice(this.#finished).map(({ path }) => `${path}\0`)
      await markOutdated(directory, Buffer.from(paths.join(''), 'latin1'))
      throw error
    } finally {
      await this.#current?.file.close()
    }
  }

  async #takeUntil(last: 'rsync' | 'end', attributesFile: string | undefined): Promise<void> {
    const { directory, signal } = this.#options
    // No `file` frame is accepted after rsync has run, because rsync may have created symbolic links in the path.
    const expected: readonly FrameKind[] = last === 'rsync' ? ['file', 'pages', 'checksum'] : ['pages', 'checksum']
    for (;;) {
      const { kind, body } = await this.#frames.next([...expected, last])
      if (kind === last) return
      if (kind === 'file') {
        await this.#begin(parseFile(body))
        continue
      }
      const large = this.#files[this.#finished]
      if (!large) throw malformed('a patch without a file')
      this.#current ??= await PatchedFile.open(directory, large, attributesFile, signal)
      if (kind === 'checksum') await this.#finish(this.#current, large, body)
      else {
        const run = parseRun(body, large.sizeBytes)
        await this.#current.write(run)
        this.#show('patch', large, run.position)
      }
    }
  }

  async #begin(large: LargeFile): Promise<void> {
    const { directory, lastCopy, digests, signal } = this.#options
    if (this.#files.push(large) > MAX_LARGE_FILES) throw malformed('too many large files')
    this.#bytes.all += large.sizeBytes
    const file = await makeFile(directory, large.path)
    const show = (blocks: readonly Block[]): void => this.#show('digests', large, positionOf(blocks))
    try {
      if (lastCopy && (await file.stat()).size === 0) await this.#fill(file, large, lastCopy)
      await this.#frames.write(frameOf('digests', [await digests.of(large.path, file, show, signal)]))
      if ((await file.stat()).size !== large.sizeBytes) await file.truncate(large.sizeBytes)
    } finally {
      await file.close()
    }
  }

  /**
   * Fills a new file with its content in the last complete copy. The unfinished copy is made from an older copy, so it can lack a file that
   * this node has already received.
   */
  async #fill(file: FileHandle, large: LargeFile, lastCopy: string): Promise<void> {
    const { digests, signal } = this.#options
    const known = await openInside(lastCopy, large.path, constants.O_RDONLY).catch(() => undefined)
    if (!known) return
    try {
      const sizeBytes = Math.min(large.sizeBytes, (await known.stat()).size)
      const filled = new PatchedFile(file, sizeBytes, undefined, signal)
      for await (const blocks of readBlocks(known, sizeBytes, digests.key, signal)) {
        for (const run of runsOf(blocks)) await filled.write(run)
        this.#show('digests', large, positionOf(blocks))
      }
    } finally {
      await known.close()
    }
  }

  /**
   * Verifies a patched file against the sender's checksum. It reads the whole file again, so it also finds errors in
   * comparing and patching.
   */
  async #finish(patched: PatchedFile, large: LargeFile, expected: Buffer): Promise<void> {
    const { path, sizeBytes } = large
    const { digests, hasHostWriters, signal } = this.#options
    await patched.finish()
    const checksum = new Checksum()
    for await (const blocks of readBlocks(patched.file, sizeBytes, digests.key, signal)) {
      checksum.add(blocks)
      this.#show('check', large, positionOf(blocks))
    }
    // If a program of the host has appended to the file since the sender has read it, as to a log, rsync has brought the rest.
    const { size } = await patched.file.stat()
    if (size < sizeBytes || (size > sizeBytes && !hasHostWriters) || !checksum.result().equals(expected)) {
      const name = JSON.stringify(Buffer.from(path, 'latin1').toString())
      throw new CodedError('COPY_DIFFERS', `the copy of the file ${name} differs from what the sender has read`)
    }
    this.#current = undefined
    this.#finished++
    this.#bytes.finished += sizeBytes
    await patched.file.close()
  }

  /**
   * Gives the large files the sender's modification times, so that rsync skips them. Uses `touch`, since Node.js cannot set nanoseconds. A
   * failure is harmless: rsync then compares that file too.
   */
  async #setTimes(): Promise<void> {
    const { directory, signal } = this.#options
    const words = this.#files.flatMap(({ path, modified }) => [
      Buffer.from(`--date=@${modified}\0`),
      pathBelow(directory, `${path}\0`),
    ])
    const args = ['--null', '--no-run-if-empty', '--max-args=2', 'touch', '--no-create', '--no-dereference', '-m']
    await runProgram('xargs', args, { input: Buffer.concat(words), tolerated: [XARGS_COMMAND_FAILED], signal })
  }

  /** Reports progress, because commands that wait for a move give up without it. */
  #show(stage: (typeof STAGES)[number], { sizeBytes }: LargeFile, position: number): void {
    const { all, finished, shown } = this.#bytes
    const bytes =
      finished + Math.floor((STAGES.indexOf(stage) * sizeBytes + Math.min(position, sizeBytes)) / STAGES.length)
    if (Math.abs(bytes - shown) < PROGRESS_STEP_BYTES) return
    this.#bytes.shown = bytes
    this.#options.onProgress({ bytes, percent: Math.floor((100 * bytes) / all) })
  }
}

function positionOf(blocks: readonly Block[]): number {
  return blocks[0]!.index * BLOCK_BYTES
}

/**
 * Opens or creates a file in the copy, after removing whatever is in the way on its path. A file with several hard links is removed too,
 * because a patch would change it under all of its names.
 */
async function makeFile(directory: string, path: string): Promise<FileHandle> {
  const names = path.split('/')
  let exists = false
  for (let depth = 1; depth <= names.length; depth++) {
    const [at, isLast] = [pathBelow(directory, names.slice(0, depth).join('/')), depth === names.length]
    const found = await orIfAbsent(lstat(at), undefined)
    exists = found !== undefined && (isLast ? found.isFile() && found.nlink === 1 : found.isDirectory())
    if (found && !exists) await rm(at, { recursive: true })
    if (!exists && !isLast) await mkdir(at, { mode: 0o700 })
  }
  return open(pathBelow(directory, path), exists ? 'r+' : 'wx+', 0o600)
}

const ZERO_PAGE = Buffer.alloc(PAGE_BYTES)

/** The path of a patched file, and the one at which its attributes are kept meanwhile. */
interface Attributes {
  readonly path: Buffer
  readonly keptAt: string
}

/** One large file of an unfinished copy, while its patch arrives. The file is changed in place, and its zeros take no space. */
class PatchedFile {
  readonly file: FileHandle
  readonly #sizeBytes: number
  readonly #attributes: Attributes | undefined
  readonly #signal: AbortSignal
  #isWritten = false
  #hasNewZeros = false

  constructor(file: FileHandle, sizeBytes: number, attributes: Attributes | undefined, signal: AbortSignal) {
    this.file = file
    this.#sizeBytes = sizeBytes
    this.#attributes = attributes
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
    const attributes = attributesFile ? { path: pathBelow(directory, path), keptAt: attributesFile } : undefined
    return new PatchedFile(file, sizeBytes, attributes, signal)
  }

  async write({ position, pages }: Run): Promise<void> {
    if (!this.#isWritten && this.#attributes)
      await saveAttributes(this.#attributes.path, this.#attributes.keptAt, this.#signal)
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
      const options = { file: this.file, signal: this.#signal }
      await runProgram('fallocate', ['--dig-holes', FILE_ARGUMENT], options).catch((error: unknown) => {
        // If `fallocate` is missing or the file system has no holes, the zeros simply keep taking up space.
        if (errorCode(error) !== 'PROGRAM_FAILED' && errorCode(error) !== 'PROGRAM_MISSING') throw error
      })
    }
    if (this.#isWritten && this.#attributes)
      await restoreAttributes(this.#attributes.path, this.#attributes.keptAt, this.#signal)
  }

  async #writeBefore(end: number, pages: readonly Buffer[]): Promise<void> {
    const start = end - pages.length * PAGE_BYTES
    const data = Buffer.concat(pages).subarray(0, Math.max(0, this.#sizeBytes - start))
    for (let at = 0; at < data.length; )
      at += (await this.file.write(data, at, data.length - at, start + at)).bytesWritten
  }
}
