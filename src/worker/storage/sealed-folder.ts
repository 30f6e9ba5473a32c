// The files of the sealed store, in a folder that exists only while it has any.

import { readFile, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { errorCode } from '../../lib/errors.ts'
import { makeFolderDurably, syncFolder, writeFileDurably } from '../../lib/files/durable-file.ts'
import { namesIn } from '../../lib/files/names-in.ts'
import type { SealedFiles } from './sealed-store.ts'

export function sealedFolder(folder: string): SealedFiles {
  return {
    async readAll() {
      const files = new Map<string, Uint8Array>()
      for (const name of await namesIn(folder)) files.set(name, await readFile(join(folder, name)))
      return files
    },
    async write(file, bytes) {
      await makeFolderDurably(folder, 0o700)
      await writeFileDurably(join(folder, file), bytes, 0o600)
    },
    remove: (file) => removeDurably(join(folder, file)),
    clear: () => removeDurably(folder),
  }
}

async function removeDurably(path: string): Promise<void> {
  try {
    await rm(path, { recursive: true })
    await syncFolder(dirname(path))
  } catch (error) {
    if (errorCode(error) !== 'ENOENT') throw error
  }
}
