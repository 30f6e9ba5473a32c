// A volume that a user has removed by name through a node's swarmd, as that node reports it.

/** A node reports only its latest removals. */
export const MAX_REMOVED_VOLUMES = 64

export interface RemovedVolume {
  readonly Name: string
  /** The stamp and the line of its data (volumes/lineage.ts); empty if the volume was no plain directory. */
  readonly Stamp: string
  readonly Line: string
}
