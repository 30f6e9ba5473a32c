// Finds the files, the name and the variables of a project, by the rules of `docker compose`.

import { existsSync } from 'node:fs'
import { basename, delimiter, dirname, join, relative } from 'node:path'
import { quote } from '../../../lib/go-text/fmt.ts'
import type { Context } from '../../command.ts'
import { fileShape } from '../../compose/compose-keys.ts'
import { text } from '../../compose/fields.ts'
import { interpolate, type Lookup } from '../../compose/interpolate.ts'
import { type LoadSettings, projectDirectory, variables } from '../../compose/load.ts'
import { parseYaml } from '../../compose/parse-yaml.ts'
import type { ComposeFile } from '../../compose/project.ts'
import { StackSize } from '../../compose/stack-size.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { readComposeFiles } from '../stack/compose-input.ts'

export interface FoundProject {
  /** The project's name, which is also the name of its stack. */
  readonly name: string
  readonly files: readonly ComposeFile[]
  readonly settings: LoadSettings
}

/** In Compose's order of preference. */
const FILE_NAMES = ['compose.yaml', 'compose.yml', 'docker-compose.yml', 'docker-compose.yaml']
const OVERRIDE_NAMES = [
  'compose.override.yml',
  'compose.override.yaml',
  'docker-compose.override.yml',
  'docker-compose.override.yaml',
]

/** @throws {CliError} */
export async function findProject(context: Context, flags: Flags): Promise<FoundProject> {
  const workingDirectory = process.cwd()
  const envFiles = flags.list('env-file')
  const lookupIn = (directory: string): Lookup =>
    variables({ environment: context.environment, envFiles, directory }, new StackSize())
  const names = flags.changed('file') ? flags.list('file') : fileNames(workingDirectory, lookupIn(workingDirectory))
  const directory = projectDirectory(names)
  const files = await readComposeFiles(context, names)
  // The `.env` that has named the files also sets their variables, and takes precedence over the one beside them.
  const folders = flags.changed('file') ? [directory] : [...new Set([directory, workingDirectory])]
  const dotEnvs = envFiles.length > 0 ? envFiles : folders.map((one) => join(one, '.env')).filter(existsSync)
  const settings = { directory, environment: context.environment, envFiles: dotEnvs }
  const lookup = variables(settings, new StackSize())
  const given = flags.text('project-name') || lookup('COMPOSE_PROJECT_NAME')
  const name = given ? checkedName(given) : derivedName(nameInFiles(files, lookup) || basename(directory))
  const profiles = flags.list('profile')
  // Unlike in `stack deploy`, --profile replaces COMPOSE_PROFILES.
  const own = { COMPOSE_PROJECT_NAME: name, ...(profiles.length > 0 && { COMPOSE_PROFILES: profiles.join(',') }) }
  const environment = { ...context.environment, ...own }
  return { name, files, settings: { ...settings, environment, isProject: true, isBuilding: true } }
}

/** @throws {CliError} */
export function checkedName(name: string): string {
  if (name !== '' && normalized(name) === name) return name
  throw new CliError(
    `invalid project name ${quote(name)}: use only lowercase letters, digits, hyphens and underscores, and begin with a letter or digit`,
  )
}

function derivedName(source: string): string {
  const name = normalized(source)
  if (name === '') throw new CliError(`${quote(source)} gives no project name: set one with --project-name`)
  return name
}

function normalized(name: string): string {
  return name
    .toLowerCase()
    .replace(/[^a-z0-9_-]/g, '')
    .replace(/^[_-]+/, '')
}

function fileNames(workingDirectory: string, lookup: Lookup): readonly string[] {
  const listed = (lookup('COMPOSE_FILE') ?? '').split(lookup('COMPOSE_PATH_SEPARATOR') || delimiter).filter(Boolean)
  if (listed.length > 0) return listed
  for (let folder = workingDirectory; ; folder = dirname(folder)) {
    const firstOf = (names: readonly string[]): readonly string[] =>
      names
        .map((name) => join(folder, name))
        .filter(existsSync)
        .slice(0, 1)
    const main = firstOf(FILE_NAMES)
    if (main.length > 0) return [...main, ...firstOf(OVERRIDE_NAMES)].map((path) => relative(workingDirectory, path))
    if (folder === dirname(folder)) {
      throw new CliError(
        `no compose.yaml or docker-compose.yml is in ${workingDirectory} or above it: change to the project's folder, or name the file with --file`,
      )
    }
  }
}

/** The key `name` of the last file that has one. It is read first, because the rest of the files can use it as a variable. */
function nameInFiles(files: readonly ComposeFile[], lookup: Lookup): string | undefined {
  const names = files.map((file) => {
    const { root } = parseYaml(file.text, file.name)
    const entries = new Map([...root.entries].filter(([key]) => key === 'name'))
    return text(
      interpolate({ ...root, entries }, fileShape, '', lookup, () => {}),
      'name',
    )
  })
  return names.findLast(Boolean)
}
