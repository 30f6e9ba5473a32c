// Under `up`, the replicas of a service expect the same files at a path of the nodes, as the containers of Compose do. So a replica joins
// the others instead of starting on an empty folder. This is only a preference, because its ports or its size may not let it.

import { hasFeature } from '../../api/feature-levels.ts'
import { dataFolders } from '../../api/mounts/data-folders.ts'
import type { Node, Task } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { isSharedPath, lacksContents } from '../tasks/bind-data.ts'
import { replicas } from '../tasks/service-settings.ts'
import { hasReplicasOfCompose } from '../tasks/shared-volumes.ts'
import type { NodeInfo } from './node-info.ts'

/** Prefers the nodes of the other replicas, and those that somebody has given files at these paths. */
export function replicaPreference(view: StoreView, task: Task): readonly ((info: NodeInfo) => boolean)[] {
  const paths = replicaPaths(view, task)
  if (paths.length === 0) return []
  const hasFiles = (node: Node, path: string): boolean =>
    isSharedPath(node, path) || (node.description.BindSources?.[path] !== undefined && !lacksContents(node, path))
  return [(info) => info.activeOf(task.serviceId) > 0 || paths.every((path) => hasFiles(info.node, path))]
}

/** The paths of the nodes to which all replicas of the task's service write; empty unless it is of a project. */
function replicaPaths(view: StoreView, task: Task): readonly string[] {
  const { spec } = view.get('service', task.serviceId) ?? {}
  if (!spec || !hasReplicasOfCompose(spec) || replicas(spec) < 2 || !hasFeature(view.cluster(), 'folderData')) return []
  const folders = dataFolders({ ...task, serviceLabels: spec.Labels ?? {} }, view.cluster()?.spec.Labels)
  return folders.flatMap(({ path, ties, isTemplate }) => (ties === 'never' || isTemplate ? [] : path))
}
