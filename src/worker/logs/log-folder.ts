// The folder with the kept logs of a node. Only root may read it.

import { mkdir, open, readdir, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { writeFileDurably } from '../../lib/files/durable-file.ts'
import { setAside } from '../../lib/files/set-aside.ts'
import type { Clock } from '../../lib/time/clock.ts'

export interface LogFolder {
  /** Lists the files, and creates the folder if it is missing. Call this before the other methods. */
  names(): Promise<readonly string[]>
  sizeOf(name: string): Promise<number>
  /** Reads `sizeBytes` bytes from the offset `at`, or fewer if the file ends earlier. */
  read(name: string, at: number, sizeBytes: number): Promise<Buffer>
  /** Writes the file without syncing it, so that it never delays the syncs of Raft's log. A crash may leave the file incomplete. */
  write(name: string, bytes: Buffer): Promise<void>
  /** Replaces the file atomically, and syncs it. */
  writeDurably(name: string, bytes: Buffer): Promise<void>
  remove(name: string): Promise<void>
  /** Moves a damaged file aside, so that it is no longer read. */
  setAside(name: string): Promise<unknown>
}

export function logFolder(path: string, clock: Clock): LogFolder {
  return {
    names: async () => {
      await mkdir(path, { recursive: true, mode: 0o700 })
      return readdir(path)
    },
    sizeOf: async (name) => (await stat(join(path, name))).size,
    read: async (name, at, sizeBytes) => {
      const file = await open(join(path, name))
      try {
        const { buffer, bytesRead } = await file.read(Buffer.alloc(sizeBytes), 0, sizeBytes, at)
        return buffer.subarray(0, bytesRead)
      } finally {
        await file.close()
      }
    },
    write: (name, bytes) => writeFile(join(path, name), bytes, { mode: 0o600 }),
    writeDurably: (name, bytes) => writeFileDurably(join(path, name), bytes, 0o600),
    remove: (name) => rm(join(path, name), { force: true }),
    setAside: (name) => setAside([join(path, name)], clock.wallMs()),
  }
}
