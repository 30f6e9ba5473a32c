// The data for metrics, the readiness check and support bundles. It is collected only when one of them is requested.

import type { Histogram } from '../../lib/collections/histogram.ts'
import type { ManagerMetrics } from '../../manager/manager.ts'
import type { DataPlaneStatistics } from '../../overlay/control/client.ts'
import type { RaftNodeStatus } from '../../raft/raft-node-types.ts'
import type { CleanUpCounts } from '../../worker/docker/clean-up.ts'
import type { RouteCounts } from '../../worker/proxy/request-counter.ts'
import type { ServiceTotals } from '../../worker/usage/usage-totals.ts'
import type { ClusterState } from '../api/node-state.ts'
import type { BackupFacts } from '../backup/scheduled-backups.ts'
import type { DiskState } from '../disk/disk-watch.ts'

/** Data about this machine as a node of its cluster. */
export interface MembershipFacts {
  readonly nodeId: string
  readonly clusterId: string
  /** when this node's certificate expires, in milliseconds since 1970 */
  readonly certificateExpiresMs: number
  /** whether this node is connected to the leader */
  readonly hasSession: boolean
  /** time from sending a heartbeat to its answer */
  readonly heartbeats: Histogram
  /** images and containers that the clean-up has removed */
  readonly cleanedUp: CleanUpCounts
  /** the requests that this node's proxies have served */
  readonly routes?: readonly RouteCounts[]
  /** what the services have used on this node */
  readonly usage?: readonly ServiceTotals[]
  readonly manager:
    | {
        readonly metrics: ManagerMetrics
        /** the state of this manager's Raft node; undefined while the manager starts and reads its Raft log */
        readonly raft: RaftNodeStatus | undefined
        /** data about this manager's backups; undefined if none are scheduled */
        readonly backups?: BackupFacts | undefined
      }
    | undefined
}

export interface NodeFacts {
  readonly state: ClusterState
  /** data about this machine as a node; undefined if the machine is in no cluster */
  readonly membership: MembershipFacts | undefined
  /** how long API requests have waited until this manager's state was current */
  readonly reads: Histogram
}

/** An answer, or the reason why there is none. */
export type Answering<T> =
  | { readonly kind: 'up'; readonly value: T }
  | { readonly kind: 'down'; readonly reason: string }

/** All data that one request for metrics, readiness or a support bundle uses. */
export interface Sample extends NodeFacts {
  readonly wallMs: number
  readonly engine: Answering<{ readonly version: string }>
  readonly dataPlane: Answering<DataPlaneStatistics>
  /** the last measurement of the disks, a few seconds old */
  readonly disk: DiskState
  /** the free and the total space of the data root's disk; undefined if the disk does not answer in time */
  readonly diskBytes: { readonly free: number; readonly size: number } | undefined
}
