// Pins a service's image to the registry's current digest, so that all nodes run the same image.

import { pullPolicy } from '../../../api/service-labels.ts'
import type { Platform, ServiceSpec } from '../../../api/spec.ts'
import type { ApiClient } from '../../docker/client.ts'
import { withDefaultTag, withDigest } from '../../docker/reference.ts'
import { CliError } from '../../line/cli-error.ts'

interface Distribution {
  readonly Descriptor?: { readonly digest?: string }
  readonly Platforms?: readonly { readonly architecture?: string; readonly os?: string }[] | null
}

export interface ImageOptions {
  /** Whether to ask the registry for the digest. The daemon sends the request. */
  readonly query: boolean
  /** The X-Registry-Auth header; '' without credentials. */
  readonly registryAuth: string
}

/**
 * Adds the default tag, the digest and the image's platforms to the spec. If the registry does not answer, the result
 * has a warning instead of the digest, because the nodes may have the image or reach the registry themselves.
 */
export async function resolveImage(
  client: ApiClient,
  spec: ServiceSpec,
  options: ImageOptions,
): Promise<{ readonly spec: ServiceSpec; readonly warning: string | undefined }> {
  const container = spec.TaskTemplate?.ContainerSpec
  if (!container) return { spec, warning: undefined }
  const image = withDefaultTag(container.Image ?? '')
  const withImage = (name: string, platforms: readonly Platform[] = []): ServiceSpec => ({
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ContainerSpec: { ...container, Image: name },
      ...(platforms.length > 0 ? { Placement: { ...spec.TaskTemplate?.Placement, Platforms: platforms } } : {}),
    },
  })
  // With any pull policy but `always`, a node may use its local image, which can differ from the registry's image. So
  // the image is not pinned to the registry's digest.
  if (!options.query || pullPolicy(spec.Labels) !== 'always') return { spec: withImage(image), warning: undefined }
  try {
    const distribution = await client.json<Distribution>('GET', `/distribution/${image}/json`, {
      headers: options.registryAuth === '' ? {} : { 'X-Registry-Auth': options.registryAuth },
    })
    const pinned = withDigest(image, distribution.Descriptor?.digest ?? '')
    return { spec: withImage(pinned, platforms(distribution)), warning: undefined }
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    // Docker's text suits an image that only the nodes have. Whoever sends a login expects the registry to answer.
    const cause =
      options.registryAuth === '' ? '' : `Cause: ${error.message.replace(/^Error response from daemon: /, '')}\n`
    return { spec: withImage(image), warning: digestWarning(image) + cause }
  }
}

/** Leaves out the architecture "arm": nodes report "armv7l" instead, so no node would match. */
function platforms(distribution: Distribution): Platform[] {
  return (distribution.Platforms ?? []).map(({ architecture = '', os = '' }) => ({
    ...(architecture.toLowerCase() === 'arm' || architecture === '' ? {} : { Architecture: architecture }),
    ...(os === '' ? {} : { OS: os }),
  }))
}

function digestWarning(image: string): string {
  return `image ${image} could not be accessed on a registry to record\nits digest. Each node will access ${image} independently,\npossibly leading to different nodes running different\nversions of the image.\n`
}
