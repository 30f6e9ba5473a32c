// Fills the new volumes of a stack from the data folders of its project, before the release is stored. A volume that the cluster knows is
// never filled. A node creates a volume only from a whole archive, so an interrupted fill leaves nothing.

import { PassThrough } from 'node:stream'
import type { Labels } from '../../../api/spec.ts'
import type { VolumeFillJson, VolumeJson } from '../../../api/volumes/json.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { type ApiClient, isUnknownRoute, restrictedRole } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import { volumePath } from '../volume/transfers.ts'
import { naming } from './created-objects.ts'
import { holdsData, mayExist, requireReadable, writeDataArchive } from './data-archive.ts'
import type { DesiredStack } from './desired-stack.ts'

export interface DataFolder {
  /** with the stack's prefix */
  readonly volume: string
  /** The absolute path of a folder on this machine, which may be missing. A single file goes into the volume under its own name. */
  readonly path: string
}

export interface Fill extends DataFolder {
  /** the node's name */
  readonly node: string
  readonly nodeId: string
  /** True if an interrupted command has sent the data already. Only the claims of `slots` are missing then. */
  readonly isFilled: boolean
  readonly labels: Labels
  readonly slots: VolumeFillJson['Slots']
}

/**
 * The folders whose volumes are new, each with its node. Changes nothing.
 * @throws {CliError} if such a folder cannot be read, no node can take it, or the user is no admin
 */
export async function planFills(
  client: ApiClient,
  desired: DesiredStack,
  folders: readonly DataFolder[],
): Promise<readonly Fill[]> {
  const Services = desired.services.map(({ Spec }) => Spec)
  const mounts = Services.flatMap(({ TaskTemplate }) => TaskTemplate?.ContainerSpec?.Mounts ?? [])
  const mountOf = (volume: string) => mounts.find(({ Source }) => Source === volume)
  const present = folders.filter(({ volume, path }) => mountOf(volume) && mayExist(path))
  if (present.length === 0) return []
  const known = await needingFills(client.json<readonly VolumeJson[]>('GET', '/swarmd/volumes'))
  const open = present.filter(
    ({ volume }) => !known.some(({ Name, Slots, UsedAt }) => Name === volume && (Slots.length > 0 || UsedAt !== '')),
  )
  if (open.length === 0) return []
  if (await restrictedRole(client)) {
    const unfilled = open.find(({ volume, path }) => !known.some(({ Name }) => Name === volume) && holdsData(path))
    if (!unfilled) return []
    throw new CliError(
      `only an admin may fill the volume ${unfilled.volume} from ${printable(unfilled.path)}: ask one to run the first \`${PROGRAM} up\`, or move the folder away to start with an empty volume`,
    )
  }
  const paths = new Map(open.map(({ volume, path }) => [volume, path]))
  const body = { Names: [...paths.keys()], Services }
  const places = await needingFills(client.json<readonly VolumeFillJson[]>('POST', '/swarmd/volume-fills', { body }))
  return places.map(({ Name: volume, Node: node, NodeID: nodeId, IsFilled: isFilled, Slots: slots }) => {
    const path = paths.get(volume) ?? ''
    if (!isFilled) requireReadable(path)
    return { volume, path, node, nodeId, isFilled, slots, labels: mountOf(volume)?.VolumeOptions?.Labels ?? {} }
  })
}

/** Sends each folder to its node, and ties the slots that use it to that node. @throws {CliError} */
export async function fillVolumes(context: Context, client: ApiClient, fills: readonly Fill[]): Promise<void> {
  for (const fill of fills) {
    const { volume, path, node, nodeId, slots } = fill
    if (!fill.isFilled) {
      context.stdout.write(`Filling volume ${volume} on ${node} from ${printable(path)}\n`)
      await naming(`failed to fill volume ${volume}`, send(client, fill))
      await client.text('GET', '/swarmd/volumes', { query: { refresh: true }, filters: { name: { [volume]: true } } })
    }
    const body = { Name: volume, Node: nodeId, Slots: slots }
    if (slots.length > 0) await client.text('POST', '/swarmd/volume-claims', { body })
  }
}

async function send(client: ApiClient, { volume, path, nodeId, labels }: Fill): Promise<void> {
  const body = new PassThrough()
  const over = new AbortController()
  const request = { query: { labels: JSON.stringify(labels) }, body, signal: over.signal, lasts: 'long' } as const
  try {
    await Promise.all([
      client.text('PUT', `${volumePath(`${nodeId}/${volume}`)}/fill`, request),
      writeDataArchive(path, body, over.signal),
    ])
  } finally {
    over.abort()
    body.destroy()
  }
}

async function needingFills<T>(answer: Promise<T>): Promise<T> {
  try {
    return await answer
  } catch (error) {
    if (!isUnknownRoute(error)) throw error
    throw new CliError('this cluster cannot fill a volume from a folder: upgrade swarmd on every manager first')
  }
}
