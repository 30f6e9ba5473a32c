// Global services: one task on each node that meets the constraints and is neither down nor drained. Paused nodes keep their tasks and
// get no new ones.

import { isUnknown } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { nodeMeets, serviceConstraints } from '../tasks/constraint.ts'
import { hasEnded, isInvalidNode, isRunning, newest, type Slot, slotsOf } from '../tasks/slots.ts'
import { awaitsTurn, dismiss, isStoppedForUpdate } from './handover.ts'
import { lastTaskOf } from './kept-version.ts'
import { reconcileSlots } from './reconciler.ts'
import type { ServicePlan } from './service-plan.ts'
import { firstState, startWhenDue } from './start.ts'
import { evaluateUpdate } from './update-failures.ts'

export function reconcileGlobal(plan: ServicePlan, tasks: readonly Task[]): void {
  if (evaluateUpdate(plan, tasks) === 'stop') return
  const slots = new Map(slotsOf(tasks, true).map((slot) => [slot.nodeId, slot]))
  const constraints = serviceConstraints(plan.service.spec)
  const occupied: Slot[] = []
  let wanted = 0
  for (const node of plan.nodes()) {
    if (plan.isFull) return
    const slot = slots.get(node.id)
    slots.delete(node.id)
    if (isInvalidNode(node) || !nodeMeets(node, constraints)) stopAll(plan, slot, 'shutdown')
    else if (node.spec.Availability === 'pause') settlePaused(plan, slot)
    else {
      wanted++
      if (slot && plan.currentTasks(slot).length > 0) occupied.push(slot)
      else fill(plan, node.id, slot?.tasks)
    }
  }
  // The slots that are left belong to nodes that no longer exist. All their tasks are removed, even those that have
  // ended.
  for (const slot of slots.values()) stopAll(plan, slot, 'remove')
  reconcileSlots(plan, occupied, wanted)
}

function fill(plan: ServicePlan, nodeId: string, history: readonly Task[] = []): void {
  if (history.some(isUnknown)) return
  const desiredState = firstState(plan, history)
  const hadTurn = history.some((task) => isStoppedForUpdate(plan, task))
  const turn = hadTurn && ({ turn: 'while-placed', turnAt: formatTime(plan.nowMs) } as const)
  plan.add(plan.create({ slot: 0, nodeId, desiredState, origin: { kind: 'node' }, ...turn }, lastTaskOf(history)))
}

function stopAll(plan: ServicePlan, slot: Slot | undefined, desiredState: 'shutdown' | 'remove'): void {
  const tasks = desiredState === 'remove' ? slot?.tasks : slot?.live
  for (const task of tasks ?? []) plan.add(...plan.stop(task, desiredState))
}

/**
 * Starts no new replacement on a paused node. An update may have begun to replace a task there. If the new task is starting, or the old one
 * is stopping, the replacement goes on. Otherwise the new task is stopped, and the update continues when the node is active again.
 */
function settlePaused(plan: ServicePlan, slot: Slot | undefined): void {
  if (!slot) return
  const { live } = slot
  const running = live.filter(isRunning)
  const successor = newest(running.filter((task) => !plan.isDirty(task)))
  const kept = successor ?? newest(running)
  for (const task of live) {
    const waits = awaitsTurn(slot, task) || (live.length > 1 && compareTaskStates(task.status.state, 'assigned') < 0)
    const superfluous = task !== kept && (successor !== undefined || isRunning(task))
    if (hasEnded(task) || waits || superfluous || plan.mustMove(task)) plan.add(...dismiss(plan, task))
    else if (task.followsPredecessor && task.desiredState === 'ready') startWhenDue(plan, slot, task)
  }
}
