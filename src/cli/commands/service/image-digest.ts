// Pins a service's image to the registry's current digest, so that all nodes run the same image.

import { parseBuiltImage } from '../../../api/images/built-image.ts'
import { pullPolicy } from '../../../api/service-labels.ts'
import type { Platform, ServiceSpec } from '../../../api/spec.ts'
import type { Distribution } from '../../docker/ask-registry.ts'
import { type ApiClient, DaemonError } from '../../docker/client.ts'
import { withDefaultTag, withDigest } from '../../docker/reference.ts'
import { restrictedRole } from '../../docker/restricted-role.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Context } from '../../line/command.ts'

export interface ImageOptions {
  /** Whether to ask the registry for the digest. The engine sends the request; for a deployer, swarmctl does. */
  readonly query: boolean
  /** The X-Registry-Auth header; '' without credentials. */
  readonly registryAuth: string
}

type Lookup =
  | { readonly kind: 'found'; readonly distribution: Distribution }
  | { readonly kind: 'failed'; readonly explanation: string }

/**
 * Adds the default tag, the digest and the image's platforms to the spec. If the registry does not answer, the result
 * has a warning instead of the digest, because the nodes may have the image or reach the registry themselves.
 */
export async function resolveImage(
  context: Context,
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
  // A built image is in no registry, and its name already pins it.
  if (!options.query || pullPolicy(spec.Labels) !== 'always' || parseBuiltImage(image))
    return { spec: withImage(image), warning: undefined }
  const found = await lookUp(context, client, image, options.registryAuth)
  if (found.kind === 'failed') return { spec: withImage(image), warning: digestWarning(image) + found.explanation }
  const pinned = withDigest(image, found.distribution.Descriptor?.digest ?? '')
  return { spec: withImage(pinned, platforms(found.distribution)), warning: undefined }
}

async function lookUp(context: Context, client: ApiClient, image: string, registryAuth: string): Promise<Lookup> {
  try {
    const headers = registryAuth === '' ? {} : { 'X-Registry-Auth': registryAuth }
    const distribution = await client.json<Distribution>('GET', `/distribution/${image}/json`, { headers })
    return { kind: 'found', distribution }
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    // An engine also answers 403, if the registry denies access. Roles below deployer cannot change an image.
    if (error instanceof DaemonError && error.status === 403 && (await restrictedRole(client)) === 'deployer')
      return await lookUpHere(context, image, registryAuth)
    // Docker's text suits an image that only the nodes have. Whoever sends a login expects the registry to answer.
    const cause = error.message.replace(/^Error response from daemon: /, '')
    return { kind: 'failed', explanation: registryAuth === '' ? '' : `Cause: ${cause}\n` }
  }
}

async function lookUpHere(context: Context, image: string, registryAuth: string): Promise<Lookup> {
  const { askRegistry, localAccess } = await import('../../docker/ask-registry.ts')
  try {
    return { kind: 'found', distribution: await askRegistry(image, localAccess(context, registryAuth), context.clock) }
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    const login =
      registryAuth === '' ? 'without a login (see --with-registry-auth)' : 'with your login, if you have one'
    const lines = [
      `Cause: ${error.message}`,
      `For a deployer, swarmctl asks the registry from this machine, ${login}.`,
      ...(image.includes('@') ? [] : ['An unchanged tag will not roll out a new image: deploy a new tag or a digest.']),
    ]
    return { kind: 'failed', explanation: `${lines.join('\n')}\n` }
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
