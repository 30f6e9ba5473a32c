// The files that every `up` reads. A folder with one of them must keep its name, and its program could change what an admin deploys.

import { resolve } from 'node:path'
import type { ComposeModel } from '../../compose/model.ts'
import type { FoundProject } from './find-project.ts'

/** Absolute paths. */
export function projectInputs(
  { files, settings }: Pick<FoundProject, 'files' | 'settings'>,
  { services, secrets, configs }: ComposeModel,
): readonly string[] {
  const ofServices = [...services.values()].flatMap(({ at, env_file = [], build }) => [
    resolve(at.file),
    ...env_file.map(({ from, path }) => resolve(from, path)),
    ...(build ? [resolve(build.directory, build.context ?? '.', build.dockerfile ?? 'Dockerfile')] : []),
  ])
  return [
    ...[...files.flatMap(({ path }) => path ?? []), ...settings.envFiles].map((path) => resolve(path)),
    ...[...secrets.values(), ...configs.values()].flatMap(({ file }) =>
      file ? resolve(settings.directory, file) : [],
    ),
    ...ofServices,
  ]
}
