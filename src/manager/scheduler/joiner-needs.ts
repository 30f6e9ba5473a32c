// The owner of a pod chooses the node for all of its members (tasks/pods.ts), so its tasks go only where their joiners can follow.

import type { Service, Task } from '../../api/objects.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { countText } from '../../lib/text/count-text.ts'
import { nodeInfoOf } from '../placement/cluster-map.ts'
import type { Filter } from '../placement/filter.ts'
import { diskPressure, filtersOfSlot, passes, ready, refusalOf } from '../placement/filters.ts'
import { NodeInfo } from '../placement/node-info.ts'
import { NO_OWNER } from '../placement/owner-filter.ts'
import type { StoreView } from '../store/types.ts'
import { nodeSuitsTask } from '../tasks/constraint.ts'
import { joinersOf, ownerTasksOf } from '../tasks/pods.ts'
import { isJob } from '../tasks/service-settings.ts'
import { hasEnded, mayRun, newest, slotsOf } from '../tasks/slots.ts'
import type { VolumePlacement } from './volume-placement.ts'

type Volumes = Pick<VolumePlacement, 'volumeFilter'>

/** The filter that refuses the nodes on which a joiner of the task cannot run; empty if the task has no joiners. */
export function joinersFilter(view: StoreView, task: Task, volumes: Volumes): readonly Filter[] {
  const service = view.get('service', task.serviceId)
  const joiners = service ? joinerTasks(view, joinersOf(view, service), task) : []
  if (joiners.length === 0) return []
  const needs = compatibleNeeds(view, task, joiners, volumes)
  const what = 'unsuitable for a service that shares its network'
  const filter: Filter = {
    check: (info) => needs.every(({ filters }) => passes(filters, info)),
    what,
    explain: (nodes) => `${countText(nodes, 'node')} ${what}`,
    detail: (info) =>
      needs
        .flatMap(({ name, filters }) => {
          const refusal = refusalOf(filters, info)
          return refusal ? `${name}: ${refusal.reason}${refusal.detail && ` (${refusal.detail})`}` : []
        })
        .join('; '),
    dependsOnTasks: true,
  }
  return [filter]
}

/** The needs of the joiners, except those that contradict the owner's or an older joiner's: these would keep the whole pod from running. */
function compatibleNeeds(
  view: StoreView,
  owner: Task,
  joiners: readonly Task[],
  volumes: Volumes,
): readonly { readonly name: string; readonly filters: readonly Filter[] }[] {
  const nodes = view.list('node').map((node) => nodeInfoOf(node, view))
  const ownNeeds = needsOf(view, owner, volumes)
  let suitable = nodes.filter((info) => passes(ownNeeds, info))
  return joiners.flatMap((joiner) => {
    const filters = needsOf(view, joiner, volumes)
    const suits = (info: NodeInfo): boolean => passes(filters, info)
    // A joiner that suits no node waits for its data, for example during a move, and the owner waits with it.
    if (nodes.some(suits) && !suitable.some(suits)) return []
    suitable = suitable.filter(suits)
    return [{ name: joiner.serviceName, filters }]
  })
}

/**
 * Whether the owner's task has to move, because a joiner cannot run on its node, and another node suits the whole pod.
 * @param joiners the joiners of the task's service
 */
export function leavesForJoiner(
  view: StoreView,
  joiners: readonly Service[],
  task: Task,
  volumes: Volumes & Pick<VolumePlacement, 'filtersWithVolumes'>,
): boolean {
  const node = view.get('node', task.nodeId)
  if (!node || !mayRun(task)) return false
  const isHomeless = (joiner: Task): boolean => joiner.nodeId === '' || !nodeSuitsTask(node, joiner)
  if (!joinerTasks(view, joiners, task).some(isHomeless)) return false
  const successor: Task = { ...task, nodeId: '', desiredState: 'ready' }
  if (passes(joinersFilter(view, successor, volumes), nodeInfoOf(node, view))) return false
  const filters = volumes.filtersWithVolumes(view, successor)
  return view.list('node').some((other) => other.id !== node.id && passes(filters, nodeInfoOf(other, view)))
}

/** The newest task of each joiner's slot that belongs to the owner's task. Jobs and global services have no say in the node. */
function joinerTasks(view: StoreView, joiners: readonly Service[], owner: Task): readonly Task[] {
  if (owner.slot === 0 || owner.jobIteration !== undefined) return []
  return joiners
    .filter(({ spec }) => !isJob(spec))
    .sort((a, b) => compareText(a.meta.createdAt, b.meta.createdAt) || compareText(a.id, b.id))
    .flatMap(({ id }) => slotsOf(view.tasksOfService(id), false))
    .flatMap(({ slot, live }) => (slot > 0 && newest(live.filter((one) => !hasEnded(one) || one.joinedTaskId))) || [])
    .filter((joiner) => ownerTasksOf(view, joiner).some(({ slot }) => slot === owner.slot))
}

/**
 * What a task needs of a node for good: its data, and its filters that no other task affects. Filters that no node passes are left out,
 * so that a mistake in a joiner's constraints does not stop the owner.
 */
function needsOf(view: StoreView, task: Task, { volumeFilter }: Volumes): readonly Filter[] {
  const unplaced: Task = { ...task, nodeId: '', desiredState: 'ready' }
  const own = filtersOfSlot(view, unplaced).filter(({ what }) => what !== NO_OWNER)
  const lasting = own.filter((one) => !one.dependsOnTasks && one !== ready && one.what !== diskPressure.what)
  const isPossible = view.list('node').some((node) => passes(lasting, new NodeInfo(node)))
  const data = volumeFilter(view, unplaced, own)
  return [...(isPossible ? lasting : []), ...(data?.needed.length ? [data] : [])]
}
