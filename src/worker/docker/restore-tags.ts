// Gives images the tags back that a prune has taken. Of an image that a container uses, `docker image prune -a` keeps only one tag, which
// need not be the one that the container was created with.

import type Docker from 'dockerode'
import { isImageId } from '../../api/images/image-id.ts'
import { unlessGone } from './docker-over.ts'

const SERVICE_LABEL = 'com.docker.swarm.service.id'

/**
 * Puts each name on the image of the newest task container that was created with it.
 * @param missing names that the engine does not know; digests and ids are ignored
 * @param serviceId limits the search to one service. Leave it out only for built images, whose name always means the same content.
 */
export async function restoreTags(docker: Docker, missing: readonly string[], serviceId?: string): Promise<void> {
  const left = new Set(missing.filter((name) => !name.includes('@') && !isImageId(name)))
  if (left.size === 0) return
  const label = [serviceId === undefined ? SERVICE_LABEL : `${SERVICE_LABEL}=${serviceId}`]
  const newestFirst = await docker.listContainers({ all: true, filters: { label } })
  // The list shows an id in place of a name that no longer leads to the container's image.
  for (const { Id } of newestFirst.filter(({ Image }) => isImageId(Image))) {
    const container = await docker.getContainer(encodeURIComponent(Id)).inspect().catch(unlessGone)
    if (container && left.delete(container.Config.Image))
      await docker.getImage(container.Image).tag({ repo: container.Config.Image }).catch(unlessGone)
  }
}
