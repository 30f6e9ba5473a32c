// What a worker knows about one of its tasks. TaskManager and its helpers share this record; what only one of them needs stays in that one.

import type { HookPhase } from '../../api/hooks/task-hooks.ts'
import type { Task, TaskStatus } from '../../api/objects.ts'
import type { WorkerWait } from '../../api/observe/task-wait.ts'
import type { AssignedTask, WorkerStatus } from '../../api/worker-task.ts'
import type { Timer } from '../../lib/time/clock.ts'
import type { ObservedContainer, ResolvedTask } from '../executor.ts'
import type { Step, TaskView } from './next-step.ts'
import type { PortWatch } from './port-watch.ts'
import type { ServerWatch } from './server-watch.ts'

/** A step that takes time. */
export type Effect = Exclude<Step, { kind: 'rest' | 'report' | 'forget' }>

export interface TaskEntry {
  readonly taskId: string

  /**
   * The task as the managers have assigned it. undefined for a container that was found on this node without an assignment; after a restart
   * of the worker, the assignment may still arrive.
   */
  task: AssignedTask | undefined
  /** false once the managers do not list the task any more */
  assigned: boolean
  status: WorkerStatus
  /** true if the container is being stopped because its health check has failed */
  unhealthy: boolean

  container: TaskView['container']
  /** the container as the engine last reported it; used only while `container` is 'unknown' */
  lastSeen: ObservedContainer | undefined

  performing: (Effect & { readonly abort: AbortController }) | undefined
  /** what that step waits for now, if it is on the way to the task's start */
  stepWait: WorkerWait | undefined
  /** ends a rest that lasts for a given time, such as a restart's delay */
  delay: Timer | undefined

  /** what the task was prepared from; kept until it starts, because managers withdraw the secrets of a driver once the task is ready */
  resolved: ResolvedTask | undefined
  /** true if the images are there, and the container is not created before the task's turn */
  isDeferred: boolean
  /** true if the engine may have been asked to start the container, also by an earlier worker */
  hasTriedStart: boolean
  /** true for a job that an earlier worker has left ready: that worker may have started it before it stored the next status */
  isInDoubt: boolean
  /** true if the container of a `pre_start` step may exist */
  hasStep: boolean
  readonly endedHooks: Set<HookPhase>
  /** the grace period, if the container's last run has outlasted it and was killed */
  killedAfterMs?: number | undefined

  /** watches the ports on which the container listens; set while the container runs and may get traffic */
  ports: PortWatch | undefined
  /** looks for other database servers on the task's data; set while the task has a container and may have data */
  server: ServerWatch | undefined
}

export const NO_STATUS: TaskStatus = {
  state: 'new',
  timestamp: '',
  message: '',
  error: '',
  container: undefined,
  ports: [],
}

export function newEntry(taskId: string, container: TaskEntry['container']): TaskEntry {
  return {
    taskId,
    task: undefined,
    assigned: false,
    status: NO_STATUS,
    unhealthy: false,
    container,
    lastSeen: undefined,
    performing: undefined,
    stepWait: undefined,
    delay: undefined,
    resolved: undefined,
    isDeferred: false,
    hasTriedStart: false,
    isInDoubt: false,
    hasStep: false,
    endedHooks: new Set(),
    ports: undefined,
    server: undefined,
  }
}

export function desiredOf(entry: TaskEntry): Task['desiredState'] {
  return entry.task?.desiredState ?? 'remove'
}

export function containerRuns({ container }: TaskEntry): boolean {
  return typeof container === 'object' && container.state === 'running'
}

export function lastSeen(entry: TaskEntry): ObservedContainer | undefined {
  if (entry.container === 'unknown') return entry.lastSeen
  return entry.container === 'absent' ? undefined : entry.container
}
