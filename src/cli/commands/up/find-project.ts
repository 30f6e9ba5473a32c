// Finds the files, the name and the variables of a project, by the rules of `docker compose`.

import { existsSync } from 'node:fs'
import { basename, delimiter, dirname, join, relative, resolve } from 'node:path'
import { quote } from '../../../lib/go-text/fmt.ts'
import type { Context } from '../../command.ts'
import { fileShape } from '../../compose/compose-keys.ts'
import { dotEnvIn } from '../../compose/env-file.ts'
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
  /** false if the name is that of the project's folder */
  readonly isNamed: boolean
  /** reads a switch such as COMPOSE_IGNORE_ORPHANS */
  isOn(variable: string): boolean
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

/**
 * @param services those that the user has named
 * @throws {CliError}
 */
export async function findProject(
  context: Context,
  flags: Flags,
  services: readonly string[] = [],
): Promise<FoundProject> {
  const given = flags.text('project-directory')
  const start = resolve(given)
  const inStart = { directory: start, environment: context.environment, isProject: true }
  const names = flags.changed('file')
    ? flags.list('file')
    : fileNames(start, variables({ ...inStart, envFiles: envFiles(context, flags, [start]) }, new StackSize()))
  const directory = given === '' ? projectDirectory(names) : start
  const files = await readComposeFiles(context, names)
  // The `.env` that has named the files also sets their variables, and takes precedence over the one beside them.
  const folders = flags.changed('file') ? [directory] : [...new Set([directory, start])]
  const settings = { ...inStart, directory, envFiles: envFiles(context, flags, folders), services }
  const lookup = variables(settings, new StackSize())
  const named = flags.text('project-name') || lookup('COMPOSE_PROJECT_NAME')
  const written = named || nameInFiles(files, lookup)
  const name = named ? checkedName(named) : derivedName(written || basename(directory))
  const profiles = flags.list('profile')
  // Unlike in `stack deploy`, --profile replaces COMPOSE_PROFILES.
  const own = { COMPOSE_PROJECT_NAME: name, ...(profiles.length > 0 && { COMPOSE_PROFILES: profiles.join(',') }) }
  const environment = { ...context.environment, ...own }
  const isOn = (variable: string): boolean => isTrue(lookup(variable))
  return { name, isNamed: Boolean(written), isOn, files, settings: { ...settings, environment, isBuilding: true } }
}

function envFiles({ environment }: Context, flags: Flags, folders: readonly string[]): readonly string[] {
  const named = flags.changed('env-file') ? flags.list('env-file') : environment.COMPOSE_ENV_FILES?.split(',')
  if (named?.some(Boolean)) return named.filter(Boolean)
  return isTrue(environment.COMPOSE_DISABLE_ENV_FILE) ? [] : folders.flatMap(dotEnvIn)
}

function isTrue(text = ''): boolean {
  return /^(1|t|true|y)$/i.test(text.trim())
}

/** With --project-name, no file is needed. @throws {CliError} */
export async function projectName(context: Context, flags: Flags): Promise<string> {
  const given = flags.text('project-name')
  return given === '' ? (await findProject(context, flags)).name : checkedName(given)
}

function checkedName(name: string): string {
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

export function normalized(name: string): string {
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
    if (main.length > 0) return [...main, ...firstOf(OVERRIDE_NAMES)].map((path) => relative(process.cwd(), path))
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
    return text(interpolate({ ...root, entries }, fileShape, '', lookup, { nestsBraces: true }), 'name')
  })
  return names.findLast(Boolean)
}
