// Tells workers when to send their next heartbeat. A single heartbeat costs the leader several times as much as one among many, because
// it has to wake up for it. So workers beat in groups, at times that the leader chooses. The answer is the larger part of the rest, so
// in a large cluster most heartbeats get none.

import type { HeartbeatPace } from '../../api/dispatcher.ts'
import { untilMultipleMs } from '../../lib/time/clock.ts'

/** A longer pause delays the news of a lost node, so it grows only with the cluster, and to half the period at most. */
const PAUSE_MS = { small: 2_000, perThousand: 2_500 } as const
const SMALL_CLUSTER_WORKERS = 500
/** With a shorter period, a late heartbeat would have too little time, so workers keep their own, faster pace. */
const LEAST_PERIOD_MS = 5_000
/** Other work waits while the leader answers a group. */
const GROUP_SIZE = 100

/** undefined: the worker keeps its own pace */
export function heartbeatPace(
  nowMs: number,
  periodMs: number,
  workers: number,
  isLarge: boolean,
): HeartbeatPace | undefined {
  if (periodMs < LEAST_PERIOD_MS) return undefined
  const largeMs = Math.min(periodMs / 2, PAUSE_MS.perThousand * Math.round(workers / 1_000))
  const pauseMs = workers <= SMALL_CLUSTER_WORKERS ? PAUSE_MS.small : largeMs
  const betweenGroupsMs = pauseMs / Math.ceil(workers / GROUP_SIZE)
  const nextMs = Math.ceil(pauseMs - betweenGroupsMs + untilMultipleMs(nowMs, betweenGroupsMs))
  return isLarge ? { nextMs, quietMs: pauseMs } : { nextMs }
}
