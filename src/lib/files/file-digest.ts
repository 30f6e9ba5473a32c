// Hashes the contents of a file, or the target of a link.

import { createHash } from 'node:crypto'
import { constants } from 'node:fs'
import { lstat, open, readlink } from 'node:fs/promises'
import { fsPath } from './byte-names.ts'

export async function fileDigest(name: string): Promise<string> {
  const path = fsPath(name)
  const hash = createHash('sha256')
  if ((await lstat(path)).isSymbolicLink()) return hash.update(await readlink(path, 'buffer')).digest('base64url')
  // Somebody may have put a link or a pipe in the file's place.
  const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  for await (const chunk of file.createReadStream()) hash.update(chunk as Buffer)
  return hash.digest('base64url')
}
