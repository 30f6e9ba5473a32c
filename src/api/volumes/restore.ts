// What a volume's record says about its restore from a snapshot. The service runs on while a node downloads the snapshot as a copy. A move
// with the cause `restore` then stops the tasks and makes that copy the volume.

import { createHash } from 'node:crypto'

/** The files of a node that a recovery leaves in place: those on a disk that is mounted there, or also those that may be the system's. */
export type Spared = 'mounts' | 'system'

export interface VolumeRestore {
  /** Volumes with the same id switch to their snapshots together, or not at all. */
  readonly id: string
  /** empty with `from` */
  readonly snapshotId: string
  /** Set if the restore fills a copy of a stack (api/rbac/stack-copy.ts): that copy's name. Any failure of the download ends it. */
  readonly forCopy?: string | undefined
  /** With `forCopy`: the source's own data, which takes the place of a snapshot. */
  readonly from?: RestoreSource | undefined
  /** With `from`, once it is downloaded: the generation of the download. */
  readonly generation?: number | undefined
  /** when the snapshot was taken, and when the restore was requested (RFC 3339) */
  readonly takenAt: string
  readonly requestedAt: string
  /** the snapshot's size, for the progress; undefined if unknown */
  readonly sizeBytes?: number | undefined
  /** the node that gets the data; empty until one is chosen */
  readonly toNodeId: string
  /** the node to choose if it is suitable */
  readonly preferredNodeId?: string | undefined
  /** `downloaded`: the target has the snapshot. `stopped`: in addition, nothing uses the volume any more. */
  readonly reached?: 'downloaded' | 'stopped' | undefined
  /** whether the target had data under the volume's name when the tasks had stopped */
  readonly replacesData?: boolean | undefined
  /** Set if the target has no room for both the old data and the snapshot. It then deletes the data first, in the phase `installing`. */
  readonly isInPlace?: boolean | undefined
  /** with `isInPlace`: the marked snapshot of the old data, taken after the volume's tasks stopped */
  readonly replacedId?: string | undefined
  /** for a folder: its path on the target with symbolic links resolved; the former contents stay there */
  readonly path?: string | undefined
  /** Set if the snapshot is of a single file, which replaces the source of a bind mount. */
  readonly isFile?: boolean | undefined
  /** see `VolumeSubject.isLinked` */
  readonly isLinked?: boolean | undefined
  /** whether a damaged snapshot is restored as far as it is readable */
  readonly isPartial?: boolean | undefined
  /** how often the download has failed; it is repeated only if the volume has no data to run on */
  readonly failures?: number | undefined
  /** Set if the snapshot only stands in for lost data. The restore is cancelled if that data, which is newer, is found on a node. */
  readonly isForLoss?: boolean | undefined
  /** Set for a folder that `backup recover` brings back. */
  readonly spares?: Spared | undefined
  /** with `spares`: whether the target had files at the folder's path */
  readonly hasFiles?: boolean | undefined
}

export interface RestoreSource {
  readonly nodeId: string
  /** a volume's name, or a folder's path */
  readonly name: string
  /** empty for a folder */
  readonly stamp: string
  /** Set if the source is a single file, and the target a volume: the file's name in it. */
  readonly fileName?: string | undefined
}

/** The volume's last completed restore. */
export interface VolumeRestored
  extends Pick<VolumeRestore, 'id' | 'snapshotId' | 'takenAt' | 'replacedId' | 'hasFiles' | 'forCopy'> {
  readonly at: string
  /** the stamp of the restored data; the record has another one once that data was moved or replaced */
  readonly stamp: string
  /** the name of the kept volume with the replaced data, if there was any */
  readonly keptAs: string
  /** the node that has the replaced data; undefined if there was none */
  readonly keptOn?: string | undefined
  /** Copies up to this generation have the replaced data. */
  readonly generation: number
}

const DOWNLOAD_PREFIX = 'restore'
const DOWNLOAD_ID = new RegExp(`^${DOWNLOAD_PREFIX}[0-9a-f]{32}$`)
export const DOWNLOAD_GENERATION = 1

/** The id under which a node stores the download. It differs from the volume's id, so that a download never takes over as a copy. */
export function downloadId(volumeId: string, { id }: Pick<VolumeRestore, 'id'>): string {
  return DOWNLOAD_PREFIX + createHash('sha256').update(`${volumeId}/${id}`).digest('hex').slice(0, 32)
}

export function isDownloadId(id: string): boolean {
  return DOWNLOAD_ID.test(id)
}
