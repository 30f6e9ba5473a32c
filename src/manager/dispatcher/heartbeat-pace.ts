// Tells workers when to send their next heartbeat. A lone heartbeat costs the leader several times as much as one in a batch, because the
// process must wake up for it. So workers send heartbeats in groups, at times that the leader chooses. Most of the remaining cost is the
// reply, so in a large cluster most heartbeats get none.

import type { HeartbeatPace } from '../../api/messages/dispatcher.ts'
import { TIMES, timesAt } from '../../api/times.ts'
import { untilMultipleMs } from '../../lib/time/clock.ts'

const SMALL_CLUSTER_WORKERS = 500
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
  if (periodMs < TIMES.leastPacedPeriodMs) return undefined
  const largeMs = Math.min(timesAt(periodMs).longestPaceMs, TIMES.paceMs.perThousand * Math.round(workers / 1_000))
  const pauseMs = workers <= SMALL_CLUSTER_WORKERS ? TIMES.paceMs.small : largeMs
  const betweenGroupsMs = pauseMs / Math.ceil(workers / GROUP_SIZE)
  const nextMs = Math.ceil(pauseMs - betweenGroupsMs + untilMultipleMs(nowMs, betweenGroupsMs))
  return isLarge ? { nextMs, quietMs: pauseMs } : { nextMs }
}
