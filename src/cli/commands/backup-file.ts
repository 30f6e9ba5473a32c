// Reads a backup file on this machine, opens it with its key and checks it.

import { statSync } from 'node:fs'
import { openStateIdentity } from '../../api/backups/state-keys.ts'
import { type Backup, readBackup } from '../../api/kinds/backup-archive.ts'
import { openAgeFile } from '../../lib/crypto/age-file.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { readFileWithin } from '../../lib/files/read-file.ts'
import type { Context } from '../command.ts'
import { CliError } from '../line/cli-error.ts'
import type { Flags } from '../line/flags.ts'
import { damageOutsideCommentLines, type FindDamage, linesOf, readText } from '../line/text-file.ts'
import { hiddenLine } from '../prompts.ts'

/** The size limit for a backup file. A backup's content has at most 512 MiB, and encryption adds little, so no real backup reaches it. */
const MAX_FILE_BYTES = 640 * 1024 * 1024

export interface OpenedBackup extends Backup {
  /** The decrypted archive, still compressed. */
  readonly archive: Uint8Array
}

/** @throws {CliError} if the file is no backup, or if the key does not open it */
export async function openBackup(context: Context, flags: Flags, path: string): Promise<OpenedBackup> {
  const sealed = readSealed(path)
  const key = await passphraseOrIdentity(context, flags, sealed)
  try {
    const archive = await openAgeFile(sealed, key)
    return { ...(await readBackup(archive)), archive }
  } catch (error) {
    throw new CliError(`${path}: ${errorMessage(error)}`)
  }
}

function readSealed(path: string): Buffer {
  try {
    if (statSync(path).size <= MAX_FILE_BYTES) return readFileWithin(path, MAX_FILE_BYTES)
  } catch (error) {
    if (errorCode(error) === 'EISDIR')
      throw new CliError(
        `${path} is a folder, not a backup file. For a repository, see "swarmctl backup recover --help"`,
      )
    throw new CliError(`failed to read the backup: ${errorMessage(error)}`)
  }
  throw new CliError(`${path}: too large for a backup: at most ${MAX_FILE_BYTES / 2 ** 20} MiB are read`)
}

async function passphraseOrIdentity(context: Context, flags: Flags, sealed: Buffer): Promise<string> {
  const identity = flags.text('identity')
  if (identity !== '') return await keyIn(context, flags, identity)
  if (
    !/^-> scrypt /m.test(sealed.toString('latin1', 0, 1_024)) &&
    /^age-encryption/.test(sealed.toString('latin1', 0, 14))
  )
    throw new CliError('this backup is sealed for an age key: give the file that has it with --identity')
  return await passphrase(context, flags, 'Passphrase: ')
}

/** The key file in a backup repository is itself encrypted. */
async function keyIn(context: Context, flags: Flags, path: string): Promise<string> {
  const lines = linesOfFile(path, damageOutsideCommentLines)
  if (lines[0]?.startsWith('-----BEGIN AGE')) {
    const password = await passphrase(context, flags, "The repository's password: ")
    return await openStateIdentity(lines.join('\n'), password).catch((error: unknown) => {
      throw new CliError(`${path}: ${errorMessage(error)}`)
    })
  }
  const key = lines.find((line) => /^AGE-SECRET-KEY-/i.test(line.trim()))
  if (key === undefined) throw new CliError(`${path}: no line begins with AGE-SECRET-KEY-`)
  return key
}

function linesOfFile(path: string, findDamage?: FindDamage): readonly string[] {
  try {
    return linesOf(readText(path, findDamage))
  } catch (error) {
    throw new CliError(errorMessage(error))
  }
}

/**
 * Reads the passphrase from the file of --passphrase-file, or else from a prompt on stderr.
 * @throws {CliError} if it is empty
 */
export async function passphrase(context: Context, flags: Flags, prompt: string): Promise<string> {
  const path = flags.text('passphrase-file')
  const given =
    path === '' ? await hiddenLine({ ...context, stdout: context.stderr }, prompt) : (linesOfFile(path)[0] ?? '').trim()
  if (given === '') throw new CliError('no passphrase was given')
  return given
}
