// Reads the passphrase of the secrets in an import file, from a hidden prompt or from the file of --passphrase-file.

import type { Context } from '../../../command.ts'
import { CliError } from '../../../line/cli-error.ts'
import type { Flag } from '../../../line/flag.ts'
import { type Flags, textType } from '../../../line/flags.ts'
import { passphrase } from '../../backup-file.ts'

export const passphraseFileFlag: Flag = {
  name: 'passphrase-file',
  type: textType,
  help: 'Seal or open the secrets with the passphrase in this file',
}

/**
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
