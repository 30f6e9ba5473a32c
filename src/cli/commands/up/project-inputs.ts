// The files that every `up` reads. A folder with one of them must keep its name, and its program could change what an admin deploys.

import { resolve } from 'node:path'
import type { ComposeModel } from '../../compose/model.ts'
import type { FoundProject } from './find-project.ts'

/** Absolute paths. An optional env file counts while it is missing too. @param otherFiles as in `Loaded` */
export function projectInputs(
  { files, settings }: Pick<FoundProject, 'files' | 'settings'>,
  { services, secrets, configs }: ComposeModel,
  otherFiles: readonly string[],
): readonly string[] {
  const ofServices = [...services.values()].flatMap(({ env_file = [], build }) => [
    ...env_file.map(({ from, path }) => resolve(from, path)),
    ...(build ? [resolve(build.directory, build.context ?? '.', build.dockerfile ?? 'Dockerfile')] : []),
  ])
  return [
    ...files.flatMap(({ path }) => (path ? resolve(path) : [])),
    ...otherFiles,
    ...[...secrets.values(), ...configs.values()].flatMap(({ file }) =>
      file ? resolve(settings.directory, file) : [],
    ),
    ...ofServices,
  ]
}
