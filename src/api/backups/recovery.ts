// What a cluster remembers of `backup recover`. The recovered cluster has the id of the original, which may still be alive and write to the
// same repository. So each snapshot names its writer, and neither cluster lists, restores or prunes what the other has written since.

export interface Recovery {
  /** when the cluster was recovered, and when the state was stored from which it began (RFC 3339) */
  readonly at: string
  readonly stateTakenAt: string
  /** A rehearsal sends no notification, runs no schedule, orders no certificate and writes nothing to the repository. */
  readonly isRehearsal: boolean
  /** the name of this cluster in the tags of its snapshots; each recovery chooses a new one */
  readonly writer: string
  /** the first `Cluster.history.id` of the recovered cluster; undefined until that history has begun */
  readonly history?: string
  /** the clusters that this one descends from; their snapshots up to `untilMs` are its history too */
  readonly ancestors: readonly { readonly writer: string; readonly untilMs: number }[]
  /** the host names of the former nodes that had a volume of a global service, by node id */
  readonly hostnames?: Readonly<Record<string, string>>
  /** The stored images, and the stacks or ids of the services that used each. Nodes may get such an image from a manager. */
  readonly images: readonly { readonly name: string; readonly owners: readonly string[] }[]
  /** for users: what the recovery could not bring back, and what to do */
  readonly notices: readonly string[]
}

/** An image in the repository. The list of them is part of the encrypted state, so a worker cannot put another image in its place. */
export interface StoredImage {
  readonly name: string
  /** the image's id on the engine that has stored it, and its `fingerprint` */
  readonly id: string
  readonly fingerprint: string
  readonly snapshotId: string
  /** No manager had the image, and its name does not prove its content. A recovery loads it only if the user asks for that. */
  readonly isUnverified?: true
  /** The node has verified that the archive contains all layers. An image that 0.4.0 has stored lacks this. */
  readonly isWhole?: true
}

export function writerOf(recovery: Recovery | undefined, clusterId: string): string {
  return recovery?.writer ?? clusterId
}

/** Whether a snapshot with this cluster's id belongs to its history. */
export function isOwnSnapshot(
  snapshot: { readonly writer: string; readonly timeMs: number },
  recovery: Recovery | undefined,
  clusterId: string,
): boolean {
  if (snapshot.writer === writerOf(recovery, clusterId)) return true
  return (recovery?.ancestors ?? []).some(
    ({ writer, untilMs }) => writer === snapshot.writer && snapshot.timeMs <= untilMs,
  )
}
