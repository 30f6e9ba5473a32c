// What the leader tells nodes to do with volumes. Each command has its own tunnel. The node answers with notes, of which `done` or `failed`
// is the last; the leader then closes the tunnel. The bytes of `send` and `receive` travel on the `link` that these commands name
// (api/links/commands.ts). Without one, the leader passes them between the two tunnels.

import type { Labels } from '../spec.ts'
import type { Lineage } from './lineage.ts'
import type { RequiredVolume, VolumeStorage } from './record.ts'

/** A node sends a note at least this often, so that the leader can tell a long command from a dead connection. */
export const ALIVE_EVERY_MS = 5_000
export const MAX_VOLUMES_PER_NODE = 20_000

/** A volume on the node that has it. `id` is the record's, and names the volume's copies on other nodes. */
export interface SourceVolume extends RequiredVolume {
  readonly id: string
}

export type VolumeCommand =
  /** Answers with an Inventory. With a `maxSizeAgeMs` of 0, the node also looks for changed files. `history`: see `Cluster.history`. */
  | { readonly kind: 'list'; readonly maxSizeAgeMs: number; readonly history?: string }
  /** Runs a shell command in one container that writes to the volume. */
  | { readonly kind: 'hook'; readonly name: string; readonly command: string }
  /**
   * Keeps the volumes unchanged from the node's note `held` to the leader's note `release`, and answers with the length of the pause in
   * milliseconds. With a `maxPauseMs` of 0, no container may write to the volumes; with more, the pause ends as soon as `send` has read them all.
   * `holders` and `history` go into the lineages.
   */
  | {
      readonly kind: 'hold'
      readonly volumes: readonly SourceVolume[]
      readonly maxPauseMs: number
      readonly holders?: readonly string[]
      readonly history?: string
    }
  /** Sends the note `changes`, then the files. `sinceMs` comes from the receiver's note `ready`. `isMove`: only tasks may write to the volume. */
  | {
      readonly kind: 'send'
      readonly volume: SourceVolume
      readonly sinceMs: number
      readonly isMove?: boolean
      readonly link?: string
    }
  /**
   * Updates the node's unfinished copy. Generations before `keep` may be reused for it, if a later one covers them. `isLive`: the volume is
   * not held. `pauses`: containers will wait for this pass, so the node does what it can before its note `ready`.
   */
  | {
      readonly kind: 'receive'
      readonly volume: SourceVolume
      readonly keep: number
      readonly isLive: boolean
      readonly link?: string
      readonly pauses?: boolean
    }
  /** Turns the unfinished copy into a whole one. */
  | { readonly kind: 'seal'; readonly id: string; readonly generation: number }
  /**
   * Turns a whole copy into the volume, and answers with its lineage. Other data under that name is kept as `keepAs`. With `isKept`,
   * the copy becomes a kept volume and begins no branch. Idempotent.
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
  /** Makes the data of `volume` the one that replaces others, under the name `name`. Other data under that name is kept as `keepAs`. */
  | {
      readonly kind: 'choose'
      readonly volume: RequiredVolume
      readonly name: string
      readonly keepAs: string
      readonly replaces: readonly Lineage[]
      readonly history: string
    }
  /** Renames the volume if it has this stamp. Idempotent. */
  | { readonly kind: 'rename'; readonly volume: RequiredVolume; readonly keepAs: string }
  | { readonly kind: 'remove'; readonly name: string }
  /** Deletes the copies of a volume on the node: all, or those that `coveredBy` covers. */
  | { readonly kind: 'drop'; readonly id: string; readonly coveredBy?: Lineage | undefined }

export type Command<K extends VolumeCommand['kind']> = Extract<VolumeCommand, { kind: K }>

export type VolumeNote =
  | { readonly kind: 'alive' }
  | { readonly kind: 'held' }
  | { readonly kind: 'release' }
  /** The copy has all changes before `sinceMs` on the sender's clock; 0: the receiver knows nothing about the copy. */
  | { readonly kind: 'ready'; readonly sinceMs: number }
  | ({ readonly kind: 'changes' } & Changes)
  | ({ readonly kind: 'progress' } & Progress)
  | { readonly kind: 'done'; readonly result?: unknown }
  | { readonly kind: 'failed'; readonly code: string; readonly message: string }

/** The files whose content has to be compared even if size and time are equal. */
export interface Changes {
  /** relative paths, each followed by a zero byte; undefined: all files */
  readonly paths: Uint8Array | undefined
  /** absent from an older sender, whose `paths` lack the files below renamed folders */
  readonly seesRenames?: boolean
  /** The sender offers to compare large files block by block (worker/volumes/blocks/frames.ts). An older receiver ignores that. */
  readonly blocksFormat?: number
  /** the `sinceMs` of the next transfer */
  readonly untilMs: number
  /** of the copy; only while the volume is held */
  readonly lineage?: Lineage | undefined
}

export interface Progress {
  readonly bytes: number
  /** 0 to 100 */
  readonly percent: number
}

export interface Inventory {
  readonly volumes: readonly FoundVolume[]
  /** the node's copies, by record; an unfinished copy has no generation */
  readonly copies: readonly FoundCopies[]
  /** why the node cannot send or receive volumes; empty if it can */
  readonly problem: string
  /** rsync's version */
  readonly rsync: string
  readonly hasReflinks: boolean
  /** see `Changes.blocksFormat`; absent from an older node */
  readonly comparesBlocks?: boolean
  readonly freeBytes: number
}

export interface FoundVolume extends RequiredVolume {
  readonly storage: VolumeStorage
  readonly labels: Labels
  readonly isEmpty: boolean
  /** -1 if unknown */
  readonly sizeBytes: number
  /** undefined if the node's swarmd is too old, or the volume is no plain directory */
  readonly lineage?: Lineage | undefined
  /** the size of the files that have just changed, which a copy reads during its pause; undefined if not measured */
  readonly busyBytes?: number | undefined
}

export interface FoundCopies {
  readonly id: string
  readonly generations: readonly number[]
  /** one for each generation; an older swarmd sends none */
  readonly details?: readonly { readonly takenAt: string; readonly lineage?: Lineage | undefined }[] | undefined
}

/** Ends the name of a kept volume that was made of a copy. */
export const KEPT_COPY_SUFFIX = '-copy'

/** The name for replaced data, such as `shop_data.lost-20260301-120000`. */
export function keptName(name: string, why: 'moved' | 'lost' | 'unused' | 'replaced', time: string): string {
  return `${name.slice(0, 220)}.${why}-${time.slice(0, 19).replace(/[-:]/g, '').replace('T', '-')}`
}
