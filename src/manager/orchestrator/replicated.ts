// Replicated services: one slot for each replica. Scaling up first fills the slots that have volume data, then the lowest free ones.
// Scaling down keeps the slots with the oldest data. Of the others, it first removes slots without a running task, then slots on the nodes
// with the most tasks of the service.

import { isUnknown, writesToMount } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { replicas } from '../tasks/service-settings.ts'
import { hasClients } from '../tasks/serving.ts'
import { hasEnded, isRunning, isStarting, newest, type Slot, slotsOf } from '../tasks/slots.ts'
import { awaitsStart } from '../tasks/stopped-service.ts'
import { lastTaskOf } from './kept-version.ts'
import { reconcileSlots } from './reconciler.ts'
import type { ServicePlan } from './service-plan.ts'
import { firstState } from './start.ts'
import { evaluateUpdate } from './update-failures.ts'

export function reconcileReplicated(plan: ServicePlan, tasks: readonly Task[]): void {
  if (evaluateUpdate(plan, tasks) === 'stop') return
  const slots = slotsOf(tasks, false)
  const occupied = slots.filter((slot) => plan.currentTasks(slot).length > 0)
  const vacant = slots.filter((slot) => plan.currentTasks(slot).length === 0)
  const wanted = replicas(plan.service.spec)
  const { kept, surplus } = choose(plan, occupied, wanted)
  removeSlots(plan, surplus)
  const filled = addSlots(plan, occupied, vacant, wanted)
  const unused = vacant.filter((slot) => !filled.has(slot.slot))
  forget(plan, unused)
  reconcileSlots(plan, kept, wanted)
}

function choose(
  plan: ServicePlan,
  occupied: readonly Slot[],
  wanted: number,
): { readonly kept: readonly Slot[]; readonly surplus: readonly Slot[] } {
  if (occupied.length <= wanted) return { kept: occupied, surplus: [] }
  const running = occupied.toSorted((a, b) => runningFirst(a, b) || a.slot - b.slot)
  // Remove slots from the fullest nodes first: a node's first slot has rank 1, its second rank 2, and the highest ranks go. Slots without a
  // node have the highest rank.
  const onNode = new Map<string, number>()
  const ranked = running.map((slot) => {
    const nodeId = (slot.live.find(hasClients) ?? plan.currentTasks(slot)[0])?.nodeId
    if (!nodeId) return { slot, rank: Number.POSITIVE_INFINITY }
    const rank = (onNode.get(nodeId) ?? 0) + 1
    onNode.set(nodeId, rank)
    return { slot, rank }
  })
  const sorted = ranked
    .toSorted((a, b) => runningFirst(a.slot, b.slot) || (a.rank === b.rank ? 0 : a.rank - b.rank))
    .map(({ slot }) => slot)
  const seniority = new Map(plan.slotsWithData().map((slot, at) => [slot, at]))
  sorted.sort((a, b) => (seniority.get(a.slot) ?? seniority.size) - (seniority.get(b.slot) ?? seniority.size))
  const kept = new Set(sorted.slice(0, wanted))
  return { kept: occupied.filter((slot) => kept.has(slot)), surplus: sorted.slice(wanted) }
}

function runningFirst(a: Slot, b: Slot): number {
  const worthOf = ({ live }: Slot): number => Number(live.some(isRunning)) + Number(live.some(hasClients))
  return worthOf(b) - worthOf(a)
}

function removeSlots(plan: ServicePlan, surplus: readonly Slot[]): void {
  for (const slot of surplus) {
    if (plan.isFull) return
    for (const task of plan.currentTasks(slot)) plan.add(...plan.stop(task, 'remove'))
  }
}

function addSlots(
  plan: ServicePlan,
  occupied: readonly Slot[],
  vacant: readonly Slot[],
  wanted: number,
): ReadonlySet<number> {
  const used = new Set(occupied.map(({ slot }) => slot))
  const filled = new Set<number>()
  const starting = occupied.filter((slot) => slot.live.some(isStarting)).length
  if (occupied.length >= wanted) return filled
  const histories = new Map(vacant.map(({ slot, tasks }) => [slot, tasks]))
  // A paused update does not spread to a new replica. But the new version may have written the data that a slot returns to.
  const old = occupied.flatMap((slot) => slot.live).find((task) => isRunning(task) && plan.keepsVersion(task))
  const withData = new Set(old && plan.slotsWithData())
  for (const slot of slotNumbers(plan, vacant)) {
    if (occupied.length + filled.size >= wanted || plan.isFull) break
    if (used.has(slot) || filled.has(slot)) continue
    if (plan.isCrowded(starting + filled.size)) break
    filled.add(slot)
    const history = histories.get(slot) ?? []
    const model = lastTaskOf(history) ?? (withData.has(slot) ? undefined : old)
    plan.add(
      plan.create(
        {
          slot,
          nodeId: '',
          desiredState: firstState(plan, history.filter(writesToMount)),
          origin: { kind: 'replica' },
        },
        model,
      ),
    )
  }
  return filled
}

function* slotNumbers(plan: ServicePlan, vacant: readonly Slot[]): Iterable<number> {
  yield* plan.slotsWithData()
  for (const { slot, tasks } of vacant) if (awaitsStart(newest(tasks)!)) yield slot
  for (let slot = 1; ; slot++) yield slot
}

/** Removes the ended tasks of slots that are no longer used. Tasks that still run in such slots are removed when they have ended. */
function forget(plan: ServicePlan, vacant: readonly Slot[]): void {
  for (const task of vacant.flatMap((slot) => slot.tasks)) {
    if (plan.isFull) return
    if (hasEnded(task)) {
      plan.add({ kind: 'remove', objectKind: 'task', id: task.id, expectedVersion: task.meta.version })
    } else if (isUnknown(task)) plan.add(...plan.stop(task, 'remove'))
  }
}
