// Decides whether a disk has room for what restic writes. restic reserves the whole length of a file at once, before the disk monitor can
// react, so this must be known before a download. Pure.

import type { VolumeSubject } from '../../api/backups/snapshot-tags.ts'
import { CodedError } from '../../lib/errors.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import type { Room } from '../volumes/directories.ts'

export type Place = 'beside' | 'in place'

type Sizes = Pick<VolumeSubject, 'sizeBytes' | 'diskBytes' | 'fullBytes'>

/**
 * @param keepsHoles whether this restic restores holes
 * @throws {CodedError} VOLUME_DISK_FULL
 */
export function placeOf(snapshot: Sizes, room: Room, keepsHoles: boolean): Place {
  const { directory, besideBytes, inPlaceBytes = besideBytes } = room
  const needBytes = neededBytes(snapshot, keepsHoles)
  if (needBytes <= besideBytes) return 'beside'
  if (needBytes <= inPlaceBytes) return 'in place'
  // The size on disk is unknown, so the snapshot may fit if its files are sparse.
  if (keepsHoles && snapshot.diskBytes === undefined) return 'beside'
  throw new CodedError(
    'VOLUME_DISK_FULL',
    `not enough disk space in ${directory}: the snapshot ${lackText(snapshot, inPlaceBytes, keepsHoles)}`,
  )
}

/**
 * A restore may delete the current data only if a snapshot of that data would fit on the disk again.
 * @throws {CodedError} CONFLICT
 */
export function requireWayBack(present: Sizes, roomBytes: number, keepsHoles: boolean): void {
  if (neededBytes(present, keepsHoles) <= roomBytes) return
  throw new CodedError(
    'CONFLICT',
    `it could not be restored to this disk, because it ${lackText(present, roomBytes, keepsHoles)}`,
  )
}

function neededBytes({ sizeBytes, diskBytes, fullBytes }: Sizes, keepsHoles: boolean): number {
  return (keepsHoles ? diskBytes : fullBytes) ?? sizeBytes
}

function lackText(sizes: Sizes, roomBytes: number, keepsHoles: boolean): string {
  const lack = `needs ${bytesSize(neededBytes(sizes, keepsHoles))}, and there is room for ${bytesSize(roomBytes)}`
  const { diskBytes } = sizes
  if (keepsHoles || (diskBytes ?? 0) > roomBytes) return `${lack}: free some space`
  const rest = diskBytes === undefined ? '' : ` and needs ${bytesSize(diskBytes)}`
  return `${lack}. This restic writes sparse files in full: free some space, or install restic 0.15 or later, which restores holes${rest}`
}
