// Explains why services would not run an image that was pushed to the nodes: a registry has a different image with the same tag, or a
// service is pinned to another digest.

import type { ServiceJson } from '../../api/docker-json.ts'
import { pullPolicy } from '../../api/service-labels.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { sleep } from '../../lib/time/clock.ts'
import type { Context } from '../command.ts'
import type { ApiClient } from '../docker/client.ts'
import { displayImage, parseReference, withDefaultTag } from '../docker/reference.ts'
import { registryAuth } from '../docker/registry-auth.ts'
import { CliError } from '../line/cli-error.ts'

interface LocalImage {
  readonly Id: string
  readonly RepoTags?: readonly string[] | null
  readonly RepoDigests?: readonly string[] | null
}

/** Time limit for the registry's answer. A cluster that needs `image push` often has a firewall that silently drops the request. */
const REGISTRY_WAIT_MS = 5_000
const ADVICE = `${SERVICE.pullPolicy.label}=missing`

/** Returns one warning for each reason. `name` is an image on the manager's machine. */
export async function rivalWarnings(context: Context, client: ApiClient, name: string): Promise<readonly string[]> {
  const { Id, RepoTags, RepoDigests } = await client.json<LocalImage>('GET', `/images/${name}/json`)
  const image = withDefaultTag(name)
  if (!RepoTags?.includes(image)) return [] // an id or a digest cannot refer to a different image
  const own = new Set([Id, ...(RepoDigests ?? []).map((each) => each.slice(each.indexOf('@') + 1))])
  const warnings: string[] = []
  const inRegistry = await registryDigest(context, client, image)
  if (inRegistry !== undefined && !own.has(inRegistry)) {
    warnings.push(
      `the registry has another image with the name ${image}. A service runs that one, not the pushed one, unless it has the label ${ADVICE}; or push with a tag that the registry lacks`,
    )
  }
  for (const { Spec } of await client.json<readonly ServiceJson[]>('GET', '/services')) {
    const used = Spec.TaskTemplate?.ContainerSpec?.Image ?? ''
    const digest = parseReference(used)?.digest ?? ''
    if (displayImage(used) !== image || digest === '' || own.has(digest)) continue
    const label = pullPolicy(Spec.Labels) === 'always' ? `--label-add ${ADVICE} ` : ''
    warnings.push(
      `service ${Spec.Name} is pinned to another digest of ${image}. To run the pushed image: swarmctl service update ${label}--image ${image} ${Spec.Name}`,
    )
  }
  return warnings
}

/** The digest that the registry has for the image; undefined if the registry lacks the image, refuses the user, or answers too late. */
async function registryDigest(context: Context, client: ApiClient, image: string): Promise<string | undefined> {
  const ended = new AbortController()
  try {
    const headers = { 'X-Registry-Auth': await registryAuth(context, image) }
    const asked = client.json<{ Descriptor?: { digest?: string } }>('GET', `/distribution/${image}/json`, {
      headers,
      signal: ended.signal,
    })
    const answer = await Promise.race([asked, sleep(context.clock, REGISTRY_WAIT_MS, ended.signal)])
    return answer?.Descriptor?.digest
  } catch (error) {
    if (error instanceof CliError) return undefined
    throw error
  } finally {
    ended.abort()
  }
}
