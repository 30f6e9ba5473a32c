// Tells workers when to send their next heartbeat. A lone heartbeat costs the leader several times as much as one in a batch, because the
// process must wake up for it. So workers send heartbeats in groups, at times that the leader chooses. Most of the remaining cost is the
// reply, so in a large cluster most heartbeats get none.

import type { HeartbeatPace } from '../../api/dispatcher.ts'
import { untilMultipleMs } from '../../lib/time/clock.ts'

/**
 * The pause between two heartbeats of a worker: fixed in a small cluster, and per thousand workers in a larger one. A longer pause delays
 * the detection of a lost node, so it is at most half the heartbeat period.
 */
const PAUSE_MS = { small: 2_000, perThousand: 2_500 } as const
const SMALL_CLUSTER_WORKERS = 500
/**
 * The leader sets the pace only if the heartbeat period is at least this long. With a shorter period, a late heartbeat would have too
 * little margin, so workers keep their own, faster pace.
 */
const LEAST_PERIOD_MS = 5_000
/**
 * The most workers that send their heartbeats at the same time. The limit matters because the leader does nothing else while it answers a
 * group.
 */
const GROUP_SIZE = 100

/** When a worker should send its next heartbeat; undefined if it should keep its own pace. */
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
