// The fields of a task that slot-condition.ts reads. A stored task has them all; a task from the API must be converted.

import { parseTime } from '../../lib/time/clock.ts'
import type { Task, TaskStatus } from '../objects.ts'
import { withCause } from '../observe/task-cause.ts'
import type { TaskJson } from '../responses/docker-json.ts'
import { compareTaskStates } from '../spec.ts'

export interface SlotTask
  extends Pick<
    Task,
    | 'id'
    | 'nodeId'
    | 'spec'
    | 'desiredState'
    | 'startAfter'
    | 'turnAt'
    | 'failures'
    | 'origin'
    | 'isRetriedElsewhere'
    | 'createdIndex'
    | 'isStoppedWithService'
  > {
  readonly placement?: { readonly at: string }
  readonly meta: Pick<Task['meta'], 'createdAt' | 'version'>
  readonly status: Pick<
    TaskStatus,
    'state' | 'message' | 'error' | 'cause' | 'wait' | 'isNotReady' | 'isMisplaced' | 'health'
  >
}

export function slotTask(task: TaskJson): SlotTask {
  const { State, Message = '', Err = '', Cause, Wait, NotReady, Health } = task.Status
  // The API also shows warnings and notices as the error of a running task.
  const isNotice = State === 'running' && !Cause?.HealthCheck && !NotReady
  return {
    id: task.ID,
    nodeId: task.NodeID ?? '',
    spec: task.Spec ?? {},
    desiredState: task.DesiredState,
    startAfter: task.StartAfter ?? '',
    failures: task.Failures ?? 0,
    ...(task.TurnAt && { turnAt: task.TurnAt }),
    ...(task.PlacedAt && { placement: { at: task.PlacedAt } }),
    ...(task.RetriedElsewhere && { isRetriedElsewhere: true }),
    ...(task.AfterLostNode && { origin: { kind: 'restart', isAfterLostNode: true } }),
    meta: { createdAt: task.CreatedAt ?? '', version: task.Version?.Index ?? 0 },
    status: {
      state: State,
      message: Message,
      error: isNotice ? '' : Err,
      ...(Cause && { cause: Cause }),
      ...(Wait && { wait: Wait }),
      ...(NotReady && { isNotReady: true }),
      ...(Health && { health: Health }),
    },
  }
}

/** Whether nobody has told the task to stop. */
export function isWanted({ desiredState }: SlotTask): boolean {
  return compareTaskStates(desiredState, 'complete') <= 0
}

/** Whether the task is a prepared replacement whose predecessor has not yet been told to stop. */
export function isBeforeTurn({ followsPredecessor, turnAt }: Pick<Task, 'followsPredecessor' | 'turnAt'>): boolean {
  return followsPredecessor === true && turnAt === undefined
}

/** Whether the task has ended without being stopped. */
export function hasExited({ status: { state } }: SlotTask): boolean {
  return state === 'complete' || state === 'failed' || state === 'rejected'
}

/** Whether the task restarts one that has exited with 0. The task history may lack that one, but any other delay comes with a failure. */
export function followsExit0({ startAfter, failures }: SlotTask): boolean {
  return startAfter !== '' && !failures
}

/**
 * Whether the task is healthy and gets new connections. A running task with an error is about to be stopped as unhealthy. The caller must
 * check that the task's node is not down.
 */
export function serves(task: SlotTask): boolean {
  return isReady(task) && isWanted(task)
}

/** Whether the task could take connections, by its worker's last report. */
export function isReady({ status: { state, error, isNotReady } }: SlotTask): boolean {
  return state === 'running' && error === '' && !isNotReady
}

/** When the task was allowed to start, in wall time. Uses only the managers' timestamps, because workers' clocks may be wrong. */
export function startMs({ startAfter, turnAt, meta }: SlotTask): number {
  return Math.max(parseTime(startAfter || meta.createdAt), turnAt ? parseTime(turnAt) : 0)
}

/** As `startMs`, but not before the task had a node. */
export function placedStartMs(task: SlotTask): number {
  return Math.max(startMs(task), parseTime(task.placement?.at ?? task.meta.createdAt))
}

export function oldestFirst(a: SlotTask, b: SlotTask): number {
  const byIndex = (a.createdIndex ?? 0) - (b.createdIndex ?? 0)
  // The tasks of one entry have the same time, and parsing it is slow.
  if (byIndex || a.meta.createdAt === b.meta.createdAt) return byIndex || a.meta.version - b.meta.version
  return parseTime(a.meta.createdAt) - parseTime(b.meta.createdAt) || a.meta.version - b.meta.version
}

/** The task's cause and error in one line; empty if it has neither. Includes the output of a failed health check, if any. */
export function errorLine({ status }: { readonly status: Pick<TaskStatus, 'error' | 'cause'> }): string {
  return withCause(status.error, status.cause, 'with-output').replaceAll('\n', ' ')
}
