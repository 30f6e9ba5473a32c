// The orchestrator's interface to volumes, routes and sessions. The implementation is injected, so the orchestrator imports none of them.

import type { PublicPorts, Service, Task, Volume } from '../../api/objects.ts'
import type { Labels } from '../../api/spec.ts'
import type { VolumePlacement } from '../scheduler/volume-placement.ts'
import type { StoreView } from '../store/types.ts'

export interface ServiceTies {
  readonly volumes: VolumeTies
  /** The ports of a service's tasks to which the routes in its labels lead, if it publishes these ports. */
  readonly routePorts: (view: StoreView, labels: Labels, published: readonly number[]) => PublicPorts
  /** A node without a session is still ready for some seconds, in case only its swarmd restarts. undefined: every node has one. */
  readonly hasSession?: ((nodeId: string) => boolean) | undefined
}

export interface VolumeTies extends VolumePlacement {
  /** The slots that have volume data, the one with the oldest data first. */
  readonly slotsWithData: (view: StoreView, service: Service) => readonly number[]
  /** Whether a task on a drained node keeps running until its volumes have moved. */
  readonly leavesWithVolumes: (view: StoreView, task: Task) => boolean
  /** The name that selects this volume on the command line. */
  readonly volumeReference: (view: StoreView, volume: Volume) => string
}
