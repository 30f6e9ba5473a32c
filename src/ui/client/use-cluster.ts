// What every view knows about the cluster and about its user.

import { createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type { StatusJson } from '../../api/observe/problems.ts'
import type { PageSession } from '../../api/page/protocol.ts'
import type { Action } from '../../api/rbac/rights.ts'
import type { WhoamiJson } from '../../api/rbac/user-json.ts'
import { assert } from '../../lib/errors.ts'
import type { Snapshot } from '../model/snapshot.ts'
import type { Loaded } from './use-json.ts'

export interface Cluster {
  /** the cluster's current state; each change gives a new object, so it can be passed to `useJson` as its `trigger` */
  readonly snapshot: Snapshot
  /** false while the connection to the manager is lost, so that the snapshot may be stale */
  readonly isLive: boolean
  readonly status: Loaded<StatusJson>
  readonly user: WhoamiJson
  readonly session: PageSession
}

export const ClusterContext = createContext<Cluster | undefined>(undefined)

export function useCluster(): Cluster {
  const cluster = useContext(ClusterContext)
  assert(cluster, 'a view is outside the shell')
  return cluster
}

/** Whether the user's role allows the action. An object's stack needs no check, because the page lists only what the user may see. */
export function useMay(action: Action): boolean {
  return useCluster().user.Actions.includes(action)
}
