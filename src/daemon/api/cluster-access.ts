// All that the API server needs from the rest of the daemon. Each group of routes names only the parts that it uses.
//
// Errors are CodedErrors, whose codes src/api/error-status.ts maps to HTTP statuses. Users see the message, so it is Docker's text if
// Docker has one.

import type { DiskAccess } from './access/disk-access.ts'
import type { MembershipAccess } from './access/membership-access.ts'
import type { NetworkAccess } from './access/network-access.ts'
import type { RetirementAccess } from './access/retirement-access.ts'
import type { StateAccess } from './access/state-access.ts'
import type { StreamAccess } from './access/stream-access.ts'
import type { VolumeAccess } from './access/volume-access.ts'

export interface ClusterAccess
  extends StateAccess,
    MembershipAccess,
    RetirementAccess,
    NetworkAccess,
    StreamAccess,
    VolumeAccess,
    DiskAccess {}
