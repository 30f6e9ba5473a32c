// Explains why tasks wait for a node, by applying the scheduler's filters to the current nodes.

import type { Task } from '../../api/objects.ts'
import type { WhyCandidateJson, WhyPlacementJson } from '../../api/why.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { countText } from '../../lib/text/count-text.ts'
import { type ClusterMap, nodeInfoOf } from '../placement/cluster-map.ts'
import { waitsFor } from '../placement/dependencies.ts'
import { refusalOf } from '../placement/filters.ts'
import type { NodeInfo } from '../placement/node-info.ts'
import { isScoped, storedObject, wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { isLive, newest } from '../tasks/slots.ts'
import { filtersWithVolumes } from '../volumes/volume-filter.ts'

const MAX_CANDIDATES = 50

/** Whether the task only lacks a node. */
export function awaitsNode(task: Task): boolean {
  return task.status.state === 'pending' && isLive(task)
}

/**
 * Explains why the newest waiting task has no node; undefined if no task waits for a node. Tasks of a global service are created for
 * certain nodes, so only those nodes are checked.
 * @param map must be built from the whole store, because tasks that the caller cannot see use resources too
 */
export function placementOf(view: StoreView, waiting: readonly Task[], map: ClusterMap): WhyPlacementJson | undefined {
  const task = newest(waiting)
  // While the service waits for the services that it depends on, its tasks need no node yet, so there is no placement to explain.
  const whole = wholeView(view)
  if (!task || waitsFor(whole, whole.get('service', task.serviceId))) return undefined
  const filters = filtersWithVolumes(whole, storedObject(view, task))
  const nodes = task.nodeId ? waiting.flatMap(({ nodeId }) => map.get(nodeId) ?? []) : [...map.nodes()]
  const counts = new Map<string, number>()
  const candidates = nodes.map((info): WhyCandidateJson => {
    const refusal = refusalOf(filters, info)
    if (refusal) counts.set(refusal.reason, (counts.get(refusal.reason) ?? 0) + 1)
    return candidate(info, task.serviceId, refusal?.reason ?? '', refusal?.detail ?? '')
  })
  return {
    Waiting: waiting.length,
    Nodes: nodes.length,
    Fit: candidates.filter(({ Reason }) => Reason === '').length,
    Refusals: [...counts].sort(([, a], [, b]) => b - a).map(([Reason, Nodes]) => ({ Reason, Nodes })),
    Candidates: candidates
      .sort((a, b) => compareText(name(a), name(b)))
      .slice(0, MAX_CANDIDATES)
      .map((one) => withVisibleTasks(view, one)),
  }
}

const name = ({ Hostname, ID }: WhyCandidateJson): string => `${Hostname} ${ID}`

function candidate(info: NodeInfo, serviceId: string, Reason: string, Detail: string): WhyCandidateJson {
  const { id, description } = info.node
  const ServiceTasks = info.activeOf(serviceId)
  return { ID: id, Hostname: description.Hostname ?? '', Reason, Detail, ServiceTasks, Tasks: info.active }
}

function withVisibleTasks(view: StoreView, candidate: WhyCandidateJson): WhyCandidateJson {
  const node = isScoped(view) ? view.get('node', candidate.ID) : undefined
  return node ? { ...candidate, Tasks: nodeInfoOf(node, view).active } : candidate
}

/** Says in a sentence that a node fits now, or why all nodes were refused. */
export function placementSummary({ Nodes, Fit, Refusals }: WhyPlacementJson): string {
  if (Nodes === 0) return 'the cluster has no nodes for it'
  const reasons = Refusals.map((one) => `${one.Nodes} ${one.Reason}`).join('; ')
  const considered = `${countText(Nodes, 'node')} considered`
  if (Fit === 0) return `no node will do: ${considered}; refused: ${reasons}`
  return `${Fit} of ${considered} would do now: the scheduler is about to choose`
}
