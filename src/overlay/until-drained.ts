// Decides when a task that is about to stop has finished with its connections, so that the stop cuts off no request.

import { HOLD_MAX_MS } from '../api/networks/data-plane.ts'
import { type Clock, sleep } from '../lib/time/clock.ts'
import type { DrainOptions } from './control/client.ts'
import { PausedClients } from './kernel/paused-clients.ts'
import type { Traffic } from './kernel/rule-keeper.ts'
import type { DesiredState } from './records/desired-state.ts'

export interface DrainView {
  /** undefined if the node has no data plane in the kernel any more */
  traffic(taskId: string, paused: PausedClients | undefined): Promise<Traffic> | undefined
  state(): DesiredState
  readonly clock: Clock
}

/** How often a task's connections are checked. Each check starts about five programs, so it should not run more often. */
const DRAIN_POLL_MS = 250
/**
 * While the task has not begun to answer a request, the wait lasts up to this time, even if the caller's limit is
 * shorter. It equals Docker's default stop timeout.
 */
const UNSERVED_MAX_MS = 10_000
/** The same limit while new clients wait for the task's successor. A long poll must leave the successor time to start. */
const UNSERVED_IN_GAP_MS = HOLD_MAX_MS / 2

/** Resolves when the task's connections are idle, with all requests answered and all data delivered, or after the time limit. */
export async function untilDrained(
  view: DrainView,
  { taskId, quietMs, maxMs, pauseMaxMs }: DrainOptions,
  signal: AbortSignal,
): Promise<void> {
  const { clock } = view
  const startMs = clock.nowMs()
  const paused = pauseMaxMs === undefined ? undefined : new PausedClients(clock, pauseMaxMs)
  let lastPackets: number | undefined
  let quietSinceMs = startMs
  let servedSinceMs = Number.NEGATIVE_INFINITY
  while (!signal.aborted) {
    const traffic = await view.traffic(taskId, paused)
    if (!traffic) return
    const nowMs = clock.nowMs()
    if (traffic.connections === 0 && traffic.undelivered === 0) return
    // Silence alone does not mean idle. A client that reads slowly closes its window, and then no packet flows for seconds; a stop
    // would cut off its download.
    if (traffic.packets !== lastPackets || traffic.unanswered > 0 || traffic.undelivered > 0) quietSinceMs = nowMs
    if (traffic.unserved > 0) servedSinceMs = nowMs
    lastPackets = traffic.packets
    const isServed = nowMs - servedSinceMs >= quietMs
    const longestMs = isServed
      ? maxMs
      : Math.max(maxMs, awaitsSuccessor(view.state(), taskId) ? UNSERVED_IN_GAP_MS : UNSERVED_MAX_MS)
    if (nowMs - quietSinceMs >= quietMs || nowMs - startMs >= longestMs) return
    await sleep(clock, DRAIN_POLL_MS, signal)
  }
}

/** Whether new connections to the task's service are held back until its next task runs. */
function awaitsSuccessor({ services, endpoints }: DesiredState, taskId: string): boolean {
  const held = [...services.values()].filter(({ hold }) => hold)
  return held.some(({ serviceId, networkId }) => endpoints.get(`${taskId}/${networkId}`)?.serviceId === serviceId)
}
