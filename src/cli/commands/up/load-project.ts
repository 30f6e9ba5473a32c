// Loads a project into a model that the deployment of a stack takes as it is.

import { isInFolder } from '../../../lib/files/local-path.ts'
import { loadCompose } from '../../compose/load.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { withSharing } from '../../compose/sharing.ts'
import { ignoreCliError } from '../../line/cli-error.ts'
import type { ComposeMount } from './compose-folders.ts'
import { type ComposeNetworks, composeNetworks } from './compose-networks.ts'
import { withDisabledChecks } from './disabled-checks.ts'
import type { FoundProject } from './find-project.ts'
import { type Deployed, type MountedPath, mountedPaths } from './mounted-paths.ts'
import { withProjectDefaults } from './project-defaults.ts'
import { projectInputs } from './project-inputs.ts'
import { withProjectNetworks } from './project-networks.ts'
import { withBoundFolders, withMountedPaths, withNamedVolumes, withStayingTasks } from './project-volumes.ts'
import { propagationWarnings } from './propagation-warnings.ts'
import { withValidNames } from './service-names.ts'

export interface LoadedProject {
  /** without the mounts of files that travel */
  readonly model: ComposeModel
  readonly paths: readonly MountedPath[]
  readonly composeNetworks: ComposeNetworks
  readonly warnings: readonly string[]
}

/**
 * As `loadProject`, but data that is new to the cluster stays in the folders that Compose had. The nodes are asked only if that may matter:
 * for new data, and for a path that is refused, because a folder of a node need not exist here.
 */
export async function loadWithFolders(
  project: FoundProject,
  deployed: Deployed,
  ask: () => Promise<readonly ComposeMount[]>,
): Promise<LoadedProject> {
  const isOpen = ({ kind, dataIn, chosenPlace }: MountedPath): boolean =>
    kind === 'data' && (!dataIn || (chosenPlace ?? dataIn) !== dataIn)
  const first = await Promise.resolve()
    .then(() => loadProject(project, deployed))
    .catch(ignoreCliError)
  if (first && !first.paths.some(isOpen)) return first
  const composeMounts = await ask()
  return first && composeMounts.length === 0 ? first : loadProject(project, { ...deployed, composeMounts })
}

/** @throws {ComposeError | CliError} */
export function loadProject(
  { name: stack, files, settings, isCompatible }: Pick<FoundProject, 'name' | 'files' | 'settings' | 'isCompatible'>,
  deployed: Deployed,
): LoadedProject {
  const loaded = loadCompose(files, settings)
  const warnings = [...loaded.warnings]
  const warn = (text: string): void => void warnings.push(text)
  const named = withValidNames(stack, withProjectDefaults(stack, withDisabledChecks(loaded.model)), warn)
  const connected = withProjectNetworks(stack, named, isCompatible ? ['-', '_'] : ['-'], warn)
  // `volumes_from` must copy anonymous volumes with their names, and bind mounts before files that travel leave the model.
  const model = withSharing(withNamedVolumes(withBoundFolders(connected, settings.directory)))
  const project = { stack, root: settings.directory, home: settings.environment.HOME }
  const inputs = projectInputs({ files, settings }, model)
  const paths = mountedPaths(model, project, deployed, warn).map((one) => ({
    ...one,
    hasInputs: inputs.some((input) => isInFolder(one.path, input)),
  }))
  warnings.push(...propagationWarnings(paths))
  return {
    model: withStayingTasks(withMountedPaths(model, paths)),
    paths,
    warnings,
    composeNetworks: composeNetworks(stack, named),
  }
}
