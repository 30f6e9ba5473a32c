// Keeps a service on its deployed digest if the registry is down. With only the tag in the new spec, an update would replace all tasks, and
// no node could pull the image for the new ones.

import { pullPolicy } from '../services/service-labels.ts'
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

/** Whether the image is in no registry, because it was built or loaded on the manager. Its tag then refers to that local image. */
export function isOnlyLocal({ RepoDigests }: ImageDigests): boolean {
  return !RepoDigests?.length
}

/** The warning that a service keeps its deployed digest. `kept` is the spec that `withDeployedDigest` has returned. */
export function keptDigestWarning(kept: ServiceSpec, cause: string): string {
  const [tag, digest] = (kept.TaskTemplate?.ContainerSpec?.Image ?? '').split('@')
  return `image ${tag} could not be accessed on a registry, so it keeps the deployed digest\n${digest}. If the tag has a newer image, deploy again later.\nCause: ${cause}\n`
}
