// Fills the new volumes of a stack with its project's data, before the release is stored. A volume that the cluster knows is never filled.
// A node creates a volume only from a whole archive, so an interrupted fill leaves nothing.

import { PassThrough, type Writable } from 'node:stream'
import type { Labels, ServiceSpec } from '../../../api/spec.ts'
import type { VolumeFillJson, VolumeFillsRequest, VolumeJson, VolumeSourceRequest } from '../../../api/volumes/json.ts'
import { firstVolumeName } from '../../../api/volumes/project-names.ts'
import type { Context } from '../../command.ts'
import { type ApiClient, orUndefined, restrictedRole } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import { volumePath } from '../volume/transfers.ts'
import { naming } from './created-objects.ts'

/** A folder or file of this machine, or a volume of Compose. */
export interface DataSource {
  /** the volume that it is for, with the stack's prefix */
  readonly volume: string
  /** where the data lies, for messages */
  readonly origin: string
  readonly hasData: boolean
  /** labels for the volume, in addition to those of its mount */
  readonly labels: Labels
  /** what the volume's record stores about this source */
  readonly seen: VolumeSourceRequest
  /** @throws {CliError} if it cannot be read */
  check(): void
  /** Writes a tar stream, and ends `output` only if that is whole. @throws {CliError} */
  write(output: Writable, signal: AbortSignal): Promise<void>
}

export interface Fill extends DataSource {
  /** the node's name */
  readonly node: string
  readonly nodeId: string
  /** True if an interrupted command has sent the data already. Only the claims of `slots` are missing then. */
  readonly isFilled: boolean
  readonly slots: VolumeFillJson['Slots']
}

/**
 * The sources whose volumes are new, each with its node. Changes nothing.
 * @throws {CliError} if such a source cannot be read, no node can take it, or the user is no admin
 */
export async function planFills(
  client: ApiClient,
  Services: readonly ServiceSpec[],
  sources: readonly DataSource[],
  Nodes: NonNullable<VolumeFillsRequest['Nodes']>,
): Promise<readonly Fill[]> {
  if (sources.length === 0) return []
  const known = await client.json<readonly VolumeJson[]>('GET', '/swarmd/volumes')
  const open = sources.filter(
    ({ volume }) => !known.some(({ Name, Slots, UsedAt }) => Name === volume && (Slots.length > 0 || UsedAt !== '')),
  )
  if (open.length === 0) return []
  if (await restrictedRole(client)) {
    const unfilled = open.find(({ volume, hasData }) => hasData && !known.some(({ Name }) => Name === volume))
    if (!unfilled) return []
    throw new CliError(
      `only an admin may fill the volume ${unfilled.volume} from ${unfilled.origin}: ask one to run the first \`${PROGRAM} up\`, or move the folder away to start with an empty volume`,
    )
  }
  const body: VolumeFillsRequest = { Names: open.map(({ volume }) => volume), Services, Nodes }
  const places = await client.json<readonly VolumeFillJson[]>('POST', '/swarmd/volume-fills', { body })
  const mounts = Services.flatMap(({ TaskTemplate }) => TaskTemplate?.ContainerSpec?.Mounts ?? [])
  return places.map(({ Name, Node: node, NodeID: nodeId, IsFilled: isFilled, Slots: slots }) => {
    const source = open.find(({ volume }) => volume === Name)!
    if (!isFilled) source.check()
    const own = mounts.find(({ Source = '' }) => firstVolumeName(Source) === Name)?.VolumeOptions?.Labels
    return { ...source, node, nodeId, isFilled, slots, labels: { ...own, ...source.labels } }
  })
}

/**
 * Sends each source to its node, and ties the slots that use it to that node.
 * @param remembers whether the user may store a volume's source
 * @throws {CliError}
 */
export async function fillVolumes(context: Context, fills: readonly Fill[], remembers: boolean): Promise<void> {
  const client = await context.client()
  for (const fill of fills) {
    const { volume, origin, node, nodeId, slots, labels } = fill
    const reference = `${nodeId}/${volume}`
    if (!fill.isFilled) {
      context.stdout.write(`Filling volume ${volume} on ${node} from ${origin}\n`)
      await send(client, fill, `${volumePath(reference)}/fill`, { labels: JSON.stringify(labels) })
    }
    const body = { Name: volume, Node: nodeId, Slots: slots }
    if (slots.length > 0) await client.text('POST', '/swarmd/volume-claims', { body })
    if (remembers && !fill.isFilled) await rememberSource(client, reference, { ...fill.seen, IsFill: true })
  }
}

/**
 * Replaces a volume's data with that of its source. No container may be writing to it. The node keeps the old data.
 * @throws {CliError}
 */
export async function replaceVolume(
  context: Context,
  { ID, Node }: VolumeJson,
  source: DataSource,
  remembers: boolean,
): Promise<void> {
  const client = await context.client()
  context.stdout.write(`Filling volume ${source.volume} on ${Node} from ${source.origin}\n`)
  const { KeptAs } = await send(client, source, `${volumePath(ID)}/archive`, {})
  if (KeptAs) context.stdout.write(`Its previous data is kept in ${Node}/${KeptAs}\n`)
  if (remembers) await rememberSource(client, `${Node}/${source.volume}`, { ...source.seen, IsFill: true })
}

/** Stores the source in the volume's record, if there is one. An empty volume that no slot claims has no record. */
export async function rememberSource(client: ApiClient, volume: string, body: VolumeSourceRequest): Promise<void> {
  await orUndefined(client.text('PUT', `${volumePath(volume)}/source`, { body }))
}

async function send(
  client: ApiClient,
  { volume, write }: DataSource,
  path: string,
  query: Readonly<Record<string, string>>,
): Promise<{ readonly KeptAs: string }> {
  const body = new PassThrough()
  const over = new AbortController()
  try {
    const sending = client.json<{ KeptAs: string }>('PUT', path, { query, body, signal: over.signal, lasts: 'long' })
    const [answer] = await naming(`failed to fill volume ${volume}`, Promise.all([sending, write(body, over.signal)]))
    await client.text('GET', '/swarmd/volumes', { query: { refresh: true }, filters: { name: { [volume]: true } } })
    return answer
  } finally {
    over.abort()
    body.destroy()
  }
}
