// The parts of the machine that a cluster node uses. They continue to exist when the node leaves the cluster.

import type { Duplex } from 'node:stream'
import type { NodeDescription } from '../api/spec.ts'
import type { Log } from '../lib/log.ts'
import type { Random } from '../lib/random.ts'
import type { Clock } from '../lib/time/clock.ts'
import type { DataPlane, WitnessControl } from '../overlay/control/client.ts'
import type { SocketSource } from '../worker/docker/container-body.ts'
import type { RoleSockets } from '../worker/docker/role-sockets.ts'
import type { RequestHandler } from './control-port.ts'
import type { DiskWatch } from './disk/disk-watch.ts'

export interface Machine {
  readonly execRoot: string
  /** `unix:///path` of the local Docker Engine */
  readonly engine: string
  /** swarmd's own socket; a container that mounts the engine's socket gets this one instead */
  readonly dockerSocket: () => Promise<SocketSource>
  readonly roleSockets?: RoleSockets
  readonly dataPlane: DataPlane & WitnessControl
  readonly disk: DiskWatch
  /** Adds this machine's labels and generic resources to the engine's description. */
  readonly describe: (engine: NodeDescription) => NodeDescription
  /** Whether metrics are served. If not, the node does not count the requests of its proxy. */
  readonly servesMetrics?: boolean
  /** Serves the API requests that other managers forward to this manager. */
  readonly forwarded: RequestHandler
  /** Connects to this machine's own API. */
  readonly localApi: () => Duplex
  /** called when this node's role or the cluster's leader has changed */
  readonly onChange: () => void
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}
