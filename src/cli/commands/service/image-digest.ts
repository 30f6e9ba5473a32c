// Pins a service's image to the registry's current digest, so that all nodes run the same image.

import { parseBuiltImage } from '../../../api/images/built-image.ts'
import {
  type ImageDigests,
  isOnlyLocal,
  keptDigestWarning,
  withDeployedDigest,
} from '../../../api/images/deployed-digest.ts'
import { isImageId } from '../../../api/images/image-id.ts'
import { LIMITS } from '../../../api/limits.ts'
import { externalHost } from '../../../api/services/external-host.ts'
import { pullPolicy } from '../../../api/services/service-labels.ts'
import type { Platform, ServiceSpec } from '../../../api/spec.ts'
import { registryOfImage, withDefaultTag, withDigest } from '../../../api/validation/image-reference.ts'
import type { Context } from '../../command.ts'
import type { Distribution } from '../../docker/ask-registry.ts'
import { type ApiClient, DaemonError, ignoreDaemonError, restrictedRole } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'

export interface ImageOptions {
  /**
   * Whether to ask the registry for the digest. Normally the daemon's engine asks; for a user with the role deployer, swarmctl asks itself.
   */
  readonly query: boolean
  /** The X-Registry-Auth header; '' without credentials. */
  readonly registryAuth: string
  /** The service's current spec. If the look-up fails, the digest in this spec is kept. */
  readonly deployed?: ServiceSpec | undefined
  /**
   * The registries that have not answered in time. All look-ups of one command share this set, so that the command waits only once for
   * each.
   */
  readonly silentRegistries?: Set<string>
}

type Lookup =
  | { readonly kind: 'found'; readonly distribution: Distribution }
  | { readonly kind: 'failed'; readonly cause: string; readonly explanation: string }

/**
 * Adds the default tag, the digest and the image's platforms to the spec. A failed look-up is only a warning, because the nodes may have
 * the image or reach the registry themselves. The spec then keeps the digest that the service already has, or else only the tag.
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
  // The image is pinned to the registry's digest only with the pull policy `always`, because with other policies a node may use a
  // different, local image. An image from `--build` is not looked up either: it is in no registry, and its name already identifies its
  // content.
  if (!options.query || pullPolicy(spec.Labels) !== 'always' || parseBuiltImage(image) || isImageId(image))
    return { spec: withImage(image), warning: undefined }
  if (externalHost(spec)) return { spec: withImage(image), warning: undefined }
  const kept = withDeployedDigest(withImage(image), options.deployed)
  const found = await (kept ? lookUpInTime : lookUp)(context, client, image, options)
  if (found.kind === 'found') {
    const pinned = withDigest(image, found.distribution.Descriptor?.digest ?? '')
    return { spec: withImage(pinned, platforms(found.distribution)), warning: undefined }
  }
  if (kept && !(await hasOnlyLocal(client, image))) return { spec: kept, warning: keptDigestWarning(kept, found.cause) }
  return { spec: withImage(image), warning: digestWarning(image) + found.explanation }
}

/** A look-up with a time limit, for a service that already has a digest: an engine may wait minutes for an unresponsive registry. */
async function lookUpInTime(
  context: Context,
  client: ApiClient,
  image: string,
  options: ImageOptions,
): Promise<Lookup> {
  const registry = registryOfImage(image)
  const cause = `${registry} did not answer within ${LIMITS.registrySeconds} s`
  const silence: Lookup = { kind: 'failed', cause, explanation: `Cause: ${cause}\n` }
  if (options.silentRegistries?.has(registry)) return silence
  const late = new AbortController()
  const timer = context.clock.setTimer(LIMITS.registrySeconds * 1000, () => late.abort())
  const found = await lookUp(context, client, image, options, late.signal).finally(() => timer.cancel())
  if (found.kind === 'found' || !late.signal.aborted) return found
  options.silentRegistries?.add(registry)
  return silence
}

async function lookUp(
  context: Context,
  client: ApiClient,
  image: string,
  { registryAuth }: ImageOptions,
  signal?: AbortSignal,
): Promise<Lookup> {
  try {
    const headers = registryAuth === '' ? {} : { 'X-Registry-Auth': registryAuth }
    const options = { headers, ...(signal && { signal }) }
    const distribution = await client.json<Distribution>('GET', `/distribution/${image}/json`, options)
    return { kind: 'found', distribution }
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    // A user with the role deployer may not send requests to the engine, so swarmctl asks the registry itself. The role is checked as well
    // as the status, because an engine also answers 403 if the registry denies access. Lower roles cannot change images at all.
    if (error instanceof DaemonError && error.status === 403 && (await restrictedRole(client)) === 'deployer')
      return await lookUpHere(context, image, registryAuth)
    // The cause is shown only if the user has a registry login. Without one, the image may exist only on the nodes, and Docker's warning is
    // enough.
    const cause = error.message.replace(/^Error response from daemon: /, '')
    return { kind: 'failed', cause, explanation: registryAuth === '' ? '' : `Cause: ${cause}\n` }
  }
}

async function hasOnlyLocal(client: ApiClient, image: string): Promise<boolean> {
  const local = await client.json<ImageDigests>('GET', `/images/${image}/json`).catch(ignoreDaemonError)
  return local !== undefined && isOnlyLocal(local)
}

async function lookUpHere(context: Context, image: string, registryAuth: string): Promise<Lookup> {
  const { askRegistry, localAccess } = await import('../../docker/ask-registry.ts')
  try {
    return { kind: 'found', distribution: await askRegistry(image, localAccess(context, registryAuth), context.clock) }
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    const login =
      registryAuth === '' ? 'without a login (see --with-registry-auth)' : 'with your login, if you have one'
    const cause = `${error.message}\nFor a deployer, swarmctl asks the registry from this machine, ${login}.`
    const lines = [
      `Cause: ${cause}`,
      ...(image.includes('@') ? [] : ['An unchanged tag will not roll out a new image: deploy a new tag or a digest.']),
    ]
    return { kind: 'failed', cause, explanation: `${lines.join('\n')}\n` }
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
