// The leader's volume commands to nodes. Each command has its own tunnel. The node answers with notes (out-of-band messages), ending with
// `done` or `failed`; the leader then closes the tunnel. The data of `send` and `receive` travels over the `link` that these commands name
// (api/links/commands.ts). Without a link, the leader relays the data between the two tunnels.

import type { Labels } from '../spec.ts'
import type { CarryCommand } from './carry.ts'
import type { Ownership } from './folder-moves.ts'
import type { Lineage } from './lineage.ts'
import type { RequiredVolume, VolumeStorage } from './record.ts'

/** A node sends a note at least this often, so that the leader can tell a long command from a dead connection. */
export const ALIVE_EVERY_MS = 5_000
export const MAX_VOLUMES_PER_NODE = 20_000

/**
 * A volume on its own node. `id` is the id of its record in the store, and also identifies its copies on other nodes. `hold` and `send`
 * refuse data that is older than `reached`.
 */
export interface SourceVolume extends RequiredVolume {
  readonly id: string
}

export type VolumeCommand =
  /**
   * Lists the node's volumes and copies, as an Inventory. If `maxSizeAgeMs` is 0, the node also checks its kept volumes (KEPT_LABEL) for
   * changed files. `history` is the current `Cluster.history.id`.
   */
  | { readonly kind: 'list'; readonly maxSizeAgeMs: number; readonly history?: string }
  /**
   * Checks that the node can give up or take these folders in a move, and changes nothing. Returns a FoundFolder for each of `folders`.
   * Fails with FOLDER_FIXED if a folder can only be copied by hand.
   */
  | {
      readonly kind: 'check-folders'
      readonly folders: readonly string[]
      /** other paths in use on the node: a symbolic link must not lead them into or out of `folders` */
      readonly others: readonly string[]
      readonly measures?: boolean
      /** the disk space that the node must have, by the name of the folder or volume that needs it */
      readonly neededBytes?: Readonly<Record<string, number>>
    }
  /** Returns a MeasuredData for each of these volumes or folders, and changes nothing. Fails with VOLUME_MISSING. */
  | { readonly kind: 'measure'; readonly volumes: readonly RequiredVolume[] }
  /** Runs a shell command in one container that writes to the volume. */
  | { readonly kind: 'hook'; readonly name: string; readonly command: string }
  /**
   * Freezes the volumes: their files do not change from the node's `held` note until the leader's `release` note. Returns the length of the
   * pause in milliseconds. If `maxPauseMs` is 0, no container may be writing to the volumes; otherwise writers are paused until `send` has
   * read all volumes. `holders` and `history` are recorded in the lineages.
   */
  | {
      readonly kind: 'hold'
      readonly volumes: readonly SourceVolume[]
      readonly maxPauseMs: number
      readonly holders?: readonly string[]
      readonly history?: string
      /** Set if the files become no copy of these volumes, so that the lineages stay as they are. */
      readonly keepsLineages?: boolean
      /**
       * Set if other nodes freeze volumes at the same moment. The node sends `locked` when nothing else can delay its pause, and waits for
       * the leader's note `pause`. The pause lasts at least until the volumes' `send` commands arrive.
       */
      readonly isJoint?: boolean
    }
  /**
   * Sends the note `changes`, and then the volume's files. `sinceMs` is the value from the receiver's note `ready`. With `isMove`, the
   * command fails if a container that is not a task can write to the volume.
   */
  | {
      readonly kind: 'send'
      readonly volume: SourceVolume
      readonly sinceMs: number
      readonly isMove?: boolean
      /** For a single file: its name in the receiver's volume. */
      readonly fileName?: string
      readonly link?: string
    }
  /**
   * Receives files into the node's unfinished copy of the volume. To start that copy, the node may overwrite a complete copy whose
   * generation is below `keep`, if a later copy has all its writes. With `isLive`, the volume may change during the transfer, because no
   * `hold` is in effect. With `pauses`, containers are paused during the transfer, so the node prepares as much as it can before it sends
   * `ready`.
   */
  | {
      readonly kind: 'receive'
      readonly volume: SourceVolume
      readonly keep: number
      readonly isLive: boolean
      readonly link?: string
      readonly pauses?: boolean
      /** For a folder, whose `id` is its `arrivalId`. Missing folders above it are created like `parents`. */
      readonly folder?: { readonly isFile: boolean; readonly parents: readonly Ownership[] }
    }
  /**
   * Marks the unfinished copy as complete. If it is empty and the previous copy is not, the previous copy becomes a kept volume
   * (EMPTIED_SUFFIX), and the command returns true.
   */
  | { readonly kind: 'seal'; readonly id: string; readonly generation: number }
  /**
   * Turns a complete copy into the volume, and returns its lineage. Existing data under the volume's name is renamed to `keepAs`. With
   * `isKept`, the copy only becomes a kept volume, which preserves data under another name (KEPT_LABEL), and starts no new branch. The
   * command is idempotent.
   */
  | {
      readonly kind: 'install'
      readonly volume: SourceVolume
      readonly generation: number
      readonly labels: Labels
      readonly keepAs: string
      readonly isKept?: boolean
      readonly replaces?: readonly Lineage[]
      readonly history?: string
    }
  /** Makes `volume` the valid data under `name`, superseding `replaces`. Existing data under that name is renamed to `keepAs`. */
  | {
      readonly kind: 'choose'
      readonly volume: RequiredVolume
      readonly name: string
      readonly keepAs: string
      readonly replaces: readonly Lineage[]
      readonly history: string
    }
  /**
   * Renames the volume to `keepAs`, but only if the volume on the node has the stamp in `volume`. A folder has no stamp of its own: with
   * one, it is renamed only if the move with that id has installed it. The command is idempotent.
   */
  | { readonly kind: 'rename'; readonly volume: RequiredVolume; readonly keepAs: string }
  | { readonly kind: 'remove'; readonly name: string }
  /** Deletes the node's copies of a volume: all of them, or only those whose writes are all contained in `coveredBy`. */
  | { readonly kind: 'drop'; readonly id: string; readonly coveredBy?: Lineage | undefined }
  | CarryCommand

export type Command<K extends VolumeCommand['kind']> = Extract<VolumeCommand, { kind: K }>

export type VolumeNote =
  | { readonly kind: 'alive' }
  | { readonly kind: 'locked' }
  | { readonly kind: 'pause' }
  | { readonly kind: 'held' }
  | { readonly kind: 'release' }
  /**
   * The receiver is ready. Its copy has all changes before `sinceMs` on the sender's clock; 0 if it does not know what the copy has.
   * `copied` has the lineages of its complete copies of the volume.
   */
  | { readonly kind: 'ready'; readonly sinceMs: number; readonly copied: readonly Lineage[] }
  | ({ readonly kind: 'changes' } & Changes)
  | ({ readonly kind: 'progress' } & Progress)
  | { readonly kind: 'done'; readonly result?: unknown }
  | { readonly kind: 'failed'; readonly code: string; readonly message: string }

/** The files whose content must be compared even if their size and modification time are unchanged. */
export interface Changes {
  /** relative paths, each followed by a zero byte; undefined: all files */
  readonly paths: Uint8Array | undefined
  /** Tells a 0.9.0 receiver that `paths` includes the files below renamed folders. */
  readonly seesRenames?: true
  /** Set if the sender compares large files block by block (worker/volumes/blocks/frames.ts). */
  readonly blocksFormat?: number
  /** the time up to which this transfer covers changes; it becomes the `sinceMs` of the next transfer */
  readonly untilMs: number
  /** the lineage that the copy gets; only set while the volume is frozen */
  readonly lineage?: Lineage | undefined
}

export interface MeasuredData {
  readonly isFile: boolean
  /** -1 if measuring takes too long */
  readonly diskBytes: number
}

export interface Progress {
  readonly bytes: number
  /** how much of the transfer is done, from 0 to 100 */
  readonly percent: number
}

export interface Inventory {
  readonly volumes: readonly FoundVolume[]
  /** the node's copies, grouped by volume record; an unfinished copy has no generation */
  readonly copies: readonly FoundCopies[]
  /** why the node cannot send or receive volumes; empty if it can */
  readonly problem: string
  /** rsync's version */
  readonly rsync: string
  readonly hasReflinks: boolean
  /** Tells a 0.9.0 leader that the node compares large files block by block. */
  readonly comparesBlocks?: true
  readonly freeBytes: number
  readonly folderWriters?: readonly FolderWriter[]
}

/** The last task of a replica that has started on a folder with files. */
export interface FolderWriter {
  readonly path: string
  readonly service: string
  readonly slot: number
  /** the task's `createdIndex` */
  readonly index: number
}

export interface FoundVolume extends RequiredVolume {
  readonly storage: VolumeStorage
  readonly labels: Labels
  readonly isEmpty: boolean
  /** the volume's size; -1 if unknown */
  readonly sizeBytes: number
  /** the lineage on the node's disk; undefined if the volume is not a plain directory */
  readonly lineage?: Lineage | undefined
  /** size of the recently changed files, which a copy must read while writers are paused; undefined if not measured */
  readonly busyBytes?: number | undefined
}

export interface FoundCopies {
  readonly id: string
  readonly generations: readonly number[]
  /** the time and lineage of each generation of the copies */
  readonly details: readonly { readonly takenAt: string; readonly lineage?: Lineage | undefined }[]
}

/** The suffix in the name of a kept volume (see KEPT_LABEL) that was created from a copy. */
export const KEPT_COPY_SUFFIX = '-copy'

/**
 * The suffix in the name of a kept volume that has the last files of an emptied volume. It has no timestamp, so that a volume which is
 * often empty, such as a queue, cannot fill the disk.
 */
export const EMPTIED_SUFFIX = '.emptied'

/** The name for replaced data, such as `shop_data.lost-20260301-120000`. */
export function keptName(name: string, why: 'moved' | 'lost' | 'unused' | 'replaced', time: string): string {
  return `${name.slice(0, 220)}.${why}-${time.slice(0, 19).replace(/[-:]/g, '').replace('T', '-')}`
}
