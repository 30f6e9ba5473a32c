// Reads the project for an export, and finds out whether Compose will read the same from a copy of its folder.

import { join, resolve } from 'node:path'
import { realPath, withoutLinks } from '../../../lib/files/byte-names.ts'
import { pathBelow } from '../../../lib/files/local-path.ts'
import { loadCompose } from '../../compose/load.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { mayExist } from '../stack/data-archive.ts'
import type { FoundProject } from '../up/find-project.ts'
import { projectInputs } from '../up/project-inputs.ts'
import type { Project } from '../up/project-paths.ts'
import { withBoundFolders } from '../up/project-volumes.ts'

export interface ReadProject extends Project {
  /** with the services of all profiles */
  readonly model: ComposeModel
  /** relative to `root`; empty if `whyMerged` is set */
  readonly files: readonly string[]
  /** why the export needs one merged file with the values of all variables; undefined if the project's own files do */
  readonly whyMerged: string | undefined
  /** the files that Compose reads, as absolute paths */
  readonly inputs: readonly string[]
  readonly warnings: readonly string[]
  exists(path: string): boolean
  /** Whether a copy of the project's folder has this path, without a symbolic link on the way to it. */
  isPlain(path: string): boolean
}

/** The export sets the profiles itself, and replaces the paths of mounts. */
const HARMLESS_VARIABLES = ['COMPOSE_PROFILES', 'HOME', 'PWD']
/** A name that needs no escape in COMPOSE_FILE. */
const SIMPLE_NAME = /^[\w./@+-]+$/
/** Compose drops that slash only in the short syntax, and refuses a second mount at the same path. */
const SLASHED_TARGET = /\btarget:\s*\S+\/["']?\s*(?:[,}#]|$)/m

/** @throws {ComposeError | CliError} */
export function readProject(found: FoundProject): ReadProject {
  const { name: stack, files, settings } = found
  const root = settings.directory
  const used = new Set<string>()
  const environment = new Proxy(settings.environment, {
    get: (all, name: string): string | undefined => {
      if (all[name] !== undefined && !HARMLESS_VARIABLES.includes(name)) used.add(name)
      return all[name]
    },
  })
  const loaded = loadCompose(files, { ...settings, environment, profiles: ['*'] })
  const model = withBoundFolders(loaded.model, root)
  const isPlain = (path: string): boolean => {
    const inside = pathBelow(root, path)
    return inside !== undefined && withoutLinks(path) === join(realPath(root), inside)
  }
  const names = files.map(({ path }) => (path && pathBelow(root, resolve(path))) ?? '')
  const envFiles = [...model.services.values()].flatMap(({ env_file = [] }) => env_file)
  const read = [
    ...files.map(({ path = '/dev/stdin' }) => resolve(path)),
    ...loaded.otherFiles.map((path) => resolve(path)),
    ...envFiles.map(({ from, path }) => resolve(from, path)),
  ]
  const dotEnv = join(root, '.env')
  const outside = read.find((path) => path !== dotEnv && !isPlain(path))
  const hasOwnVariables = settings.envFiles.map((path) => resolve(path)).join() === (mayExist(dotEnv) ? dotEnv : '')
  const whyMerged = [
    used.size > 0 && `the files use ${[...used].sort().join(', ')}, which Compose would not get from .env`,
    !hasOwnVariables && "the variables do not come from the project's .env alone",
    outside !== undefined && `${outside} is a link, or lies outside the project's folder`,
    files.some(({ text }) => text.includes(`${root}/`)) && `a file has the absolute path ${root}`,
    files.some(({ text }) => SLASHED_TARGET.test(text)) &&
      'no override can replace a mount whose target ends in a slash',
    !names.every((name) => SIMPLE_NAME.test(name)) && "a file's name does not fit into COMPOSE_FILE",
  ].find((reason) => reason !== false)
  return {
    stack,
    root,
    home: settings.environment.HOME,
    model,
    files: whyMerged ? [] : names,
    whyMerged,
    inputs: projectInputs(found, model, loaded.otherFiles),
    // The others are about what the cluster ignores.
    warnings: loaded.warnings.filter((text) => text.includes('not set')),
    exists: mayExist,
    isPlain,
  }
}
