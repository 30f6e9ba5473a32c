// The restarts that a worker has made without a leader, and what such a node says about itself.

import { countText } from '../../lib/text/count-text.ts'
import type { TaskState } from '../spec.ts'

export interface OwnRestarts {
  readonly count: number
  /** how often the task had failed in a row before the last restart */
  readonly failures: number
  /** the times of the last LIMITS.restartTimes restarts, the oldest first (RFC 3339, the node's clock) */
  readonly times: readonly string[]
  /** why the container had ended before the last restart; it quotes no health check */
  readonly reason: string
}

/**
 * The phases of a task from the exit of its container until it serves again. Its state stays `running`, and it has an error.
 * - `stopping`: the last restart has failed, and the container must end first.
 * - `failed`, `complete`: the container has ended. The task gets this state as soon as a leader answers.
 * - `with-owner`: the task waits for the restart of the task whose network it shares.
 * - `starting`: the container is not healthy yet, or does not listen yet.
 */
export const RESTART_PHASES = ['stopping', 'failed', 'complete', 'with-owner', 'starting'] as const
export type RestartPhase = (typeof RESTART_PHASES)[number]

/** The answer of `GET /swarmd/node-status`. */
export interface NodeStatusJson {
  /** what this node waits for while it starts, such as "its Docker Engine" */
  readonly WaitsFor?: string
  /** since when this node has no session (RFC 3339), at most since the start of its swarmd; absent while it has one */
  readonly NoLeaderSince?: string
  /** whether this node resumes its tasks after a boot without a leader; always set with `NoLeaderSince` */
  readonly Resumes?: boolean
  /** the tasks that the last leader wanted to run here */
  readonly Tasks: readonly NodeTaskJson[]
}

export interface NodeTaskJson {
  readonly ID: string
  readonly Name: string
  /** `restarting`: the task has a restart phase */
  readonly State: TaskState | 'restarting'
  readonly Since: string
  readonly Restarts: number
  /** the task's error, or else the reason for its last restart; may be empty */
  readonly Error: string
  /** only for a task whose container has ended: why this node does not restart it */
  readonly NotRestarted?: string
  /** when this node has last resumed the task after a boot (RFC 3339) */
  readonly ResumedAt?: string
}

/** A notice for users; empty without restarts. `service ps` shows only its first 30 characters. */
export function restartsText(restarts: OwnRestarts | undefined): string {
  return restarts
    ? `restarted ${countText(restarts.count, 'time')} by its node, which had no leader: ${restarts.reason}`
    : ''
}
