// The answer of `GET /swarmd/why`: the reasons for the state of a task, a service or a node. Names are in Docker's
// style.

export interface WhyJson {
  readonly Kind: WhyKind
  readonly ID: string
  readonly Name: string
  /** the current state in one line */
  readonly Now: string
  /** the reasons, one sentence each, the most important first */
  readonly Because: readonly string[]
  /** what will happen without the user's help, and the latest time for each event */
  readonly Waits: readonly WhyWaitJson[]
  /** the scheduler's current result for tasks without a node; undefined if no task waits for a node */
  readonly Placement?: WhyPlacementJson
  /** the task that has failed last, or whose health check fails; a caller with the right `logs` can read its log */
  readonly FailedTask?: { readonly ID: string; readonly Name: string }
  /** the newest events, at most `limit` of them (a parameter of the request), sorted from oldest to newest */
  readonly History: readonly WhyEventJson[]
}

export type WhyKind = 'task' | 'service' | 'node'

export interface WhyWaitJson {
  readonly For: string
  /** the latest time at which the wait ends (RFC 3339) */
  readonly Until: string
}

export interface WhyPlacementJson {
  /** number of tasks that wait for a node */
  readonly Waiting: number
  /** number of nodes that the scheduler considered, and of those that can run the task */
  readonly Nodes: number
  readonly Fit: number
  /**
   * How many nodes each filter refuses, the highest number first. A node counts only for the first filter that refuses
   * it.
   */
  readonly Refusals: readonly { readonly Reason: string; readonly Nodes: number }[]
  /** the considered nodes; at most 50 */
  readonly Candidates: readonly WhyCandidateJson[]
}

export interface WhyCandidateJson {
  readonly ID: string
  readonly Hostname: string
  /** why the scheduler refuses the node; empty if the node fits */
  readonly Reason: string
  readonly Detail: string
  /** `ServiceTasks`: number of tasks of the service on the node; `Tasks`: number of all tasks on the node */
  readonly ServiceTasks: number
  readonly Tasks: number
}

export interface WhyEventJson {
  /** when the event happened (RFC 3339) */
  readonly Time: string
  /** who caused the event: "scheduler", "updater", "restart supervisor", "orchestrator", "node NAME", "user NAME" … */
  readonly By: string
  /** the task that the event concerns, as `service.slot`; empty if the event concerns no single task */
  readonly Task: string
  readonly TaskID: string
  readonly What: string
}
