// What a node finds in the source of a bind mount, before backups include it without a label.

/** Above this size, the user has to choose by a label. The lengths of the files count, because restic reads holes too. */
export const MAX_DEFAULT_BYTES = 50 * 1024 ** 3

export type FolderLook =
  | { readonly kind: 'data'; readonly sizeBytes: number }
  /** The folder has no entries, or does not exist. */
  | { readonly kind: 'empty' }
  /** The node has stopped at this size, because the time was over, or the size was above its limit. */
  | { readonly kind: 'unfinished'; readonly sizeBytes: number }
  /** `unstorable`: no backup may include it. `failed`: the node could not read it. */
  | { readonly kind: 'unstorable' | 'failed'; readonly reason: string }

export function isTooLarge(look: FolderLook | undefined): boolean {
  return (look?.kind === 'data' || look?.kind === 'unfinished') && look.sizeBytes > MAX_DEFAULT_BYTES
}
