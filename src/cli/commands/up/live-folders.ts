// A project that has moved in from Compose keeps its live data in its checkout, where `up -p staging` or `stack deploy` finds it too.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { realPath } from '../../../lib/files/byte-names.ts'
import { isInFolder } from '../../../lib/files/local-path.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { scopedName } from '../../compose/names.ts'
import type { ApiClient } from '../../docker/client.ts'
import { PROGRAM } from '../../line/program.ts'
import type { LocalPath } from './compose-folders.ts'
import { isFolderOfNode } from './node-paths.ts'

/** The folders that other projects have kept from Compose, and that have files in common with `path`. Only those have a `Source`. */
export function othersFolders(stack: string, path: string, volumes: readonly VolumeJson[]): readonly VolumeJson[] {
  const isOfOther = (slot: string): boolean => !slot.startsWith(scopedName(stack, ''))
  return volumes.filter(
    ({ Name, Source, Slots }) =>
      isFolder(Name) && Source && Slots.some(isOfOther) && (isInFolder(Name, path) || isInFolder(path, Name)),
  )
}

/** The one of those that is on this machine, in use if there is such a one. @param path must exist */
export async function liveFolder(
  client: ApiClient,
  stack: string,
  path: string,
  volumes: readonly VolumeJson[],
): Promise<VolumeJson | undefined> {
  const found = [path, realPath(path)].flatMap((one) => othersFolders(stack, one, volumes))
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

export function liveFolderText({ name }: LocalPath, { Name, Node, Slots }: VolumeJson): string {
  const users = [...new Set(Slots.map((slot) => slot.replace(/\.\d+$/, '')))].join(', ')
  return [
    `${name} has the live data of ${users} (${Name} on ${Node}), so a copy of it may be damaged.`,
    `To copy it, first stop that project with \`${PROGRAM} compose -p PROJECT stop\`.`,
    `To start with an empty volume, add: --leave-volume ${Name}`,
    `To write to the same folder, set x-swarmctl.mounts.${quote(name)} to node.`,
  ]
    .map(printable)
    .join('\n')
}
