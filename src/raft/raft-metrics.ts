// Counters of a RaftNode, for the metrics exporter.

import { Histogram } from '../lib/collections/histogram.ts'

/** upper bounds of the histogram's buckets, in milliseconds */
const SYNC_BUCKETS_MS: readonly number[] = [0.25, 0.5, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024]

/** All counters start at 0 when the process starts. */
export interface RaftMetrics {
  /** durations of synced writes; one write may contain many entries */
  readonly sync: Histogram
  proposals: number
  /** elections that this node has started */
  campaigns: number
  /** changes of the leader that this node has seen */
  leaderChanges: number
  snapshotsTaken: number
  /** time to take a snapshot of this node's own state, until it is durable */
  readonly snapshot: Histogram
  snapshotsSent: number
  snapshotsReceived: number
  messagesSent: number
}

export function newRaftMetrics(): RaftMetrics {
  return {
    sync: new Histogram(SYNC_BUCKETS_MS),
    proposals: 0,
    campaigns: 0,
    leaderChanges: 0,
    snapshotsTaken: 0,
    snapshot: new Histogram(),
    snapshotsSent: 0,
    snapshotsReceived: 0,
    messagesSent: 0,
  }
}
