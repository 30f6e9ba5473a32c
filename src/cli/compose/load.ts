// Loads compose files into one model and collects warnings.

import { dirname, resolve } from 'node:path'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { orExplain } from '../line/cli-error.ts'
import type { Environment } from '../line/flags.ts'
import { fileShape } from './compose-keys.ts'
import { dependencyWarnings } from './dependencies.ts'
import { dotEnvIn, withDotEnv } from './env-file.ts'
import { compact, extensions, mapIn, text } from './fields.ts'
import type { Lookup } from './interpolate.ts'
import { type LoadOptions, loadFileObject, loadNetwork, loadVolume } from './load-objects.ts'
import { loadService } from './load-service.ts'
import type { ComposeModel, ServiceModel } from './model.ts'
import { ComposeError, type Entry, type MapNode } from './node.ts'
import { selectServices } from './profiles.ts'
import { type ComposeFile, type ProjectTree, readProject } from './project.ts'
import { StackSize } from './stack-size.ts'
import { useWarnings } from './validate.ts'

export interface LoadSettings {
  /** The base folder for relative paths, normally the result of `projectDirectory`. */
  readonly directory: string
  readonly environment: Environment
  /** The files of variables. A stack without any reads `.env` in `directory`. `environment` takes precedence over all. */
  readonly envFiles: readonly string[]
  /** Active profiles, in addition to those in COMPOSE_PROFILES. */
  readonly profiles?: readonly string[]
  /** Services whose profiles are active, because the user has named them. */
  readonly services?: readonly string[]
  readonly skipInterpolation?: boolean
  /** For a command that creates no container: no `env_file` is opened, so `environment` is incomplete. */
  readonly skipsEnvFiles?: boolean
  /** Whether the command builds images (--build). If not, the key `build` causes a warning. */
  readonly isBuilding?: boolean
  /** Whether the files are read as `docker compose up` reads them, instead of as `docker stack deploy` does. */
  readonly isProject?: boolean
}

export interface Loaded {
  readonly model: ComposeModel
  /** Texts for stderr. Some have several lines. */
  readonly warnings: readonly string[]
  /** The absolute paths of the other files that were read: included and extended ones, and those with variables or labels. */
  readonly otherFiles: readonly string[]
}

const DEFAULT_VERSION = '3.13'

/** Returns the base folder for relative paths. `files` are the values of --compose-file. */
export function projectDirectory(files: readonly string[]): string {
  const [first] = files
  return first === undefined || (first === '-' && files.length === 1) ? process.cwd() : dirname(resolve(first))
}

/** @throws {ComposeError | CliError} */
export function loadCompose(files: readonly ComposeFile[], settings: LoadSettings): Loaded {
  const { project, options, warnings } = readFiles(files, settings, false)
  const profiles = [...(settings.profiles ?? []), ...activeProfiles(options.lookup)]
  const { root, disabled } = selectServices(project.root, profiles, settings.services)
  const model = modelOf({ ...project, root }, options)
  const unordered = dependencyWarnings(model.services, disabled)
  const otherFiles = [...options.size.files]
  return { model, warnings: [...useWarnings(root, fileShape, settings), ...warnings, ...unordered], otherFiles }
}

export function activeProfiles(lookup: Lookup): readonly string[] {
  return (lookup('COMPOSE_PROFILES') ?? '').split(',').map((name) => name.trim())
}

/** The merged files, in which each value with a variable is as it was written. @throws {ComposeError | CliError} */
export function loadAsWritten(
  files: readonly ComposeFile[],
  settings: LoadSettings,
): { readonly root: MapNode; readonly warnings: readonly string[] } {
  const { project, warnings } = readFiles(files, { ...settings, skipInterpolation: true }, true)
  return { root: project.root, warnings: [...useWarnings(project.root, fileShape, settings), ...warnings] }
}

interface ReadFiles {
  readonly project: ProjectTree
  readonly options: LoadOptions
  /** `options.warn` adds to them */
  readonly warnings: ReadonlySet<string>
}

function readFiles(files: readonly ComposeFile[], settings: LoadSettings, keepsVariables: boolean): ReadFiles {
  const warnings = new Set<string>()
  const { directory, skipInterpolation = false, skipsEnvFiles = false, isProject = false } = settings
  const size = new StackSize()
  const options: LoadOptions = {
    lookup: variables(settings, size, isProject ? (message) => void warnings.add(message) : undefined),
    warn: (message) => void warnings.add(message),
    size,
    isProject,
    skipsEnvFiles,
  }
  const unset = new Set<string>()
  const onUnset = (name: string): void => void (isProject ? unset.add(name) : warnings.add(unsetText([name])))
  const project = readProject(files, { directory, skipInterpolation, keepsVariables, onUnset, ...options })
  if (unset.size > 0) warnings.add(unsetText([...unset].sort()))
  return { project, options, warnings }
}

function unsetText(names: readonly string[]): string {
  return names.length === 1
    ? `The "${names[0]}" variable is not set. Defaulting to a blank string.`
    : `${names.length} variables are not set, and default to a blank string: ${names.join(', ')}`
}

/** The variables of a Compose file. @throws {CliError} */
export function variables(
  { environment, envFiles, directory, isProject }: LoadSettings,
  size: StackSize,
  warn?: (text: string) => void,
): Lookup {
  const own: Lookup = (name) => (Object.hasOwn(environment, name) ? environment[name] : undefined)
  const paths = envFiles.length > 0 || isProject ? envFiles : dotEnvIn(directory)
  return orExplain(() => withDotEnv(own, paths, size, warn))
}

function modelOf({ root, lookupOf }: ProjectTree, options: LoadOptions): ComposeModel {
  const fileObject = (kind: 'secret' | 'config') => (name: string, entry: Entry) =>
    loadFileObject(kind, name, entry, { ...options, lookup: lookupOf(`${kind}s`, name) })
  const section = <T>(key: string, load: (name: string, entry: Entry) => T): ReadonlyMap<string, T> =>
    new Map([...(mapIn(root, key)?.entries ?? [])].map(([name, entry]) => [name, load(name, entry)]))
  return compact<ComposeModel>({
    version: versionOf(root),
    services: section('services', (name, entry) => service(name, entry, options, lookupOf('services', name))),
    networks: section('networks', (name, entry) => loadNetwork(name, entry, options)),
    volumes: section('volumes', (name, entry) => loadVolume(name, entry, options)),
    secrets: section('secrets', fileObject('secret')),
    configs: section('configs', fileObject('config')),
    extensions: extensions(root),
  })
}

function service(name: string, { node, keyAt }: Entry, options: LoadOptions, own: Lookup): ServiceModel {
  const entries = node.kind === 'map' ? node.entries : new Map()
  try {
    return loadService({ kind: 'map', entries, at: keyAt }, options, own)
  } catch (error) {
    if (error instanceof ValueError) throw new ComposeError(keyAt, `services.${name}: ${error.message}`)
    throw error
  }
}

/** The value of the key `version`. It has no effect, and is only kept because `docker stack config` prints it. */
function versionOf(root: MapNode): string {
  const version = text(root, 'version') ?? ''
  return version === '' || version === '3' ? DEFAULT_VERSION : version
}
