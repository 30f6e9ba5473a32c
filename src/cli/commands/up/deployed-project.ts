// Reads what the cluster has of a project. Volumes outlive `down`, so they are asked for apart from the services.

import { resolve } from 'node:path/posix'
import type { ComposeFolder, MovedIn } from '../../../api/rbac/moved-in.ts'
import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { packedMounts } from '../../../api/stacks/project-files.ts'
import { placesOf } from '../../../api/volumes/data-places.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { scopedName } from '../../compose/names.ts'
import { type ApiClient, orUndefined } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import type { Deployed } from './project-paths.ts'

/**
 * @param refresh asks the nodes first, for an admin
 * @throws {CliError} if the daemon is a Docker Engine, which has neither releases nor volumes that follow their tasks
 */
export async function clusterVolumes(client: ApiClient, refresh = false): Promise<readonly VolumeJson[]> {
  const volumes = await orUndefined(
    client.json<readonly VolumeJson[]>('GET', '/swarmd/volumes', { query: { refresh: refresh || undefined } }),
  )
  if (!volumes)
    throw new CliError(
      `the daemon is a Docker Engine, and ${PROGRAM} up needs swarmd: select a manager with -H or --context, or use ${PROGRAM} stack deploy`,
    )
  return volumes
}

/** The services of all stacks that the user may see. */
export async function allSpecs(client: ApiClient): Promise<readonly ServiceSpec[]> {
  return (await client.json<readonly ServiceJson[]>('GET', '/services')).map(({ Spec }) => Spec)
}

export function deployedProject(
  stack: string,
  specs: readonly ServiceSpec[],
  volumes: readonly VolumeJson[],
  { Folders: folders = [] }: MovedIn = {},
): Deployed {
  const containers = new Map(specs.map(({ Name, TaskTemplate }) => [Name, TaskTemplate?.ContainerSpec ?? {}]))
  const mounted = [...containers.values()].flatMap(({ Mounts = [] }) => Mounts.map(({ Source }) => Source))
  const known = new Set([...volumes.map(({ Name }) => Name), ...mounted])
  return {
    folders,
    composeMounts: [],
    hasVolume: (volume) => known.has(scopedName(stack, volume)),
    kindAt: (service, target) => {
      const container = containers.get(scopedName(stack, service)) ?? {}
      const isTarget = (path = ''): boolean => resolve('/', path) === resolve('/', target)
      if (packedMounts(container).some(({ path }) => isTarget(path))) return 'files'
      const bind = container.Mounts?.find(({ Type, Target }) => Type === 'bind' && isTarget(Target))
      return bind && !folders.some(({ Path }) => Path === bind.Source) ? 'node' : undefined
    },
  }
}

/** Gives up the folders that the user has agreed to leave, so that their paths get volumes. One that a service still binds may be written. */
export function leaving(deployed: Deployed, specs: readonly ServiceSpec[], given: readonly string[]): Deployed {
  const bound = specs.flatMap(placesOf).map(({ source }) => source)
  const isLeft = ({ Path }: ComposeFolder): boolean => given.includes(Path) && !bound.includes(Path)
  return { ...deployed, folders: deployed.folders.map((one) => (isLeft(one) ? { ...one, IsInVolume: true } : one)) }
}
