// What sets the restore of a folder or file apart from that of a volume. Pure.

import { posix } from 'node:path'
import type { VolumeSubject } from '../../../api/backups/snapshot-tags.ts'
import { LEVELS } from '../../../api/feature-levels.ts'
import { isWithin } from '../../../api/mounts/bind-sources.ts'
import { mayBeOfMachine } from '../../../api/mounts/machine-folders.ts'
import { isFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Volume } from '../../../api/objects.ts'
import type { VolumeRestore } from '../../../api/volumes/restore.ts'
import { bareMountText } from '../../tasks/bare-mount-point.ts'
import { folderObstacle } from '../../tasks/stored-folders.ts'
import { type Restoring, replacedName } from './restores.ts'

/** Whether the node reports that the disk with the folder's data is not mounted. */
export function lacksDisk(node: Node | undefined, name: string): boolean {
  return isFolder(name) && (node?.description.MissingDisks ?? []).some((path) => isWithin(pathOfFolder(name), path))
}

/** What a restore to the snapshot's own path has to know of it. */
export function formOf({ isFile, isLinked }: VolumeSubject): Pick<VolumeRestore, 'isFile' | 'isLinked'> {
  return { ...(isFile && { isFile }), ...(isLinked && { isLinked }) }
}

/** Why the node cannot put the snapshot at this path; empty if it can, and for a volume. */
export function pathObstacle(
  node: Node | undefined,
  name: string,
  { isFile, spares }: Pick<VolumeRestore, 'isFile' | 'spares'>,
): string {
  const isOld = (node?.olderLevel ?? Infinity) < LEVELS.folderBackups
  if (isOld && isFile) return 'it is too old to restore a single file'
  if (isOld && spares === 'system' && mayBeOfMachine(name)) return `it is too old to keep its own files at ${name}`
  // The restore of the very folder whose disk is missing is a way to go on without that disk.
  const bare = lacksDisk(node, name) ? '' : bareMountText(node, name)
  return bare ? `it ${bare}` : folderObstacle(node, name)
}

/** The outermost of the other folders that has this one in it; undefined if there is none. */
export function outerFolder<V extends Volume>(volume: V, others: readonly V[]): V | undefined {
  if (!isFolder(volume.spec.Name)) return undefined
  return others
    .filter((other) => isFolder(other.spec.Name) && pathOf(other) !== pathOf(volume))
    .filter((other) => isWithin(pathOf(volume), pathOf(other)))
    .sort((a, b) => pathOf(a).length - pathOf(b).length)[0]
}

/** A folder is replaced before those in it, which it would take along. */
export function outerFirst(volumes: readonly Restoring[]): readonly Restoring[] {
  const depthOf = (volume: Volume): number => (isFolder(volume.spec.Name) ? pathOf(volume).split('/').length : 0)
  return volumes.toSorted((a, b) => depthOf(a) - depthOf(b))
}

/** Whether the snapshot of an outer folder brings the same files. */
export function comesWithOuter(volume: Restoring, together: readonly Restoring[]): boolean {
  const { takenAt, isLinked } = volume.restore
  const outers = together.filter((other) => outerFolder(volume, [other]))
  return !isLinked && outerFirst(outers).at(-1)?.restore.takenAt === takenAt
}

/** Where the former data is after these volumes have switched together. That of an inner folder has gone with the outer one. */
export function keptPlace(volume: Restoring, together: readonly Restoring[]): string {
  const outer = outerFolder(volume, together)
  return outer ? posix.join(replacedName(outer), posix.relative(pathOf(outer), pathOf(volume))) : replacedName(volume)
}

function pathOf({ spec, restore }: Volume): string {
  return restore?.path ?? pathOfFolder(spec.Name)
}
