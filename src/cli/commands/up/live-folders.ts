// A project that has moved in from Compose keeps its live data in its checkout, where `up -p staging` finds it too.

import { keptFoldersOfOthers, usersText } from '../../../api/projects/kept-folders.ts'
import type { Labels } from '../../../api/spec.ts'
import { COMPOSE_PROJECT_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { realPath } from '../../../lib/files/byte-names.ts'
import { isInFolder } from '../../../lib/files/local-path.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { type ApiClient, ignoreDaemonError } from '../../docker/client.ts'
import { CLUSTER_VIEW } from '../../docker/cluster-view.ts'
import { anyOf } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import type { LocalPath } from './compose-folders.ts'
import type { FoundProject } from './find-project.ts'
import { isFolderOfNode } from './node-paths.ts'

/** A folder of another project that has files in common with `path` on this machine; one that is in use comes first. @param path must exist */
export async function liveFolder(
  client: ApiClient,
  stack: string,
  path: string,
  volumes: readonly VolumeJson[],
): Promise<VolumeJson | undefined> {
  const found = [path, realPath(path)].flatMap((one) => keptFoldersOfOthers(stack, one, volumes))
  for (const volume of new Set([...found.filter(isWritten), ...found])) {
    const place = { Path: volume.Name, NodeID: volume.NodeID }
    // A node that does not answer may still run its tasks.
    if ((await isFolderOfNode(client, volume.Name, place)) !== false) return volume
  }
  return undefined
}

export function isWritten({ State }: VolumeJson): boolean {
  return State !== 'idle' && State !== 'unused'
}

export function liveFolderText({ name }: LocalPath, live: VolumeJson): string {
  const { Name, Node, Stacks = [] } = live
  const stops = Stacks.map((stack) => `\`${PROGRAM} compose -p ${stack} stop\``)
  return [
    `${name} has the live data of ${usersText(live)} (${Name} on ${Node}), so a copy of it may be damaged.`,
    `To copy it, first stop ${stops.length > 0 ? `its users with ${stops.join(' and ')}` : 'its users'}.`,
    `To start with an empty volume, add: --leave-volume ${Name}`,
    `To write to the same folder, set x-swarmctl.mounts.${quote(name)} to node.`,
  ]
    .map(printable)
    .join('\n')
}

/** The projects that Compose runs from this checkout on a node, under another name, and that write to the path. */
export async function composeWriters(
  client: ApiClient,
  { name, settings }: FoundProject,
  path: string,
): Promise<readonly string[]> {
  type Listed = { readonly Labels: Labels; readonly Mounts?: readonly { Source: string; RW: boolean }[] | null }
  const filters = { label: anyOf([`${COMPOSE_PROJECT_LABEL}.working_dir=${settings.directory}`]) }
  const running = await client
    .json<readonly Listed[]>('GET', '/containers/json', { headers: CLUSTER_VIEW, filters })
    .catch(ignoreDaemonError)
  const writers = (running ?? []).filter(({ Mounts }) =>
    Mounts?.some(({ Source, RW }) => RW && isInFolder(path, Source)),
  )
  return [...new Set(writers.map(({ Labels }) => Labels[COMPOSE_PROJECT_LABEL] ?? name))].filter(
    (other) => other !== name,
  )
}

export function composeWriterText({ name }: LocalPath, project: string): string {
  return printable(
    `Docker Compose runs this folder as the project ${project}, which writes to ${name}, so a copy may be damaged. First run \`docker compose -p ${project} stop\`. To take that project over, then add -p ${project}`,
  )
}
