// Decides what happens to a task while the engine does not answer. Then only the kernel shows whether a container runs, and its exit code
// is unknown. Pure.

import { endsWithExit } from '../../api/convergence/exit-meaning.ts'
import { writesToMount } from '../../api/object-facts.ts'
import type { Task, TaskStatus } from '../../api/objects.ts'
import { compareTaskStates, isTerminal, isToRun } from '../../api/spec.ts'
import type { EngineLoss, ObservedContainer } from '../executor.ts'

export interface LastKnown {
  readonly taskId: string
  /** the assigned task; undefined if the managers no longer list it */
  readonly task: Task | undefined
  readonly status: TaskStatus
  /** the container as the engine last reported it */
  readonly container: ObservedContainer | undefined
  /** true if the engine may have been asked to start the container, also by an earlier worker */
  readonly hasTriedStart: boolean
  /** true if the container of a `pre_start` step may exist */
  readonly hasStep: boolean
}

/**
 * What becomes of a task without the engine. `unsettled`: its program runs, may run, or may have completed, so the worker waits. `idle`:
 * nothing of the task runs, and there is no status to report. The other values are the state in which the task ends.
 */
export type Outcome = 'unsettled' | 'idle' | 'shutdown' | 'failed' | 'rejected'

export const PROCESS_GONE = 'the container has ended, and the Docker Engine does not tell how'
export const NOT_STARTED = 'the Docker Engine does not answer'

/**
 * Call this when the engine has been away for longer than a restart takes.
 * @param runs whether the process of a running container exists; undefined if that cannot be seen
 * @param loss what is known about the lost connection to the engine; undefined if the engine is still connected but hangs
 */
export function outcomeWithoutEngine(
  known: LastKnown,
  runs: boolean | undefined,
  loss: EngineLoss | undefined,
): Outcome {
  const { task, status, container, hasTriedStart, hasStep } = known
  if (container?.state === 'running' && runs !== false) return 'unsettled'
  if (hasStep && !loss?.isShuttingDown) return 'unsettled'
  if (!task || isTerminal(status.state)) return 'idle'
  const isCreated = container?.state === 'created'
  const hasBegun = isCreated ? hasTriedStart : compareTaskStates(status.state, 'starting') >= 0
  const mayRun = hasBegun && (isCreated || !container) && !loss?.isShuttingDown
  if (mayRun && (status.state === 'running' || writesToMount(task))) return 'unsettled'
  // The task may have completed, so wait for its exit code. Without live-restore, waiting is useless: the task would fail anyway.
  if (hasBegun && mayComplete(task) && loss?.hasLiveRestore !== false) return 'unsettled'
  if (!isToRun(task.desiredState)) return 'shutdown'
  return hasBegun ? 'failed' : 'rejected'
}

/** Whether the exit code decides if the task runs again, as for a job or a migration. */
export function mayComplete({ jobIteration, spec }: Task): boolean {
  return endsWithExit(spec, jobIteration !== undefined)
}
