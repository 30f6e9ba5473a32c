// Asks a daemon what it knows about volumes.

import type { VolumeJson } from '../../../../api/volumes/json.ts'
import { type ApiClient, DaemonError, orUndefined } from '../../../docker/client.ts'

/** Whether the daemon refused a request below /swarmd/ because it is a Docker Engine, or its cluster is too old. */
export function isUnsupported(error: unknown): boolean {
  return error instanceof DaemonError && (error.status === 404 || error.status === 501)
}

/** The volumes of all nodes; undefined if the daemon has no records of them. */
export async function volumeRecords(client: ApiClient): Promise<readonly VolumeJson[] | undefined> {
  try {
    return await client.json<readonly VolumeJson[]>('GET', '/swarmd/volumes')
  } catch (error) {
    if (isUnsupported(error)) return undefined
    throw error
  }
}

/** The names of the volumes on the daemon's own node. */
export async function ownVolumes(client: ApiClient): Promise<ReadonlySet<string>> {
  type Listing = { readonly Volumes: readonly { readonly Name: string }[] | null }
  const listing = await orUndefined(client.json<Listing>('GET', '/volumes'))
  return new Set((listing?.Volumes ?? []).map(({ Name }) => Name))
}
