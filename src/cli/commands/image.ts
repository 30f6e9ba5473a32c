// `swarmctl image push` copies an image from the manager's machine to the nodes that lack it. No registry is needed.

import { createInterface } from 'node:readline'
import type { PushLine } from '../../api/images/json.ts'
import type { ServiceJson } from '../../api/responses/docker-json.ts'
import { pullPolicy } from '../../api/services/service-labels.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { displayImage, parseReference, withDefaultTag } from '../../api/validation/image-reference.ts'
import { sleep } from '../../lib/time/clock.ts'
import type { Command, Context } from '../command.ts'
import type { ApiClient } from '../docker/client.ts'
import { registryAuth } from '../docker/registry-auth.ts'
import { pushText } from '../images/send-image.ts'
import { CliError } from '../line/cli-error.ts'
import { type Flags, listType, quietFlag } from '../line/flags.ts'

async function push(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const client = await context.client()
  const failed: string[] = []
  for (const name of operands) {
    const query = { name, node: flags.list('node').join(',') || undefined }
    const answer = await client.stream('POST', '/swarmd/images/push', { query })
    let nodes = 0
    for await (const text of createInterface({ input: answer })) {
      const line = JSON.parse(text) as PushLine
      if (line.State !== 'sending') nodes++
      if (line.State === 'failed') failed.push(`${name} on ${line.Node}: ${line.Message ?? ''}`)
      else if (!flags.on('quiet')) context.stdout.write(`${name}: ${line.Node}: ${pushText(line)}\n`)
    }
    if (nodes === 0 && !flags.on('quiet')) context.stdout.write(`${name}: there is no other node\n`)
    for (const warning of await rivalWarnings(context, client, name)) context.stderr.write(`WARNING: ${warning}\n`)
  }
  if (failed.length > 0) throw new CliError(failed.join('\n'))
}

interface LocalImage {
  readonly Id: string
  readonly RepoTags?: readonly string[] | null
  readonly RepoDigests?: readonly string[] | null
}

/** Time limit for the registry's answer, because a cluster that needs `image push` often has a firewall that silently drops the request. */
const REGISTRY_WAIT_MS = 5_000
const ADVICE = `${SERVICE.pullPolicy.label}=missing`

/**
 * Returns warnings if services would not run the image `name`, which was pushed from the manager's machine: because a registry has a
 * different image with the same tag, or because a service is pinned to another digest.
 */
async function rivalWarnings(context: Context, client: ApiClient, name: string): Promise<readonly string[]> {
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

export const imageCommands: readonly Command[] = [
  {
    name: 'push',
    usage: '[OPTIONS] IMAGE [IMAGE...]',
    summary: 'Copy local images to the nodes that lack them, without a registry',
    examples: `  docker build -t shop:7 . && swarmctl image push shop:7
  swarmctl image push --node worker1 --node worker2 shop:7`,
    flags: [
      { name: 'node', type: listType, help: 'Only to this node (id or hostname; repeatable)', complete: 'node' },
      quietFlag('Print nothing but errors and warnings'),
    ],
    operands: { min: 1, max: undefined },
    run: push,
  },
]
