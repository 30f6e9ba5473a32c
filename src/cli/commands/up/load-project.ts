// Loads a project into a model that the deployment of a stack takes as it is.

import { loadCompose } from '../../compose/load.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { withSharing } from '../../compose/sharing.ts'
import { withDisabledChecks } from './disabled-checks.ts'
import type { FoundProject } from './find-project.ts'
import { type Deployed, type MountedPath, mountedPaths } from './mounted-paths.ts'
import { withProjectDefaults } from './project-defaults.ts'
import { withProjectNetworks } from './project-networks.ts'
import { withBoundFolders, withMountedPaths, withNamedVolumes, withStayingTasks } from './project-volumes.ts'
import { propagationWarnings } from './propagation-warnings.ts'
import { withValidNames } from './service-names.ts'

export interface LoadedProject {
  /** without the mounts of files that travel */
  readonly model: ComposeModel
  readonly paths: readonly MountedPath[]
  readonly warnings: readonly string[]
}

/** @throws {ComposeError | CliError} */
export function loadProject(
  { name: stack, files, settings }: Pick<FoundProject, 'name' | 'files' | 'settings'>,
  deployed: Deployed,
): LoadedProject {
  const loaded = loadCompose(files, settings)
  const warnings = [...loaded.warnings]
  const warn = (text: string): void => void warnings.push(text)
  const named = withValidNames(stack, withProjectDefaults(stack, withDisabledChecks(loaded.model)), warn)
  const connected = withProjectNetworks(stack, named, warn)
  // `volumes_from` must copy anonymous volumes with their names, and bind mounts before files that travel leave the model.
  const model = withSharing(withNamedVolumes(withBoundFolders(connected, settings.directory)))
  const project = { stack, root: settings.directory, home: settings.environment.HOME }
  const paths = mountedPaths(model, project, deployed, warn)
  warnings.push(...propagationWarnings(paths))
  return { model: withStayingTasks(withMountedPaths(model, paths)), paths, warnings }
}
