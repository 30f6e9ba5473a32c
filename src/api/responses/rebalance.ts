// Requests and answers of `/swarmd/rebalance`, with names in Docker's style.

import { count, type Decoder, flag, object, texts } from '../validation/decode.ts'

export interface RebalanceRequestJson {
  /** names or ids of the services to rebalance; empty: all services */
  readonly Services?: readonly string[]
  /** names or ids of the target nodes; empty: any node */
  readonly Nodes?: readonly string[]
  /** whether to move also tasks with local data */
  readonly Volumes?: boolean
  /** limit for moves in progress in the whole cluster; undefined: the cluster's setting */
  readonly AtOnce?: number
  /** whether to return the plan only, without starting any move */
  readonly DryRun?: boolean
}

export const rebalanceRequestDecoder: Decoder<RebalanceRequestJson> = object<RebalanceRequestJson>({
  Services: texts,
  Nodes: texts,
  Volumes: flag,
  AtOnce: count,
  DryRun: flag,
})

export interface RebalancePlanJson {
  readonly Moves: readonly RebalanceMoveJson[]
  /** Services that cannot be rebalanced, with the reason. Services that are already spread evenly are not listed. */
  readonly Excluded: readonly { readonly ServiceID: string; readonly Service: string; readonly Reason: string }[]
  /** number of checked services */
  readonly Services: number
  readonly AtOnce: number
  /** ids of the services whose moves were started; empty for a dry run */
  readonly Begun: readonly string[]
}

export interface RebalanceMoveJson {
  readonly ServiceID: string
  readonly Service: string
  /** service and slot, as `web.3` */
  readonly Task: string
  readonly TaskID: string
  readonly From: RebalanceNodeJson
  readonly To: RebalanceNodeJson
  readonly Order: 'start-first' | 'stop-first'
  readonly Reason: string
}

export interface RebalanceNodeJson {
  readonly ID: string
  readonly Hostname: string
}

/** The current or last rebalancing of one service. */
export interface RebalanceStatusJson {
  readonly ServiceID: string
  readonly Service: string
  readonly State: 'running' | 'completed' | 'stopped'
  readonly Cause: string
  /** when the rebalancing began and ended (RFC 3339); `EndedAt` is empty while it runs */
  readonly StartedAt: string
  readonly EndedAt: string
  /** `Planned`: the number of moves planned at the start. `Done`: the number of completed moves. `UnderWay`: the moves in progress. */
  readonly Planned: number
  readonly Done: number
  readonly UnderWay: readonly {
    readonly Task: string
    readonly TaskID: string
    readonly From: RebalanceNodeJson
    readonly To: RebalanceNodeJson
    /** what the move waits for: the start of the new task, the end of the old task, or the end of the monitor period */
    readonly Stage: 'starting' | 'stopping' | 'watching'
  }[]
  /** why the rebalancing was stopped, or what it waits for */
  readonly Message: string
}
