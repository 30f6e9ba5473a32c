// Decides how Compose gets the image that each service has run. Pure.

import { resolve } from 'node:path'
import { parseBuiltImage } from '../../../api/images/built-image.ts'
import { isExternal } from '../../compose/is-external.ts'
import { isRemoteContext } from '../../compose/load-build.ts'
import type { BuildModel } from '../../compose/model.ts'
import { isReady } from '../cluster/node-state.ts'
import { withProjectDefaults } from '../up/project-defaults.ts'
import { type ClusterState, deployedService } from './cluster-state.ts'
import type { ReadProject } from './read-project.ts'

export type ImageChoice =
  | { readonly kind: 'pinned'; readonly image: string }
  /** No registry is known to have it. `nodeIds` may, the likeliest first. */
  | { readonly kind: 'saved'; readonly image: string; readonly nodeIds: readonly string[] }
  | { readonly kind: 'built' }

/** By the service's key. One that is not deployed has no entry. */
export function imageChoices(project: ReadProject, cluster: ClusterState): ReadonlyMap<string, ImageChoice> {
  const ready = cluster.nodes.filter(isReady).map(({ ID }) => ID)
  const choices = new Map<string, ImageChoice>()
  // This model also has the build of a service that runs the image of another.
  for (const [key, model] of withProjectDefaults(project.stack, project.model).services) {
    const { service, task } = deployedService(cluster, key)
    const image = service?.Spec.TaskTemplate?.ContainerSpec?.Image
    if (!image || isExternal(model)) continue
    const nodeIds = ready.toSorted((a, b) => Number(b === task?.NodeID) - Number(a === task?.NodeID))
    // Without `image`, a build's name would change with the project's, and another service could not find it.
    const isNamed =
      project.model.services.get(key)?.build !== undefined || !model.image?.startsWith(`${project.stack}-`)
    if (parseBuiltImage(image) && model.build && isNamed && travels(model.build, project))
      choices.set(key, { kind: 'built' })
    else choices.set(key, image.includes('@') ? { kind: 'pinned', image } : { kind: 'saved', image, nodeIds })
  }
  return choices
}

/** Whether the copy of the project has all that the build needs. */
function travels(build: BuildModel, { isPlain }: ReadProject): boolean {
  const { directory, context = '.', dockerfile = 'Dockerfile', additional_contexts, ssh } = build
  if (isRemoteContext(context) || additional_contexts?.size || ssh?.size) return false
  return isPlain(resolve(directory, context)) && isPlain(resolve(directory, context, dockerfile))
}
