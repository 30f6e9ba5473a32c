// A task and its status as a worker has them. Each has a few fields that the replicated store must never contain (`Storable` in
// manager/store/types.ts). The worker writes all of them to its own disk.

import type { KeptFiles } from './mounts/written-files.ts'
import type { Task, TaskStatus } from './objects.ts'

/**
 * What the leader adds to a task when it sends the task to its node (manager/dispatcher/assignment-set.ts). Each mark follows from other
 * objects, which the worker does not see. A stored mark would stay after those objects have changed.
 */
export interface AssignmentMarks {
  /**
   * Another service waits for this task to complete, so the worker takes it for one-shot work and not for a database server. Only set on a
   * task that writes to a mount.
   */
  readonly isAwaitedToComplete?: true
  /** Where tasks of other services may write while this one stops (manager/tasks/shared-places.ts). */
  readonly sharedPlaces?: readonly string[]
  /** The task is stopping, and its successor starts only after its end. A client that reads nothing then delays the stop only briefly. */
  readonly hasWaitingSuccessor?: true
  /** If the task is a database server with its directory in a `VOLUME` of its image, it gets a named volume there. Set until it runs. */
  readonly keepsDatabase?: true
  /** The replica's server has last run on another node, so a container of it on this node has outdated data. Set until the task runs. */
  readonly hasRunElsewhere?: true
  /** Set if the changes to the task's project files outlive it. The node reads it when it prepares the task. */
  readonly keptFiles?: KeptFiles
  /** The task's stack is a copy, so the data plane's records decide what it may reach. The node reads it when it prepares the task. */
  readonly isOfCopy?: true
  /** Where the task's folders from Compose must lead (manager/tasks/compose-folders.ts). */
  readonly realPaths?: readonly RealPath[]
}

export interface RealPath {
  readonly path: string
  readonly realPath: string
  /** If set, links at or above this folder do not count. */
  readonly root?: string
}

/** A task in an assignment. */
export interface AssignedTask extends Task, AssignmentMarks {}

/**
 * What a worker notes in a task's status for itself, so that it still knows it after its own restart. The notes travel with each report,
 * and the leader drops them when it parses the report (manager/dispatcher/worker-message.ts).
 */
export interface WorkerNotes {
  /** Somebody has stopped the container, so the worker does not restart it. */
  readonly isStoppedByHand?: true
  /** When the worker has last started the container after a boot, without a leader (RFC 3339). */
  readonly resumedAt?: string
}

export interface WorkerStatus extends TaskStatus, WorkerNotes {}
