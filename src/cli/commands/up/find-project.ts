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
  /** with --compatibility, under which Compose names containers as its version 1 did */
  readonly isCompatible?: boolean
  /** reads a switch such as COMPOSE_IGNORE_ORPHANS */
  isOn(variable: string): boolean
  readonly files: readonly ComposeFile[]
  readonly settings: LoadSettings
}

export interface GivenProject {
  readonly name: string
  /** undefined if the user has given only the name */
  readonly project: FoundProject | undefined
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
  const start = startOf(flags)
  const inStart = { directory: start, environment: context.environment, isProject: true }
  const names = namedFiles(context, flags) ?? nearestFiles(start)
  if (!names)
    throw new CliError(
      `no compose.yaml or docker-compose.yml is in ${start} or above it: change to the project's folder, or name the file with --file`,
    )
  const directory = flags.text('project-directory') === '' ? projectDirectory(names) : start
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
  return {
    name,
    isNamed: Boolean(written),
    isCompatible: flags.on('compatibility'),
    isOn,
    files,
    settings: { ...settings, environment, isBuilding: true },
  }
}

function envFiles({ environment }: Context, flags: Flags, folders: readonly string[]): readonly string[] {
  const named = flags.changed('env-file') ? flags.list('env-file') : environment.COMPOSE_ENV_FILES?.split(',')
  if (named?.some(Boolean)) return named.filter(Boolean)
  return isTrue(environment.COMPOSE_DISABLE_ENV_FILE) ? [] : folders.flatMap(dotEnvIn)
}

function isTrue(text = ''): boolean {
  return /^(1|t|true|y)$/i.test(text.trim())
}

/**
 * For commands about a deployed project. As in Compose, --project-name reads only the files of --file, and COMPOSE_PROJECT_NAME needs none.
 * @param deletesVolumes lets COMPOSE_FILE count beside --project-name too, which keeps the data of other files
 * @throws {CliError}
 */
export async function givenProject(context: Context, flags: Flags, deletesVolumes = false): Promise<GivenProject> {
  const hasFiles = flags.text('project-name') && !deletesVolumes ? flags.changed('file') : namedFiles(context, flags)
  const name = hasFiles ? undefined : nameWithoutFile(context, flags)
  if (name) return { name: checkedName(name), project: undefined }
  const project = await findProject(context, flags)
  return { name: project.name, project }
}

/** The project of the files that `up` would read here, if there are any. @throws {CliError} */
export async function nearProject(context: Context, flags: Flags): Promise<FoundProject | undefined> {
  const names = namedFiles(context, flags) ?? nearestFiles(startOf(flags))
  return names && (await findProject(context, flags))
}

/** With --project-name, no file is read. @throws {CliError} */
export async function projectName(context: Context, flags: Flags): Promise<string> {
  const given = flags.text('project-name')
  return given === '' ? (await givenProject(context, flags)).name : checkedName(given)
}

function nameWithoutFile(context: Context, flags: Flags): string | undefined {
  if (flags.text('project-name')) return flags.text('project-name')
  return nearestFiles(startOf(flags)) ? undefined : firstVariables(context, flags)('COMPOSE_PROJECT_NAME')
}

function startOf(flags: Flags): string {
  return resolve(flags.text('project-directory'))
}

/** The variables that are known before the files are. */
function firstVariables(context: Context, flags: Flags): Lookup {
  const directory = startOf(flags)
  const settings = { directory, environment: context.environment, isProject: true }
  return variables({ ...settings, envFiles: envFiles(context, flags, [directory]) }, new StackSize())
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

function namedFiles(context: Context, flags: Flags): readonly string[] | undefined {
  if (flags.changed('file')) return flags.list('file')
  const lookup = firstVariables(context, flags)
  const listed = (lookup('COMPOSE_FILE') ?? '').split(lookup('COMPOSE_PATH_SEPARATOR') || delimiter).filter(Boolean)
  return listed.length > 0 ? listed : undefined
}

function nearestFiles(workingDirectory: string): readonly string[] | undefined {
  for (let folder = workingDirectory; ; folder = dirname(folder)) {
    const firstOf = (names: readonly string[]): readonly string[] =>
      names
        .map((name) => join(folder, name))
        .filter(existsSync)
        .slice(0, 1)
    const main = firstOf(FILE_NAMES)
    if (main.length > 0) return [...main, ...firstOf(OVERRIDE_NAMES)].map((path) => relative(process.cwd(), path))
    if (folder === dirname(folder)) return undefined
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
