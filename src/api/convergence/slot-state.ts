// What the condition of a slot means for a command or a release that waits for its service.

import { parseTime } from '../../lib/time/clock.ts'
import type { TaskJson } from '../docker-json.ts'
import { hasJobMode } from '../object-facts.ts'
import { withCause } from '../observe/task-cause.ts'
import type { ServiceSpec } from '../spec.ts'
import { exitMeaning } from './exit-meaning.ts'
import type { SlotCondition } from './slot-condition.ts'
import { errorLine, type SlotTask } from './slot-task.ts'

const DEFAULT_MONITOR_NS = 5e9

export type Slot = SlotCondition<SlotTask>

export function monitorNs({ UpdateConfig: config }: ServiceSpec): number {
  return config?.Monitor || DEFAULT_MONITOR_NS
}

/** Whether the slot's work is done, because its last task has exited with 0, as its restart policy expects. */
export function isDone(spec: ServiceSpec, { serving, ended }: Slot): boolean {
  return !serving && ended?.status.state === 'complete' && !ended.status.cause?.EndedByNode && mayExit(spec)
}

export function mayExit(spec: ServiceSpec): boolean {
  return exitMeaning(spec.TaskTemplate, hasJobMode(spec), monitorNs(spec) / 1e6) !== 'unexpected'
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
