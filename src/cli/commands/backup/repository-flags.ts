// Reads the address of a repository, and the files with its password and credentials.

import { parseAccess, type RepositoryAccess } from '../../../api/backups/repository-access.ts'
import { CodedError } from '../../../lib/errors.ts'
import { ValueError } from '../../../lib/go-text/strconv.ts'
import type { Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flag, type Flags, textType } from '../../line/flags.ts'
import { DAMAGE, damageInPem, linesOf, readText } from '../../line/text-file.ts'
import { hiddenLine } from '../../prompts.ts'

export const REPOSITORY_FLAGS: readonly Flag[] = [
  { name: 'cacert', type: textType, help: "Trust the CA certificate in this file for the store's HTTPS" },
  { name: 'env-file', type: textType, help: "Read the store's credentials, such as AWS_ACCESS_KEY_ID, from this file" },
  { name: 'password-file', type: textType, help: "Read the repository's password from this file, instead of asking" },
  { name: 'ssh-key', type: textType, help: 'Log in to an sftp: repository with the private key in this file' },
]

/** What Go's `strings.TrimSpace` removes. JavaScript's `trim` differs in U+0085 and U+FEFF. */
const OUTER_SPACE = /^\p{White_Space}+|(?<!\p{White_Space})\p{White_Space}+$/gu
const ASSIGNMENT = /^(?:export\s+)?([A-Za-z_]\w*)\s*=\s*(.*)$/
const QUOTED = /^(?:"([^"]*)"|'([^']*)')(?:\s+#.*)?$/

/**
 * @param confirms whether a password from the prompt is asked for twice, because it may become that of a new repository
 * @throws {CliError} whose message repeats no secret
 */
export async function readRepositoryFlags(
  context: Context,
  flags: Flags,
  address: string,
  confirms = false,
): Promise<RepositoryAccess> {
  const read = (name: string): string | undefined =>
    flags.changed(name) ? readText(flags.text(name), damageInPem) : undefined
  try {
    const rest = {
      address: address.trim(),
      environment: flags.changed('env-file') ? readEnvironment(flags.text('env-file')) : {},
      caCertificate: read('cacert'),
      sshKey: read('ssh-key'),
    }
    // All other mistakes are found before the user types a password.
    parseAccess({ ...rest, password: '-' })
    const password = await passwordOf(context, flags, 'password-file', "The repository's password", confirms)
    return parseAccess({ ...rest, password })
  } catch (error) {
    throw error instanceof ValueError || error instanceof CodedError ? new CliError(error.message) : error
  }
}

/** The password in the file that the flag names. Without the flag, it asks. @throws {CliError} */
export async function passwordOf(
  context: Context,
  flags: Flags,
  flag: string,
  prompt: string,
  confirms = false,
): Promise<string> {
  try {
    return flags.changed(flag) ? readPassword(flags.text(flag)) : await askPassword(context, flag, prompt, confirms)
  } catch (error) {
    throw error instanceof ValueError ? new CliError(error.message) : error
  }
}

/** As restic reads its --password-file: without a byte-order mark, and without white space at the ends. */
function readPassword(path: string): string {
  const password = readText(path).replace(OUTER_SPACE, '')
  if (password === '') throw new CliError(`${path} is empty: write the repository's password into it`)
  if (linesOf(password).length > 1)
    throw new CliError(
      `${path} has more than one line, and restic would use all of them as the password: keep only one`,
    )
  return password
}

async function askPassword(context: Context, flag: string, question: string, confirms: boolean): Promise<string> {
  const ask = (prompt: string): Promise<string> => hiddenLine({ ...context, stdout: context.stderr }, prompt)
  const password = await ask(`${question}: `)
  if (password === '') throw new CliError(`no password was given: name a file that has it with --${flag}`)
  if (confirms && context.stdin.isTTY && password !== (await ask('Once more: ')))
    throw new CliError('the passwords differ')
  return password
}

/** Reads NAME=VALUE lines, also as a shell would source them. A `$` is text, because secrets may contain it. */
function readEnvironment(path: string): Readonly<Record<string, string>> {
  const findDamage = (lines: readonly string[]): number =>
    lines.findIndex((line) => (variablesIn(line)?.join() ?? line).includes(DAMAGE))
  const entries = linesOf(readText(path, findDamage)).flatMap((line, at) => {
    const variables = variablesIn(line)
    if (!variables) throw new CliError(`${path}:${at + 1}: write each line as NAME=VALUE or NAME="VALUE"`)
    return variables
  })
  return Object.fromEntries(entries)
}

/** One variable, or none for a comment. Undefined if the line is neither. */
function variablesIn(raw: string): readonly (readonly [name: string, value: string])[] | undefined {
  const line = raw.trim()
  if (line === '' || line.startsWith('#')) return []
  const [, name, value = ''] = ASSIGNMENT.exec(line) ?? []
  const quoted = QUOTED.exec(value)
  if (name === undefined || (!quoted && /^["']/.test(value))) return undefined
  return [[name, quoted ? (quoted[1] ?? quoted[2] ?? '') : value.replace(/\s#.*/, '').trimEnd()]]
}
