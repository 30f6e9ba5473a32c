// The one word in which the orchestrator's rules describe a task.

import { serves } from '../../api/convergence/slot-task.ts'
import type { Task } from '../../api/objects.ts'
import { hasEnded, hasNoNode, isLive, isRunning } from '../tasks/slots.ts'
import type { ServicePlan } from './service-plan.ts'

export type State =
  /** It gets new connections. */
  | 'up'
  /** It runs, but fails its health check. */
  | 'unready'
  | 'starting'
  /** The scheduler has found no node for it. */
  | 'unplaced'
  /** Its node is down, so it may or may not run. */
  | 'unknown'
  /** It has ended, or was told to. */
  | 'down'

export function stateOf(plan: ServicePlan, task: Task): State {
  if (hasEnded(task) || !isLive(task)) return 'down'
  if (plan.hasLostNode(task)) return 'unknown'
  if (isRunning(task)) return serves(task) ? 'up' : 'unready'
  return hasNoNode(task) ? 'unplaced' : 'starting'
}

export function runs(state: State): boolean {
  return state === 'up' || state === 'unready'
}
