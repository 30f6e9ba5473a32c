// The sender's side of a transfer: see frames.ts.

import { createSecretKey, type KeyObject } from 'node:crypto'
import { constants } from 'node:fs'
import type { Duplex } from 'node:stream'
import { sendTree } from '../rsync.ts'
import { KEY_BYTES, readBlocks } from './digests.ts'
import { Frames, frameOf, malformed } from './frames.ts'
import { openInside } from './open-inside.ts'
import { Comparison, fileFrame, MAX_FILE_BYTES } from './patch.ts'
import { Spool } from './spool.ts'

export interface SendOptions {
  readonly directory: string
  /** See `Scan.largeFiles`. If there are any, the `changes` note has offered the receiver a block transfer. */
  readonly largeFiles: readonly string[]
  /** an unused path, at which rsync's configuration is written */
  readonly configFile: string
  /** an unused path on disk, at which patches are buffered (spool.ts); set only if containers stay paused until `onRead` */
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
  const frames = new Frames(bytes, signal)
  if (largeFiles.length === 0 || !(await frames.beginsWithKey())) return rsync(bytes, signal)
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
