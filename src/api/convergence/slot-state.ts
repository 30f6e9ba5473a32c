// What the condition of a slot means for a command or a release that waits for its service.

import { parseTime } from '../../lib/time/clock.ts'
import type { TaskJson } from '../docker-json.ts'
import { withCause } from '../observe/task-cause.ts'
import type { ServiceSpec } from '../spec.ts'
import type { SlotCondition } from './slot-condition.ts'
import { errorLine, type SlotTask, slotTask } from './slot-task.ts'

const DEFAULT_DELAY_NS = 5e9
const DEFAULT_MONITOR_NS = 5e9

export type Slot = SlotCondition<SlotTask>

export function monitorNs({ UpdateConfig: config }: ServiceSpec): number {
  return config?.Monitor || DEFAULT_MONITOR_NS
}

/**
 * Whether the slot's work is done, because its last task has exited with 0. That counts as success only for
 * - jobs;
 * - services with a restart policy that limits the attempts, or that does not restart a task after exit code 0;
 * - services with a restart delay longer than the monitor period (--update-monitor): they run a command periodically.
 */
export function isDone(spec: ServiceSpec, { serving, ended }: Slot): boolean {
  return !serving && ended?.status.state === 'complete' && !ended.status.cause?.EndedByNode && mayExit(spec)
}

export function mayExit(spec: ServiceSpec): boolean {
  const { Condition, Delay = DEFAULT_DELAY_NS, MaxAttempts = 0 } = spec.TaskTemplate?.RestartPolicy ?? {}
  const isJob = spec.Mode?.ReplicatedJob !== undefined || spec.Mode?.GlobalJob !== undefined
  return isJob || (Condition || 'any') !== 'any' || MaxAttempts > 0 || Delay > monitorNs(spec)
}

export const isServingOrDone = (spec: ServiceSpec, slot: Slot): boolean =>
  slot.serving !== undefined || isDone(spec, slot)

export const isLive = ({ DesiredState: desired }: TaskJson): boolean =>
  desired === 'ready' || desired === 'running' || desired === 'complete'

export function hasEnded({ Status }: TaskJson): boolean {
  return Status.State === 'complete' || Status.State === 'failed' || Status.State === 'rejected'
}

export const newestFirst = (a: TaskJson, b: TaskJson): number =>
  parseTime(b.CreatedAt ?? '') - parseTime(a.CreatedAt ?? '') || (b.Version?.Index ?? 0) - (a.Version?.Index ?? 0)

export const errorOf = (task: TaskJson): string => errorLine(slotTask(task))

/** Why the task has ended, in one line. */
export function reasonOf(task: SlotTask): string {
  const { state, message, cause } = task.status
  if (state === 'complete')
    return withCause('exit code 0, and the restart condition "any" starts it again', cause, 'with-output')
  return errorLine(task) || (message || state).replaceAll('\n', ' ')
}
