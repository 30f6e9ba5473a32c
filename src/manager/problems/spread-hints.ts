// Reports services whose replicas all run on one node, as after another node's reboot. This is only a hint, because they serve. The planner
// of `service rebalance` decides which services are named, so that the hint appears only if its command would move a replica.

import type { Service } from '../../api/objects.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import type { Steps } from '../../lib/async/slices.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { ClusterMap } from '../placement/cluster-map.ts'
import { filtersFor, passes } from '../placement/filters.ts'
import { storedObject, wholeView } from '../rbac/scoped-view.ts'
import { planMoves } from '../rebalance/rebalance-plan.ts'
import { movableTasks, obstacleOf } from '../rebalance/rebalance-rules.ts'
import type { StoreView } from '../store/types.ts'
import { isLive } from '../tasks/slots.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { command } from './problem.ts'
import type { ReplicaCount } from './replica-count.ts'

const NAMES_IN_SUMMARY = 3
const NAMES_IN_COMMAND = 20

interface Crowded {
  readonly name: string
  readonly nodeId: string
}

/**
 * At most one hint, because one reboot affects many services at once.
 * @param whole the services whose replicas all serve
 */
export function* spreadHints(
  view: StoreView,
  whole: readonly ReplicaCount[],
  nowMs: number,
): Steps<readonly HintJson[]> {
  const services: Service[] = []
  for (const { service, desired, loops } of whole) {
    if (desired >= 2 && loops.length === 0 && isOnOneNode(view, service)) services.push(storedObject(view, service))
    yield
  }
  // The room on a node depends on the tasks of all stacks.
  const crowded = services.length > 0 ? yield* movable(wholeView(view), services, nowMs) : []
  const [first] = crowded
  if (!first) return []
  const names = crowded.map(({ name }) => name)
  const isSameNode = crowded.every(({ nodeId }) => nodeId === first.nodeId)
  const place = isSameNode ? `node ${nodeName(view, first.nodeId)}` : 'one node each'
  const which = names.length > NAMES_IN_COMMAND ? `the first ${NAMES_IN_COMMAND} services` : 'them'
  return [
    {
      Summary: `all replicas of ${someOf(names, NAMES_IN_SUMMARY)} run on ${place}`,
      Advice: `If that node fails, none is left to serve. Another node has room, so spread ${which}.`,
      Command: command('service', 'rebalance', ...names.slice(0, NAMES_IN_COMMAND)),
    },
  ]
}

function isOnOneNode(view: StoreView, { id }: Service): boolean {
  const live = view.tasksOfService(id).filter(isLive)
  return live.every(({ nodeId }) => nodeId === live[0]?.nodeId)
}

/** The services that would have a replica moved if all were rebalanced together, in the order of the moves. */
function* movable(view: StoreView, candidates: readonly Service[], nowMs: number): Steps<readonly Crowded[]> {
  const map = new ClusterMap()
  yield* map.build(view)
  const services: Service[] = []
  for (const service of candidates.toSorted((a, b) => compareText(a.id, b.id))) {
    if (fitsElsewhere(view, map, service)) services.push(service)
    yield
  }
  const crowded: Crowded[] = []
  for (const planned of planMoves(view, map, { services, onto: [], volumes: false, nowMs })) {
    const move = planned?.moves[0]
    if (move) crowded.push({ name: planned.service.spec.Name ?? '', nodeId: move.task.nodeId })
    yield
  }
  return crowded
}

/** Filters out services that are pinned to their node. They can never move, and the planner would rank all nodes for each. */
function fitsElsewhere(view: StoreView, map: ClusterMap, service: Service): boolean {
  const [task] = obstacleOf(view, service, false) ? [] : movableTasks(view, service)
  if (!task) return false
  const filters = filtersFor(task)
  for (const info of map.nodes()) if (info.node.id !== task.nodeId && passes(filters, info)) return true
  return false
}
