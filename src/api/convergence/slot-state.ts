// What the condition of a slot means for a command or a release that waits for its service.

import { parseTime } from '../../lib/time/clock.ts'
import { hasJobMode } from '../object-facts.ts'
import { withCause } from '../observe/task-cause.ts'
import type { TaskJson } from '../responses/docker-json.ts'
import type { ServiceSpec } from '../spec.ts'
import { type ExitMeaning, exitMeaning } from './exit-meaning.ts'
import { RECOVERY_MS } from './failure-series.ts'
import type { SlotCondition } from './slot-condition.ts'
import { errorLine, followsExit0, type SlotTask } from './slot-task.ts'

const DEFAULT_MONITOR_NS = 5e9

export type Slot = SlotCondition<SlotTask>

export function monitorNs({ UpdateConfig: config }: ServiceSpec): number {
  return config?.Monitor || DEFAULT_MONITOR_NS
}

/** Whether the slot's work is done, because its last task has exited with 0, as its restart policy expects. */
export function isDone(spec: ServiceSpec, { task, serving, ended }: Slot): boolean {
  if (serving) return false
  if (!ended) return followsExit0(task) && isPeriodic(spec)
  return ended.status.state === 'complete' && !ended.status.cause?.EndedByNode && mayExit(spec)
}

export function mayExit(spec: ServiceSpec): boolean {
  return meaningOf(spec) !== 'unexpected'
}

export function isPeriodic(spec: ServiceSpec): boolean {
  return meaningOf(spec) === 'periodic'
}

/** A delay of a minute or more is long with any monitor period. */
function meaningOf(spec: ServiceSpec): ExitMeaning {
  return exitMeaning(spec.TaskTemplate, hasJobMode(spec), Math.min(monitorNs(spec) / 1e6, RECOVERY_MS - 1))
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

export const errorOf = ({ Status: { Err = '', Cause } }: TaskJson): string =>
  errorLine({ status: { error: Err, ...(Cause && { cause: Cause }) } })

/** Why the task has ended, in one line. */
export function reasonOf(task: SlotTask): string {
  const { state, message, cause } = task.status
  if (state === 'complete')
    return withCause('exit code 0, and the restart condition "any" starts it again', cause, 'with-output')
  return errorLine(task) || (message || state).replaceAll('\n', ' ')
}
