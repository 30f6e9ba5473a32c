// Tells workers when to send their next heartbeat. A single heartbeat costs the leader several times as much as one among many, because
// it has to wake up for it. So workers beat in groups, at times that the leader chooses.

import { untilMultipleMs } from '../../lib/clock.ts'

/** It does not grow with the period, because a fenced task counts its time from the last answered heartbeat. */
const PAUSE_MS = { small: 2_000, large: 2_500 } as const
const SMALL_CLUSTER_WORKERS = 500
/** With a shorter period, a late heartbeat would have too little time, so workers keep their own, faster pace. */
const LEAST_PERIOD_MS = 5_000
/** Other work waits while the leader answers a group. */
const GROUP_SIZE = 100

/** The `nextMs` of a `heartbeat-ack`. */
export function nextHeartbeatMs(nowMs: number, periodMs: number, workers: number): number | undefined {
  if (periodMs < LEAST_PERIOD_MS) return undefined
  const pauseMs = workers <= SMALL_CLUSTER_WORKERS ? PAUSE_MS.small : PAUSE_MS.large
  const betweenGroupsMs = pauseMs / Math.ceil(workers / GROUP_SIZE)
  return Math.ceil(pauseMs - betweenGroupsMs + untilMultipleMs(nowMs, betweenGroupsMs))
}
