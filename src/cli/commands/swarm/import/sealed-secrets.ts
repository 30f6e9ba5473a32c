// Encrypts the contents of all secrets with a passphrase. The import file contains the result as the text of an age
// file.

import { openAgeFile, sealWithPassphrase, toAgeText } from '../../../../lib/crypto/age-file.ts'
import { CodedError, errorMessage } from '../../../../lib/errors.ts'
import type { Context } from '../../../command.ts'
import { CliError } from '../../../line/cli-error.ts'
import { type Flag, type Flags, textType } from '../../../line/flags.ts'
import { passphrase } from '../../backup-file.ts'

export const passphraseFileFlag: Flag = {
  name: 'passphrase-file',
  type: textType,
  help: 'Seal or open the secrets with the passphrase in this file',
}

/**
 * Reads the passphrase of the secrets in an import file, from a hidden prompt or from the file of --passphrase-file.
 * @param isNew asks twice, to detect typing errors
 * @throws {CliError} if the passphrase is empty, or if there is no terminal for the prompt
 */
export async function readPassphrase(context: Context, flags: Flags, isNew: boolean): Promise<string> {
  const isTyped = !flags.changed('passphrase-file')
  if (isTyped && !context.stdin.isTTY) {
    throw new CliError('there are secrets, and nobody can be asked for their passphrase here: use --passphrase-file')
  }
  const first = await passphrase(context, flags, isNew ? 'Passphrase for the secrets: ' : 'Passphrase of the secrets: ')
  if (!isNew || !isTyped || first === (await passphrase(context, flags, 'Once more: '))) return first
  throw new CliError('the passphrases differ')
}

/**
 * @param contents the contents of the secrets, by name
 * @returns the text of the age file, or '' without secrets
 */
export async function sealSecrets(contents: ReadonlyMap<string, Buffer>, passphrase: string): Promise<string> {
  if (contents.size === 0) return ''
  const secrets = Object.fromEntries([...contents].map(([name, data]) => [name, data.toString('base64')]))
  const sealed = await sealWithPassphrase(Buffer.from(JSON.stringify(secrets)), passphrase)
  return `${toAgeText(sealed).trim()}\n`
}

/**
 * @returns the contents of the secrets in base64, by name
 * @throws {CliError} if the passphrase is wrong or the text is damaged
 */
export async function openSecrets(sealed: string, passphrase: string): Promise<ReadonlyMap<string, string>> {
  if (sealed === '') return new Map()
  try {
    const secrets: unknown = JSON.parse(Buffer.from(await openAgeFile(Buffer.from(sealed), passphrase)).toString())
    return new Map(Object.entries(secrets as Readonly<Record<string, string>>))
  } catch (error) {
    if (error instanceof CodedError && error.code === 'AGE_FILE_CLOSED') {
      throw new CliError('the passphrase does not open the secrets of this file')
    }
    throw new CliError(`the sealed secrets cannot be read: ${errorMessage(error)}`)
  }
}
