// Keeps a service on its deployed digest if the registry is down. The bare tag would replace all tasks with an image that no node can pull.

import { pullPolicy } from '../service-labels.ts'
import type { ServiceSpec } from '../spec.ts'

/** What an engine says about one of its images. */
export interface ImageDigests {
  readonly RepoDigests?: readonly string[] | null
}

/**
 * Copies the digest and the platforms from the deployed spec, if it has the same image name and tag.
 * @returns undefined if there is no such digest, or if the pull policy is not `always`
 */
export function withDeployedDigest(spec: ServiceSpec, deployed: ServiceSpec | undefined): ServiceSpec | undefined {
  const { ContainerSpec: container, Placement: placement } = spec.TaskTemplate ?? {}
  const Image = deployed?.TaskTemplate?.ContainerSpec?.Image ?? ''
  const [tag, digest] = Image.split('@')
  if (!container || !digest || pullPolicy(spec.Labels) !== 'always') return undefined
  if (container.Image !== tag && container.Image !== Image) return undefined
  const Platforms = deployed?.TaskTemplate?.Placement?.Platforms ?? []
  return {
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ContainerSpec: { ...container, Image },
      ...(Platforms.length > 0 && { Placement: { ...placement, Platforms } }),
    },
  }
}

/** An image that was built or loaded on the manager is in no registry, so its tag refers to that local image. */
export function isOnlyLocal({ RepoDigests }: ImageDigests): boolean {
  return !RepoDigests?.length
}

/** @param kept the result of `withDeployedDigest` */
export function keptDigestWarning(kept: ServiceSpec, cause: string): string {
  const [tag, digest] = (kept.TaskTemplate?.ContainerSpec?.Image ?? '').split('@')
  return `image ${tag} could not be accessed on a registry, so it keeps the deployed digest\n${digest}. If the tag has a newer image, deploy again later.\nCause: ${cause}\n`
}
