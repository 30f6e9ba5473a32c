// Asks nodes what they have at absolute paths, without measuring it. Only admins may.

import type { NodePathJson } from '../../../api/volumes/json.ts'
import { folderIdOf } from '../../../lib/files/folder-id.ts'
import { type ApiClient, ignoreDaemonError } from '../../docker/client.ts'
import type { FolderPlace } from './compose-folders.ts'

const PATHS_AT_ONCE = 50

/** A place is left out if its node does not answer, or is too old. */
export async function nodePaths(client: ApiClient, places: readonly FolderPlace[]): Promise<readonly NodePathJson[]> {
  const answers = [...new Set(places.map(({ NodeID }) => NodeID))].map(async (node) => {
    const paths = [...new Set(places.flatMap(({ NodeID, Path }) => (NodeID === node ? Path : [])))]
    const found: NodePathJson[] = []
    while (paths.length > 0) {
      const query = new URLSearchParams(paths.splice(0, PATHS_AT_ONCE).map((path): [string, string] => ['path', path]))
      const asking = client.json<readonly NodePathJson[]>('GET', `/swarmd/nodes/${node}/paths?${query.toString()}`)
      found.push(...((await asking.catch(ignoreDaemonError)) ?? []))
    }
    return found
  })
  return (await Promise.all(answers)).flat()
}

export function pathAt(found: readonly NodePathJson[], { NodeID, Path }: FolderPlace): NodePathJson | undefined {
  return found.find((one) => one.NodeID === NodeID && one.Path === Path)
}

/** Whether this machine's `path` is that very folder of the node; undefined if the node cannot tell. */
export async function isFolderOfNode(
  client: ApiClient,
  path: string,
  place: FolderPlace,
): Promise<boolean | undefined> {
  const [there] = await nodePaths(client, [place])
  return there && there.FolderID !== '' && there.FolderID === folderIdOf(path)
}
