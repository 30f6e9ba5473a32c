// What a placement filter is. filters.ts lists them.

import type { NodeInfo } from './node-info.ts'

export interface Filter {
  check(info: NodeInfo): boolean
  explain(nodes: number): string
  /** the reason for a refusal, such as "disk pressure": the text of `explain` without the number of nodes */
  readonly what: string
  /** For a node that the filter refuses, returns the cause that the node itself has reported. */
  reason?(info: NodeInfo): string
  /** For a node that the filter refuses, tells `swarmctl why` exactly what the node lacks. */
  detail?(info: NodeInfo): string
  /** true if a refused node may pass after a task has ended; false if only a change of the node itself can help */
  readonly dependsOnTasks: boolean
}

/** A filter whose results can be reused for other tasks with the same requirements. */
export interface SharedFilter extends Filter {
  /** the task's requirements that `check` depends on, as a JSON value; it is part of the key under which results are cached */
  readonly asks: unknown
  /** true if the filter refuses only nodes that already have tasks of the task's own service */
  readonly isOfService?: true
}
