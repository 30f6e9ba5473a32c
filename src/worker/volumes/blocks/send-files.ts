// The sender's side of a transfer: see frames.ts.

import { createSecretKey, type KeyObject } from 'node:crypto'
import { constants } from 'node:fs'
import { type FileHandle, open, rm, statfs } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { Duplex } from 'node:stream'
import { reserveBytes } from '../directories.ts'
import { sendTree } from '../rsync.ts'
import { KEY_BYTES, readBlocks, readFully } from './digests.ts'
import { bytesIn, Frames, frameOf, malformed } from './frames.ts'
import { openInside } from './open-inside.ts'
import { Comparison, fileFrame, MAX_FILE_BYTES } from './patch.ts'

export interface SendOptions {
  readonly directory: string
  /** See `Scan.largeFiles`. If there are any, the `changes` note has announced a block transfer. */
  readonly largeFiles: readonly string[]
  /** an unused path, at which rsync's configuration is written */
  readonly configFile: string
  /** an unused path on disk, at which patches are buffered (see Spool); set only if containers stay paused until `onRead` */
  readonly spoolFile: string | undefined
  /** Called when all files have been read, so that the directory may change again. */
  readonly onRead: () => void
}

/** Sends the directory's files. A normal return does not prove that the transfer is complete: only the receiver decides that. */
export async function sendFiles(options: SendOptions, bytes: Duplex, signal: AbortSignal): Promise<void> {
  const { directory, largeFiles, configFile, spoolFile, onRead } = options
  const rsync = async (stream: Duplex, running: AbortSignal): Promise<void> => {
    await sendTree(directory, configFile, stream, running)
    onRead()
  }
  if (largeFiles.length === 0) return rsync(bytes, signal)
  const frames = new Frames(bytes, signal)
  const { body: secret } = await frames.next(['key'])
  if (secret.length !== KEY_BYTES) throw malformed('an invalid key')
  const spool = new Spool(frames, spoolFile)
  try {
    const parts = { directory, key: createSecretKey(secret), frames, spool, signal }
    for (const path of largeFiles) await compare(path, parts)
    await frames.write(frameOf('rsync'))
    await frames.carry(rsync)
    await spool.flush()
    await frames.write(frameOf('end'))
  } finally {
    await spool.close()
  }
}

interface Parts {
  readonly directory: string
  readonly key: KeyObject
  readonly frames: Frames
  readonly spool: Spool
  readonly signal: AbortSignal
}

/**
 * Compares one large file with the receiver's digests, and adds the patch to the spool. The file is left to rsync if it cannot be opened,
 * or if it has got further hard links or grown too large since the scan.
 */
async function compare(path: string, { directory, key, frames, spool, signal }: Parts): Promise<void> {
  const file = await openInside(directory, path, constants.O_RDONLY).catch(() => undefined)
  if (!file) return
  try {
    const { size, nlink, mtimeNs } = await file.stat({ bigint: true })
    const sizeBytes = Number(size)
    if (nlink !== 1n || sizeBytes > MAX_FILE_BYTES) return
    await frames.write(fileFrame(path, sizeBytes, mtimeNs))
    const comparison = new Comparison((await frames.next(['digests'])).body)
    for await (const blocks of readBlocks(file, sizeBytes, key, signal))
      for (const changes of comparison.take(blocks)) await spool.add(changes)
    for (const changes of comparison.finish(sizeBytes)) await spool.add(changes)
  } finally {
    await file.close()
  }
}

const MAX_BYTES = 4 * 1024 ** 3
/** The size of each buffer. It is larger than the patch for one batch of `readBlocks` (digests.ts). */
const BUFFER_BYTES = 2 * 1024 * 1024

/**
 * Buffers patches on the sender's disk, so that paused containers need not wait for the network. When there is no more room, it sends the
 * buffered data and all further patches directly, and the pause lasts until that is done.
 */
export class Spool {
  readonly #frames: Frames
  /** the path of the spool file; undefined if patches are sent directly */
  #path: string | undefined
  #file: FileHandle | undefined
  #storedBytes = 0
  /** Two buffers: one is filled while another thread writes the other to the spool file. */
  readonly #buffers = [0, 1].map(() => Buffer.allocUnsafeSlow(BUFFER_BYTES))
  #filledBytes = 0
  /** the current write to the spool file; resolves with its data if that could not be written, and otherwise with undefined */
  #storing: Promise<Buffer | undefined> = Promise.resolve(undefined)

  /** @param path an unused path for the spool file; undefined: patches are sent directly */
  constructor(frames: Frames, path: string | undefined) {
    this.#frames = frames
    this.#path = path
  }

  /** Adds a patch to the spool, or sends it. The buffers are copied, so the caller may reuse them afterwards. */
  async add(parts: readonly Buffer[]): Promise<void> {
    const fits = (): boolean => this.#filledBytes + bytesIn(parts) <= BUFFER_BYTES
    if (this.#path !== undefined && !fits() && !(await this.#storing)) {
      const full = this.#buffers.reverse()[1]!.subarray(0, this.#filledBytes)
      this.#filledBytes = 0
      // If the write fails for any reason, the data stays in memory, and `flush` sends it.
      this.#storing = this.#store(this.#path, full).catch(() => full)
    }
    if (this.#path === undefined || !fits()) {
      await this.flush()
      await this.#frames.write(parts)
    } else for (const part of parts) this.#filledBytes += part.copy(this.#buffers[0]!, this.#filledBytes)
  }

  /** Sends the buffered patches. Later ones are sent directly. */
  async flush(): Promise<void> {
    if (this.#path === undefined) return
    this.#path = undefined
    const unstored = await this.#storing
    const buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES)
    for (let at = 0; this.#file && at < this.#storedBytes; at += BUFFER_BYTES) {
      const part = buffer.subarray(0, this.#storedBytes - at)
      await readFully(this.#file, part, at)
      await this.#frames.write([part])
    }
    await this.close()
    await this.#frames.write([...(unstored ? [unstored] : []), this.#buffers[0]!.subarray(0, this.#filledBytes)])
  }

  async close(): Promise<void> {
    await this.#storing
    await this.#file?.close()
    this.#file = undefined
  }

  /** Appends the data to the spool file. Returns the data if there is no room for it, and otherwise undefined. */
  async #store(path: string, data: Buffer): Promise<Buffer | undefined> {
    const space = await statfs(dirname(path))
    // Leave twice the usual reserve free, so that the spool takes no space that containers and incoming copies need.
    const roomBytes = Math.min(MAX_BYTES - this.#storedBytes, space.bavail * space.bsize - 2 * reserveBytes(space))
    if (data.length > roomBytes) return data
    if (!this.#file) {
      this.#file = await open(path, 'wx+', 0o600)
      await rm(path) // the open file stays usable, and even a crash frees its space
    }
    if ((await this.#file.write(data, 0, data.length, this.#storedBytes)).bytesWritten < data.length) return data
    this.#storedBytes += data.length
    return undefined
  }
}
