// `GET /swarmd/overview`: a compact list of nodes, services and tasks, as one line of JSON. With `follow=1`, further lines contain the
// changes. Docker's lists are unsuitable, because each task repeats its spec there, and no event reports a task's state.

import type { NodeState, TaskState } from '../spec.ts'

export interface OverviewJson {
  /** true: replaces all earlier lines; false: has only the objects that are new or have changed */
  readonly Complete: boolean
  readonly Nodes: readonly OverviewNode[]
  readonly Services: readonly OverviewService[]
  /** tasks that should run or may still be running; ended tasks are left out */
  readonly Tasks: readonly OverviewTask[]
  /** ids of removed nodes, services and tasks */
  readonly Removed: readonly string[]
}

export interface OverviewNode {
  readonly ID: string
  readonly Name: string
  readonly Role: 'worker' | 'manager' | 'leader'
  readonly State: NodeState
  readonly Availability: 'active' | 'pause' | 'drain'
  readonly Address: string
  readonly Cores: number
  readonly MemoryBytes: number
}

export interface OverviewService {
  readonly ID: string
  readonly Name: string
  /** the name of the service's stack; empty if it has none */
  readonly Stack: string
  readonly Mode: 'replicated' | 'global' | 'job'
  readonly Image: string
  /** number of slots with a serving task, as in `swarmctl status` */
  readonly Running: number
  /** the desired number of tasks, as in `service ls` */
  readonly Desired: number
  /** the host outside the cluster that the service stands for */
  readonly External?: string
  /**
   * For a job, the tasks of its last run that have succeeded. Otherwise the replicas that have exited with 0 and get no successor; 0.9.0
   * does not send these.
   */
  readonly Completed?: number
  /** whether `compose stop` keeps the service from running; 0.9.0 does not send it */
  readonly Stopped?: boolean
  /** Docker's `UpdateStatus.State`; empty before the first update */
  readonly Update: string
  /** Docker's `Version.Index` */
  readonly Version: number
  /** names of the service's networks, without the ingress network */
  readonly Networks: readonly string[]
  /** the published ports, each like `8080:80/tcp` */
  readonly Ports: readonly string[]
}

export interface OverviewTask {
  readonly ID: string
  readonly ServiceID: string
  /** the id of the task's node; empty while the task waits for one */
  readonly NodeID: string
  /** the slot's number; 0 for a global service */
  readonly Slot: number
  readonly State: TaskState
  readonly DesiredState: TaskState
  /** the task runs, but gets no traffic */
  readonly NotReady?: true
  /** an update would replace the task */
  readonly Outdated?: true
  /** how many tasks of the slot failed in a row before this task */
  readonly Failures?: number
}
