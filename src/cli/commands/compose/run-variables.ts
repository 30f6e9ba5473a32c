// The variables that flags such as `-e NAME` and `--env-from-file` give to a command. As in Compose, a name without a value may have it in
// the project's `.env`.

import { resolve } from 'node:path'
import { LIMITS } from '../../../api/limits.ts'
import type { Context } from '../../command.ts'
import { dotEnvIn, readDotEnv } from '../../compose/env-file.ts'
import { type LoadSettings, variables } from '../../compose/load.ts'
import { StackSize } from '../../compose/stack-size.ts'
import { CliError, ignoreCliError, orExplain } from '../../line/cli-error.ts'
import { type Flags, keyValues } from '../../line/flags.ts'
import { findProject } from '../up/find-project.ts'
import { literalValue } from '../up/project-defaults.ts'

/** The values of the flag `name` as `NAME=value`. A name that the project does not know either stays bare. @throws {CliError} */
export async function flagVariables(context: Context, flags: Flags, name: string): Promise<readonly string[]> {
  const texts = flags.list(name)
  if (texts.every(hasValue)) return texts
  const lookup = variables(await settingsOf(context, flags), new StackSize())
  return texts.map((text) => {
    const value = hasValue(text) ? undefined : lookup(text)
    return value === undefined ? text : `${text}=${value}`
  })
}

/**
 * What `compose run` adds to the service's variables. `-e` wins over the files, and an earlier file over a later one. A name without any
 * value leaves the service's own in place.
 * @throws {CliError}
 */
export async function runVariables(context: Context, flags: Flags): Promise<readonly string[]> {
  const paths = flags.list('env-from-file')
  if (paths.length > LIMITS.stackFiles)
    throw new CliError(`--env-from-file may be given at most ${LIMITS.stackFiles} times`)
  const given = (await flagVariables(context, flags, 'env')).filter(hasValue)
  const values = new Map(Object.entries(keyValues(given)))
  const size = new StackSize()
  for (const path of paths) {
    const found = orExplain(() => readDotEnv(path, (name) => values.get(name), size))
    for (const [name, value] of found) if (!values.has(name)) values.set(name, value)
  }
  return [...values].map(([name, value]) => `${name}=${literalValue(value)}`)
}

function hasValue(text: string): boolean {
  return text.includes('=')
}

/** `exec` needs no Compose file if it has the project's name. */
async function settingsOf(context: Context, flags: Flags): Promise<LoadSettings> {
  const project = await findProject(context, flags).catch(ignoreCliError)
  if (project) return project.settings
  const directory = resolve(flags.text('project-directory'))
  const envFiles = flags.changed('env-file') ? flags.list('env-file') : dotEnvIn(directory)
  return { directory, environment: context.environment, envFiles, isProject: true }
}
