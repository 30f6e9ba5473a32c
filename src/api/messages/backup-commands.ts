// The leader's commands that make a node run restic. They travel like the commands about volumes (api/volumes/commands.ts), and fail with
// the codes of repository-errors.ts. Commands that only read take no lock, and so write nothing to the repository.

import type { KnownRepository, RepositoryAccess } from '../backups/repository-access.ts'
import type { ImageSubject, SnapshotOrigin, StateSubject, VolumeIdentity } from '../backups/snapshot-tags.ts'
import type { SourceVolume } from '../volumes/commands.ts'
import type { Lineage } from '../volumes/lineage.ts'
import type { RequiredVolume } from '../volumes/record.ts'
import type { Spared } from '../volumes/restore.ts'

/** The folder in which a snapshot has a volume's files, and the file in which it has an image. */
export const VOLUME_FOLDER = 'data'
export const IMAGE_FILE = 'image.tar'
/** A partial restore adds this to the name of each file that it could not read in full. */
export const DAMAGED_SUFFIX = '.damaged'
/** The paths of one `measure-folders`, and its answer, must fit into a message. */
export const MAX_MEASURED_FOLDERS = 100

interface InRepository {
  readonly repository: KnownRepository
}

interface Storing extends InRepository {
  readonly origin: SnapshotOrigin
  /** The leader's time. The node adds what passes until it reads the data, so its own clock does not count. */
  readonly nowMs: number
}

export interface VolumeToStore {
  readonly source: SourceVolume
  readonly identity: VolumeIdentity
  /** the volume's copy hook; empty: none */
  readonly hook: string
  /** The volume's last snapshot without a mark. Files that have not changed since are not read again. */
  readonly parentId?: string | undefined
}

export type BackupCommand =
  /**
   * Answers with an OpenedRepository. With `creates`, the node creates the repository if the address has none. With `addedPassword`, it
   * adds a key, and labels it as the nodes' key unless `isForUser` is set. With `namesKey`, it tells which key the password opens, for
   * which it may take a lock. Otherwise it writes nothing.
   */
  | {
      readonly kind: 'open-repository'
      readonly access: RepositoryAccess
      readonly creates?: boolean
      readonly addedPassword?: string
      readonly isForUser?: boolean
      readonly namesKey?: boolean
    }
  /** Fails if the node cannot use the repository. */
  | ({ readonly kind: 'probe-repository' } & InRepository)
  /**
   * Sends the snapshots of all clusters as bytes: a ListedSnapshot in each line of JSON. Answers with the ids of the unreadable ones; a
   * node below level 18 answers with nothing.
   */
  | ({ readonly kind: 'list-snapshots' } & InRepository)
  /** Stores a snapshot of each volume, all from one moment. Answers with StoredVolumes. */
  | ({
      readonly kind: 'store-volumes'
      readonly volumes: readonly VolumeToStore[]
      readonly maxPauseMs: number
      /** Without this, a 0.9.0 node fails the whole command in place of answering with a FailedVolume. */
      readonly takesFailures: true
      /** Without this, a single file fails, because a leader of 0.9.0 would not find its snapshot. */
      readonly takesFiles?: boolean
      /** gives the snapshots the mark `replaced` */
      readonly isReplaced?: boolean
    } & Storing)
  /**
   * Stores the tunnel's bytes as the file `name`, and the texts of `beside` as further files. They pass the node's disk, so they must be
   * encrypted already. Answers with a StoredSnapshot.
   */
  | ({
      readonly kind: 'store-files'
      readonly subject: StateSubject
      readonly name: string
      readonly beside: Readonly<Record<string, string>>
    } & Storing)
  /** Stores what `docker save` gives for the image's name, as IMAGE_FILE. Answers with a StoredSnapshot. */
  | ({ readonly kind: 'store-image'; readonly subject: ImageSubject } & Storing)
  /** Streams one file of a snapshot, or a tar of all files if the name is empty. The output is complete only if the command succeeds. */
  | ({ readonly kind: 'fetch-file'; readonly snapshotId: string; readonly name: string } & InRepository)
  /**
   * Makes a snapshot the complete copy `generation` of the volume with the record `id`, which `install` can use. Without `lineage`, the
   * installed volume counts as having none of the writes that it replaces. Does nothing if that copy has this snapshot already, and never
   * touches another generation. Sends `progress` notes, whose percentage refers to `sizeBytes`. Answers with a Download.
   */
  | ({
      readonly kind: 'download-volume'
      readonly snapshotId: string
      readonly sizeBytes: number
      readonly id: string
      readonly generation: number
      readonly lineage?: Lineage | undefined
      /** If there is room for the snapshot only after deleting this volume's data, the node only checks that the snapshot is readable. */
      readonly mayReplace?: RequiredVolume | undefined
      /** The node first deletes this volume's data, if it still has it. */
      readonly deletes?: RequiredVolume | undefined
      /** the source of the bind mount that gets the data; the download then lies beside it */
      readonly folder?: string | undefined
      /** The snapshot has a single file, which is to become `folder`. Not for a node below level 18. */
      readonly isFile?: boolean
      /** The node fails with FOLDER_FIXED if it has such files at `folder`. One below level 18 ignores this. */
      readonly spares?: Spared
      /** takes what is readable; see DAMAGED_SUFFIX */
      readonly isPartial?: boolean
    } & InRepository)
  /** Removes snapshots, but not their data. Succeeds only if all are gone. */
  | ({
      readonly kind: 'forget-snapshots'
      readonly ids: readonly string[]
      /** more snapshots, of which only the unreadable ones go; a node below level 18 ignores them */
      readonly ifUnreadable?: readonly string[]
    } & InRepository)
  | ({ readonly kind: 'prune-repository' } & InRepository)
  /**
   * Checks the structure, and reads one of `parts` parts of the data, counted from 1. Without `part`, it reads no data.
   * Fails with REPOSITORY_DAMAGED.
   */
  | ({ readonly kind: 'check-repository'; readonly part?: number | undefined; readonly parts: number } & InRepository)
  /** Reads all data, and takes what is damaged out of the index, so that backups store it again. */
  | ({ readonly kind: 'repair-repository' } & InRepository)
  /** Answers with the ids of the snapshots that are unreadable, or need data which the index lacks. */
  | ({ readonly kind: 'list-broken-snapshots' } & InRepository)
  /** Answers with key ids. `before` selects the keys that are older than that key; `ofUsers` leaves out the nodes' keys. */
  | ({ readonly kind: 'list-keys'; readonly before?: string; readonly ofUsers?: boolean } & InRepository)
  /** Succeeds only if the key is gone. */
  | ({ readonly kind: 'remove-key'; readonly id: string } & InRepository)
  /** Answers with the ids of the locks. */
  | ({ readonly kind: 'list-locks' } & InRepository)
  /** Removes the locks. Without `all`, it does so only if each one belongs to an ended process of this node. */
  | ({ readonly kind: 'unlock-repository'; readonly all: boolean } & InRepository)
  /** Answers with a FolderLook for each source of a bind mount, after `withinMs` at the latest. Not for a node below level 18. */
  | ({
      readonly kind: 'measure-folders'
      readonly paths: readonly string[]
      readonly maxBytes: number
      readonly withinMs: number
    } & InRepository)
  /** Answers with an AnonymousVolume for each one that has data and that a running task can write to. */
  | { readonly kind: 'list-anonymous-volumes' }
  /** Deletes the local copies that `store-volumes` has left for the next run, except those of the volumes with these names. */
  | { readonly kind: 'trim-local-copies'; readonly keep: readonly string[] }

export type BackupCommandOf<K extends BackupCommand['kind']> = Extract<BackupCommand, { kind: K }>

export interface AnonymousVolume {
  readonly taskId: string
  /** where the task mounts it */
  readonly path: string
}

export interface OpenedRepository {
  readonly id: string
  readonly isNew: boolean
  /** the id of the added key */
  readonly keyId?: string | undefined
  /** with `namesKey`: the id of the key that the password has opened */
  readonly passwordKeyId?: string | undefined
  /** for SFTP with a key: the value for `RepositoryAccess.sshHostKeys` */
  readonly sshHostKeys?: string | undefined
}

export interface StoredSnapshot {
  /** 64 hexadecimal digits */
  readonly snapshotId: string
  readonly timeMs: number
  readonly sizeBytes: number
  /** the data that the repository did not have yet, before compression */
  readonly addedBytes: number
}

export interface Download {
  /** Nothing was downloaded, because the data of `mayReplace` must be deleted first. */
  readonly needsRoom: boolean
  /** for a `folder`: its path with symbolic links resolved */
  readonly path?: string | undefined
  /** with `spares`: whether the node has files at that path */
  readonly hasFiles?: boolean | undefined
}

export interface FailedVolume {
  /** text for users */
  readonly failure: string
  /** the id of the snapshot that was kept with the mark `inconsistent` */
  readonly markedId?: string | undefined
}

export interface StoredVolumes {
  readonly pauseMs: number
  /** in the order of the command's volumes */
  readonly snapshots: readonly (StoredSnapshot | FailedVolume)[]
}
