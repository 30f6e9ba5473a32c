import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { projectRoot } from '../../lab/layout.ts'
import { type Backup, readBackup } from '../../src/api/kinds/backup-archive.ts'
import { openAgeFile } from '../../src/lib/crypto/age-file.ts'

/** The path of a sample that an earlier commit has written. */
export function storedFile(name: string): string {
  return join(projectRoot, 'test/stored/', name)
}

export async function storedBackup(name: string, passphrase = 'kept'): Promise<Backup> {
  return readBackup(await openAgeFile(readFileSync(storedFile(name)), passphrase))
}
