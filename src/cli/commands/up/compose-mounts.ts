// Reads the bind mounts that Compose's containers of a project have on the nodes.

import { posix } from 'node:path'
import { hasFeature } from '../../../api/feature-levels.ts'
import { isSystemPath, MAX_BIND_SOURCE_LENGTH } from '../../../api/mounts/bind-sources.ts'
import type { NodeJson } from '../../../api/responses/docker-json.ts'
import type { Labels } from '../../../api/spec.ts'
import { type ApiClient, ignoreDaemonError } from '../../docker/client.ts'
import { CLUSTER_VIEW, NODE_LABEL } from '../../docker/cluster-view.ts'
import { featureLevel } from '../../docker/feature-level.ts'
import { anyOf } from '../../line/flags.ts'
import type { ComposeMount } from './compose-folders.ts'
import type { ListedVolume } from './engine-volumes.ts'
import { nodePaths, pathAt } from './node-paths.ts'

interface Listed {
  readonly Labels?: Labels | null
  readonly Mounts?: readonly { readonly Type: string; readonly Name?: string; readonly Source: string }[] | null
}

const LABEL = 'com.docker.compose'

/** For admins. Empty if the cluster cannot remember a folder yet. */
export async function readComposeMounts(
  client: ApiClient,
  stack: string,
  nodes: readonly NodeJson[],
): Promise<readonly ComposeMount[]> {
  const ofProject = `${LABEL}.project=${stack}`
  const filters = { label: anyOf([ofProject, `${LABEL}.config-hash`, `${LABEL}.oneoff=False`]) }
  const listed = await client
    .json<readonly Listed[]>('GET', '/containers/json', { headers: CLUSTER_VIEW, filters, query: { all: '1' } })
    .catch(ignoreDaemonError)
  // A task inherits all labels from an image that was committed from Compose's container.
  const containers = (listed ?? []).filter(({ Labels }) => !Labels?.['com.docker.swarm.task.id'])
  if (containers.length === 0 || !hasFeature({ featureLevel: await featureLevel(client) }, 'movedIn')) return []
  const devices = await boundDevices(client, ofProject)
  const mounts = containers.flatMap(({ Labels, Mounts }) => {
    const name = Labels?.[NODE_LABEL]
    const node = nodes.find(
      ({ ID, Description, Status }) => (Description?.Hostname || ID) === name && Status?.State === 'ready',
    )
    const root = Labels?.[`${LABEL}.project.working_dir`]
    return (Mounts ?? []).flatMap(({ Type, Name, Source }) => {
      const source = Type === 'bind' ? Source : devices.get(`${name}/${Name}`)
      if (!node || !root || !source?.startsWith('/') || isSystemPath(source)) return []
      return source.length > MAX_BIND_SOURCE_LENGTH ? [] : { Path: posix.resolve(source), NodeID: node.ID, root }
    })
  })
  const found = await nodePaths(client, mounts)
  return mounts.flatMap((mount) => {
    const there = pathAt(found, mount)
    return there ? { ...mount, isEmpty: there.IsEmpty } : []
  })
}

/** The folder of each volume that only binds one, by `NODE/NAME`. */
async function boundDevices(client: ApiClient, label: string): Promise<ReadonlyMap<string, string>> {
  type Answer = { readonly Volumes?: readonly ListedVolume[] | null }
  const request = { headers: CLUSTER_VIEW, filters: { label: anyOf([label]) } }
  const volumes = (await client.json<Answer>('GET', '/volumes', request).catch(ignoreDaemonError))?.Volumes ?? []
  return new Map(
    volumes.flatMap(({ Name, Labels, Options }) =>
      Options?.o?.split(',').includes('bind') && Options.device
        ? [[`${Labels?.[NODE_LABEL]}/${posix.basename(Name)}`, Options.device]]
        : [],
    ),
  )
}
