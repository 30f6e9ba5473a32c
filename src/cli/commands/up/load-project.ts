// Loads a project into a model that the deployment of a stack takes as it is.

import type { ServiceSpec } from '../../../api/spec.ts'
import { isInFolder } from '../../../lib/files/local-path.ts'
import { publishedPorts } from '../../compose/convert-addresses.ts'
import { loadCompose } from '../../compose/load.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { withSharing } from '../../compose/sharing.ts'
import { ignoreCliError } from '../../line/cli-error.ts'
import type { ComposeMount } from './compose-folders.ts'
import { type ComposeNetworks, composeNetworks } from './compose-networks.ts'
import { withDisabledChecks } from './disabled-checks.ts'
import type { FoundProject } from './find-project.ts'
import { mountedPaths } from './mounted-paths.ts'
import { withProjectDefaults } from './project-defaults.ts'
import { projectInputs } from './project-inputs.ts'
import { withProjectNetworks } from './project-networks.ts'
import type { Deployed, MountedPath, Project } from './project-paths.ts'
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

type ProjectFiles = Pick<FoundProject, 'name' | 'files' | 'settings' | 'isCompatible'>

/** All that does not depend on the cluster. `model` still has its bind mounts. */
interface ReadFiles extends Omit<LoadedProject, 'paths'> {
  readonly project: Project
  readonly inputs: readonly string[]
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
  const read = readFiles(project)
  const first = await Promise.resolve()
    .then(() => withPaths(read, deployed))
    .catch(ignoreCliError)
  if (first && !first.paths.some(isOpen)) return first
  const composeMounts = await ask()
  return first && composeMounts.length === 0 ? first : withPaths(read, { ...deployed, composeMounts })
}

/** @throws {ComposeError | CliError} */
export function loadProject(project: ProjectFiles, deployed: Deployed): LoadedProject {
  return withPaths(readFiles(project), deployed)
}

/**
 * The names and ports of the project's services, also of those that a command does not select. If a service of an inactive profile cannot
 * be loaded, the inactive profiles are left out: a service that is not deployed must not fail the command.
 */
export async function declaredPorts(project: ProjectFiles): Promise<readonly ServiceSpec[]> {
  const read = async (profiles: readonly string[]): Promise<readonly ServiceSpec[]> => {
    const { model } = readFiles({ ...project, settings: { ...project.settings, profiles, skipsEnvFiles: true } })
    return [...model.services].map(([key, service]) => ({
      Name: scopedName(project.name, key),
      EndpointSpec: { Ports: publishedPorts(service) },
    }))
  }
  return (await read(['*']).catch(ignoreCliError)) ?? (await read([]).catch(ignoreCliError)) ?? []
}

function readFiles({ name: stack, files, settings, isCompatible }: ProjectFiles): ReadFiles {
  const loaded = loadCompose(files, settings)
  const warnings = [...loaded.warnings]
  const warn = (text: string): void => void warnings.push(text)
  const named = withValidNames(stack, withProjectDefaults(stack, withDisabledChecks(loaded.model)), warn)
  const connected = withProjectNetworks(stack, named, isCompatible ? ['-', '_'] : ['-'], warn)
  // `volumes_from` must copy anonymous volumes with their names, and bind mounts before files that travel leave the model.
  const model = withSharing(withNamedVolumes(withBoundFolders(connected, settings.directory)))
  return {
    model,
    warnings,
    project: { stack, root: settings.directory, home: settings.environment.HOME },
    inputs: projectInputs({ files, settings }, model, loaded.otherFiles),
    composeNetworks: composeNetworks(stack, named),
  }
}

function withPaths({ model, project, inputs, ...read }: ReadFiles, deployed: Deployed): LoadedProject {
  const warnings = [...read.warnings]
  const paths = mountedPaths(model, project, deployed, (text) => void warnings.push(text)).map((one) => ({
    ...one,
    hasInputs: inputs.some((input) => isInFolder(one.path, input)),
  }))
  warnings.push(...propagationWarnings(paths))
  return { ...read, model: withStayingTasks(withMountedPaths(model, paths)), paths, warnings }
}
