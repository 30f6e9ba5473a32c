// What the leader tells a worker about the cluster as a whole, and about the worker's own node.

import { cleanUpOf, keptLogSettings, taskSocketOf } from '../../api/cluster-settings.ts'
import { DEFAULT_DATA_PATH_PORT } from '../../api/defaults.ts'
import type { ManagerAddress, ManagerMessage } from '../../api/dispatcher.ts'
import { nodeRangesOf } from '../../api/node-ranges.ts'
import type { Node } from '../../api/objects.ts'
import type { SwarmSpec } from '../../api/spec.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { changesTrust, trustDigests } from '../trust/trusted-roots.ts'

/** Ids and addresses of all managers, sorted by id. */
export function managerAddresses(view: StoreView): readonly ManagerAddress[] {
  return view.managers().flatMap((node) => (node.manager ? [{ nodeId: node.id, address: node.manager.address }] : []))
}

export function clusterMessage(view: StoreView, node: Node, keptImages: readonly string[]): ManagerMessage {
  const cluster = view.cluster()
  return {
    kind: 'cluster',
    managers: managerAddresses(view),
    role: node.role,
    availability: node.spec.Availability ?? 'active',
    nodeLabels: node.spec.Labels ?? {},
    rootDigest: cluster?.rootCa.digest ?? '',
    ...(cluster && { trust: trustDigests(cluster) }),
    taskSocket: taskSocketOf(cluster?.spec),
    cleanUp: cleanUpOf(cluster?.spec),
    keptImages,
    keptLogs: keptLogSettings(cluster?.spec),
    dataPathPort: cluster?.dataPathPort || DEFAULT_DATA_PATH_PORT,
    nodeRanges: nodeRangesOf(cluster?.spec),
  }
}

/** Whether an event of the cluster object changes the root CA or a setting that workers need. */
export function concernsWorkers(event: StoreEvent): boolean {
  if (changesTrust(event)) return true
  const [before, after] = [event.old, event.new].map((one) => (one?.kind === 'cluster' ? one : undefined))
  const settings = (spec: SwarmSpec | undefined) =>
    JSON.stringify([taskSocketOf(spec), cleanUpOf(spec), keptLogSettings(spec), nodeRangesOf(spec)])
  return settings(before?.spec) !== settings(after?.spec)
}
