// Tells the orchestrator whether to retry a rejected task at once.

import { hasFeature } from '../../api/feature-levels.ts'
import type { Task } from '../../api/objects.ts'
import { nodeInfoOf } from '../placement/cluster-map.ts'
import { filtersOfSlot, passes } from '../placement/filters.ts'
import { MAX_REJECTING_NODES, rejectionsOf } from '../placement/rejections.ts'
import type { StoreView } from '../store/types.ts'
import { isOfGlobalService } from '../tasks/service-settings.ts'
import type { VolumePlacement } from './volume-placement.ts'

/**
 * Whether the scheduler would give the successor of this rejected task a node that has not rejected its spec yet. Each attempt adds one
 * rejecting node, so the answer turns false after at most `MAX_REJECTING_NODES` attempts. It is false below feature level 12, where tasks
 * do not remember these nodes.
 */
export function hasUntriedNode(view: StoreView, task: Task, { volumeFilter }: VolumePlacement): boolean {
  if (!hasFeature(view.cluster(), 'safeUpdates') || isOfGlobalService(view, task)) return false
  const tried = rejectionsOf(view, task).nodeIds
  if (tried.size >= MAX_REJECTING_NODES) return false
  const successor: Task = { ...task, nodeId: '', desiredState: 'ready' }
  const others = filtersOfSlot(view, successor)
  const volumes = volumeFilter(view, successor, others)
  const fits = (nodeId: string): boolean => {
    const node = view.get('node', nodeId)
    return node !== undefined && passes(volumes ? [...others, volumes] : others, nodeInfoOf(node, view))
  }
  const isUntried = (nodeId: string): boolean => nodeId !== task.nodeId && !tried.has(nodeId)
  if (volumes?.preferredNodeId && fits(volumes.preferredNodeId)) return isUntried(volumes.preferredNodeId)
  return view.list('node').some(({ id }) => isUntried(id) && fits(id))
}
