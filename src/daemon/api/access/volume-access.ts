// Access to the leader's volume controllers, and to this node's own volumes.

import type { VolumeLoops } from '../../../manager/control/volumes/volume-maintenance.ts'
import type { EngineVolumes } from '../../../worker/volumes/engine-volumes.ts'

export interface VolumeAccess {
  /** @throws {CodedError} NOT_LEADER */
  volumeLoops(): VolumeLoops
  /** @throws {CodedError} NOT_IN_SWARM */
  nodeVolumes(): Pick<EngineVolumes, 'backUp' | 'restore'>
}
