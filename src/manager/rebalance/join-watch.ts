// If the cluster's settings ask for it, rebalances services onto a node that has joined or returned, after the node has been up for a
// while. The node's record stores when this wait began, so that a new leader neither forgets the wait nor starts it again. The controller's
// keys are node ids.

import type { Node, Service } from '../../api/objects.ts'
import { rebalanceSettings } from '../../api/settings/cluster-settings.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { type Controller, type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import { endOfWait } from '../loop/waits.ts'
import { isRebalancing } from '../orchestrator/rebalance-run.ts'
import { ClusterMap } from '../placement/cluster-map.ts'
import { type Change, type StoreEvent, type StoreView, updateTo } from '../store/types.ts'
import { newRebalance, planMoves } from './rebalance-plan.ts'

const ABSENT = 'absent'
/** Maximum number of services in one pass; the next pass follows at once. */
const MAX_SERVICES = 100

export class JoinWatch implements Controller {
  readonly name = 'join watch';

  *start(view: StoreView): Iterable<string> {
    if (isWanted(view)) for (const node of view.list('node')) yield node.id
  }

  *affected(event: StoreEvent, view: StoreView): Iterable<string> {
    if (event.objectKind === 'node') {
      if (isWanted(view) || (event.new?.kind === 'node' && event.new.rebalanceDue)) yield event.id
    } else if (event.new?.kind === 'cluster' && event.old?.kind === 'cluster') {
      const { Labels } = event.new.spec
      if (Labels !== event.old.spec.Labels) for (const node of view.list('node')) yield node.id
    }
  }

  reconcile(view: StoreView, nodeId: string, context: ReconcileContext): Decision {
    const node = view.get('node', nodeId)
    if (!node) return NOTHING
    const { rebalanceDue: due } = node
    if (!isWanted(view)) return due === undefined ? NOTHING : { transactions: [[marked(node, undefined)]] }
    if (isAbsent(node)) return due === ABSENT ? NOTHING : { transactions: [[marked(node, ABSENT)]] }
    // Either no rebalancing is due for this node, or the node has not connected to this leader yet: after an election,
    // a node is at first neither ready nor down.
    if (due === undefined || node.status.state !== 'ready') return NOTHING
    // Wait before moving tasks, so that a node that keeps disconnecting does not cause moves again and again.
    const { afterMs } = rebalanceSettings(view.cluster()?.spec)
    const { nowMs } = context
    if (due === ABSENT) {
      return { transactions: [[marked(node, formatTime(nowMs))]], requeueAtMs: nowMs + afterMs }
    }
    const dueMs = endOfWait(parseTime(due), afterMs, nowMs)
    if (dueMs > nowMs) return { transactions: [], requeueAtMs: dueMs }
    return this.#begin(view, node, context)
  }

  #begin(view: StoreView, node: Node, { nowMs, random }: ReconcileContext): Decision {
    const onto = [node.id]
    const changes: Change[] = []
    const request = { services: view.list('service'), onto, volumes: false, nowMs }
    const name = node.description.Hostname || node.id
    for (const planned of planMoves(view, ClusterMap.of(view), request)) {
      if (!planned) continue
      const { service, moves } = planned
      const rebalance = isRebalancing(service)
        ? { ...service.rebalance, onto: withNode(service, node.id) }
        : newRebalance(
            {
              cause: `node ${name} has come`,
              atOnce: rebalanceSettings(view.cluster()?.spec).atOnce,
              onto,
              volumes: false,
              planned: moves.length,
            },
            nowMs,
            random,
          )
      const isNew = isRebalancing(service) ? rebalance.onto !== service.rebalance.onto : moves.length > 0
      if (!isNew) continue
      changes.push(updateTo({ ...service, rebalance }))
      if (changes.length >= MAX_SERVICES) return { transactions: [changes], requeueAtMs: nowMs }
    }
    return { transactions: [[...changes, marked(node, undefined)]] }
  }
}

/** Returns the target nodes of the service's current rebalancing, with this node added. An empty list already allows all nodes. */
function withNode(service: Service, nodeId: string): readonly string[] {
  const onto = service.rebalance?.onto ?? []
  return onto.length === 0 || onto.includes(nodeId) ? onto : [...onto, nodeId]
}

function isWanted(view: StoreView): boolean {
  return rebalanceSettings(view.cluster()?.spec).onJoin
}

/** Whether the node takes no new tasks, because it has never connected or is down, paused or drained. */
function isAbsent({ status, spec, description }: Node): boolean {
  const isNew = description.Hostname === undefined && status.state !== 'ready'
  return isNew || status.state === 'down' || (spec.Availability ?? 'active') !== 'active'
}

function marked(node: Node, rebalanceDue: string | undefined): Change {
  const { rebalanceDue: _, ...rest } = node
  return updateTo(rebalanceDue === undefined ? rest : { ...rest, rebalanceDue })
}
