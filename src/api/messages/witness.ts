// When swarmd stops, it is not yet known whether it only restarts or its machine shuts down. So swarmd-net acts as a witness: it watches
// the engine and the containers, and reports to the leader on a `/session` connection that has no `hello`.

import type { ManagerAddress } from '../networks/manager-address.ts'

export const MAX_STOPPING_TASKS = 1_000

export interface WatchedContainer {
  readonly taskId: string
  readonly containerId: string
  readonly pid: number
  /** whether the container can write to a mount; if so, its successor must not start before this container has ended */
  readonly writes: boolean
}

export interface WitnessCommand {
  /** the managers to report to, the leader first; empty if no other manager can lead while this node is stopped */
  readonly managers: readonly ManagerAddress[]
  readonly heartbeatMs: number
  readonly containers: readonly WatchedContainer[]
}

/** What swarmd-net reports to the leader while swarmd is stopped. It repeats the report like a heartbeat; each gets a `heartbeat-ack`. */
export type WitnessReport =
  | {
      readonly state: 'running'
      /** the time that is left of `TIMES.plannedStopMs` */
      readonly graceMs: number
      /** The leader considers the machine gone if the witness is silent for this long. */
      readonly silenceMs: number
    }
  /** The machine is shutting down: its containers have ended or are about to end. */
  | { readonly state: 'shut-down'; readonly stoppingTaskIds: readonly string[] }
