// Decides the state of one slot from its tasks, for all commands that wait for a service. A slot is the place of one
// replica: if its task ends, a new task takes the same slot. In a global service, each node counts as a slot.

import { parseTime } from '../../lib/clock.ts'
import type { TaskJson } from '../docker-json.ts'
import { withCause } from '../observe/task-cause.ts'
import type { ServiceSpec } from '../spec.ts'

/** After this many failures in a row a command stops waiting, because the next task would probably fail too. */
export const FAILURES_TO_GIVE_UP = 3
const DEFAULT_DELAY_NS = 5e9
const DEFAULT_MONITOR_NS = 5e9

export type SlotState =
  /** A task is starting or will start. */
  | { readonly kind: 'coming' }
  | { readonly kind: 'running' }
  /** The task has ended with success. Its replacement, if any, starts only after the restart delay. */
  | { readonly kind: 'complete' }
  /** The task has failed, and the restart policy does not allow another task. */
  | { readonly kind: 'given up'; readonly reason: string }
  /** The last `times` tasks of the slot have all failed, or have ended although the service should always run. */
  | { readonly kind: 'failing'; readonly how: 'failed' | 'ended'; readonly reason: string; readonly times: number }

export interface SlotRules {
  /** The service should always run, so a task that ends with exit code 0 is a failure too. */
  readonly runsForGood: boolean
  /**
   * Ids of the tasks that had ended before the command began to wait. Their failures count only if a newer task fails
   * too.
   */
  readonly before: ReadonlySet<string>
}

export function monitorNs({ UpdateConfig: config }: ServiceSpec): number {
  return config?.Monitor || DEFAULT_MONITOR_NS
}

/**
 * Whether the service should always run, so that exit code 0 counts as a failure too. This is false for
 * - jobs;
 * - services with a restart policy that limits the attempts, or that does not restart a task after exit code 0;
 * - services with a restart delay longer than the monitor period (--update-monitor): they run a command periodically.
 */
export function runsForGood(spec: ServiceSpec): boolean {
  const { Condition, Delay = DEFAULT_DELAY_NS, MaxAttempts = 0 } = spec.TaskTemplate?.RestartPolicy ?? {}
  const isJob = spec.Mode?.ReplicatedJob !== undefined || spec.Mode?.GlobalJob !== undefined
  return !isJob && (Condition || 'any') === 'any' && MaxAttempts === 0 && Delay <= monitorNs(spec)
}

export const isThere = ({ kind }: SlotState): boolean => kind === 'running' || kind === 'complete'

/** @param tasks those tasks of the slot that match the service's current spec */
export function slotState(tasks: readonly TaskJson[], { runsForGood, before }: SlotRules): SlotState {
  const live = tasks.filter(isLive)
  if (live.some(({ Status, DesiredState }) => Status.State === 'running' && DesiredState !== 'ready')) {
    return { kind: 'running' }
  }
  const [last, ...earlier] = tasks.filter(hasEnded).toSorted(newestFirst)
  if (!last) return { kind: 'coming' }
  const isSuccess = ({ Status }: TaskJson) => Status.State === 'complete' && !runsForGood
  if (isSuccess(last)) return { kind: 'complete' }
  // The managers create a slot's next task in the same transaction that shuts down the last one. So if the slot has no
  // live task now, it will get none.
  if (live.length === 0 && last.DesiredState === 'shutdown') return { kind: 'given up', reason: reasonOf(last) }
  const successAt = earlier.findIndex(isSuccess)
  const times = 1 + (successAt < 0 ? earlier.length : successAt)
  if (times < FAILURES_TO_GIVE_UP || before.has(last.ID)) return { kind: 'coming' }
  return { kind: 'failing', how: last.Status.State === 'complete' ? 'ended' : 'failed', reason: reasonOf(last), times }
}

export const isLive = ({ DesiredState: desired }: TaskJson): boolean =>
  desired === 'ready' || desired === 'running' || desired === 'complete'

export function hasEnded({ Status }: TaskJson): boolean {
  return Status.State === 'complete' || Status.State === 'failed' || Status.State === 'rejected'
}

export const newestFirst = (a: TaskJson, b: TaskJson): number =>
  parseTime(b.CreatedAt ?? '') - parseTime(a.CreatedAt ?? '') || (b.Version?.Index ?? 0) - (a.Version?.Index ?? 0)

/** The task's error in one line, led by its cause; empty if it has neither. It quotes a health check's output if the task has that. */
export function errorOf({ Status }: TaskJson): string {
  return withCause(Status.Err ?? '', Status.Cause, 'with-output').replaceAll('\n', ' ')
}

function reasonOf(task: TaskJson): string {
  const { State, Message, Cause } = task.Status
  if (State === 'complete')
    return withCause('exit code 0, and the restart condition "any" starts it again', Cause, 'with-output')
  return errorOf(task) || (Message || State).replaceAll('\n', ' ')
}
