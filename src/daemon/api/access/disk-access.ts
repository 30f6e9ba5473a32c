// This machine's disks: how full they are, and the snapshots of the cluster's state on them.

import type { DiskPressure } from '../../../api/disk-pressure.ts'
import type { StoreView } from '../../../manager/store/types.ts'
import type { StoredSnapshot } from '../../../raft/raft-storage.ts'

export interface DiskAccess {
  /** The file systems of this machine that are nearly full. */
  diskPressure(): readonly DiskPressure[]
  /** The snapshots of the cluster's state on this manager's disk, newest first. */
  snapshots(): readonly StoredSnapshot[]
  /** The cluster's state in the snapshot with this index. @throws {CodedError} RAFT_SNAPSHOT_UNKNOWN, NOT_MANAGER */
  snapshotState(index: number): Promise<StoreView>
}
