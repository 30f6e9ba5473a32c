// Decides how Compose gets the image that each service has run, and finds the node with an image that no registry is known to have.

import { withVariantNames } from '../../../api/images/built-image.ts'
import { isExternal } from '../../compose/is-external.ts'
import { type ApiClient, orUndefined } from '../../docker/client.ts'
import { CLUSTER_VIEW } from '../../docker/cluster-view.ts'
import { isReady } from '../cluster/node-state.ts'
import { withProjectDefaults } from '../up/project-defaults.ts'
import { type ClusterState, type DeployedService, deployedService, nodeOf } from './cluster-state.ts'
import type { ImageConfig } from './image-recipe.ts'
import { readContainer } from './read-container.ts'
import type { ReadProject } from './read-project.ts'

export interface SavedImage {
  readonly kind: 'saved'
  readonly image: string
  readonly nodeId: string
  readonly id: string
  /** such as `linux/amd64` */
  readonly platform: string
  readonly config: ImageConfig
}

/** `absent`: it has no digest, and no node has it. */
export type ImageChoice = SavedImage | { readonly kind: 'pinned' | 'absent'; readonly image: string }

interface Inspected {
  readonly Id: string
  readonly Os: string
  readonly Architecture: string
  readonly Config: ImageConfig | null
}

/** By the service's key. One that is not deployed has no entry, unless it has the build of one that is. */
export async function imageChoices(
  client: ApiClient,
  project: ReadProject,
  cluster: ClusterState,
): Promise<ReadonlyMap<string, ImageChoice>> {
  const choices = new Map<string, ImageChoice>()
  // In this model, a service that runs the image of another has that one's build.
  const services = [...withProjectDefaults(project.stack, project.model).services]
  for (const [key, model] of services) {
    const sharers = services.flatMap(([other, { build }]) => (build && build === model.build ? other : []))
    const deployed = [key, ...sharers].map((one) => deployedService(cluster, one)).find(({ service }) => service)
    const image = deployed?.service?.Spec.TaskTemplate?.ContainerSpec?.Image
    if (!image || isExternal(model)) continue
    const saved = image.includes('@') ? undefined : await findImage(client, cluster, deployed, image)
    choices.set(key, saved ?? { kind: image.includes('@') ? 'pinned' : 'absent', image })
  }
  return choices
}

/** The last container counts first, because the tag may have moved since its start, and may mean another image on each node. */
async function findImage(
  client: ApiClient,
  cluster: ClusterState,
  { task }: DeployedService,
  image: string,
): Promise<SavedImage | undefined> {
  const ran = task?.Spec?.ContainerSpec?.Image === image ? (await readContainer(client, task))?.Image : undefined
  const nodeIds = [...new Set([task?.NodeID ?? '', ...cluster.nodes.map(({ ID }) => ID)])]
  for (const name of withVariantNames(ran ? [ran, image] : [image]))
    for (const nodeId of nodeIds.filter((id) => isReady(nodeOf(cluster, id)))) {
      const asked = client.json<Inspected>('GET', `/images/${nodeId}/${name}/json`, { headers: CLUSTER_VIEW })
      const found = await orUndefined(asked)
      if (!found) continue
      const platform = `${found.Os}/${found.Architecture}`
      return { kind: 'saved', image, nodeId, id: found.Id, platform, config: found.Config ?? {} }
    }
  return undefined
}
