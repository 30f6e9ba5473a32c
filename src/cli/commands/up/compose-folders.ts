// Decides which data paths of a project stay in the folder that Compose's containers had mounted on a node. Pure.

import { posix } from 'node:path'
import { MAX_BIND_SOURCE_LENGTH } from '../../../api/mounts/bind-sources.ts'
import type { ComposeFolder } from '../../../api/rbac/moved-in.ts'
import { pathBelow } from '../../../lib/files/local-path.ts'

/** A bind mount of one of Compose's containers on a node. */
export interface ComposeMount extends FolderPlace {
  /** the folder of the container's project */
  readonly root: string
  /** whether the source is empty or missing by now */
  readonly isEmpty: boolean
}

/** Where a node has a path of the project. */
export type FolderPlace = Pick<ComposeFolder, 'Path' | 'NodeID'>

export interface LocalPath {
  /** absolute, on this machine */
  readonly path: string
  /** as the project names it */
  readonly name: string
}

/**
 * Where Compose had the path, also if it ran the project from another folder than this one.
 * @param hasContents whether the path has files here. If Compose's folder has none, the project was moved together with its data.
 */
export function mountedPlace(
  mounts: readonly ComposeMount[],
  local: LocalPath,
  hasContents: boolean,
): FolderPlace | undefined {
  const own = mounts.filter((one) => isMountOf(one, local))
  const mount = own.find(({ isEmpty }) => !isEmpty) ?? (hasContents ? undefined : own[0])
  return mount && usable({ Path: mount.Path, NodeID: mount.NodeID })
}

function isMountOf({ Path, root }: ComposeMount, { path, name }: LocalPath): boolean {
  if (!name.startsWith('~')) return Path === posix.resolve(root, name)
  // Compose may have run as another user.
  return Path === path || Path.replace(/^\/(?:root|home\/[^/]+)/, '~') === name
}

/**
 * The place of a path inside or around a folder that stays. In a volume, it would show an old copy of their common files.
 * @param staying by absolute path on this machine
 */
export function overlappingPlace(staying: ReadonlyMap<string, FolderPlace>, path: string): FolderPlace | undefined {
  for (const [other, { Path, NodeID }] of staying) {
    const [inside, around] = [pathBelow(other, path), pathBelow(path, other)]
    if (inside !== undefined) return usable({ Path: posix.join(Path, inside), NodeID })
    if (around !== undefined && Path.endsWith(`/${around}`))
      return usable({ Path: Path.slice(0, -around.length - 1), NodeID })
  }
  return undefined
}

/** A task's mount expands templates, and nodes do not watch a longer path. */
function usable(place: FolderPlace): FolderPlace | undefined {
  const { Path } = place
  return Path !== '' && Path.length <= MAX_BIND_SOURCE_LENGTH && !Path.includes('{{') ? place : undefined
}
