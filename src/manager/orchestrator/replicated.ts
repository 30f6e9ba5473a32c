// Replicated services: one slot for each replica. Scaling up first fills the slots that have volume data, then the lowest free ones.
// Scaling down keeps the slots with the oldest data. Of the others, it first removes slots without a running task, then slots on the nodes
// with the most tasks of the service.

import { isUnknown } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { standingTasks } from '../tasks/restart-policy.ts'
import { replicas } from '../tasks/service-settings.ts'
import { hasEnded, isRunning, isStarting, type Slot, type StandingSlot, slotsOf } from '../tasks/slots.ts'
import { lastHolder } from './kept-version.ts'
import { superviseSlot } from './restart-supervisor.ts'
import type { ServicePlan } from './service-plan.ts'
import { stepSlots } from './update.ts'
import { evaluateUpdate } from './update-failures.ts'

export function reconcileReplicated(plan: ServicePlan, tasks: readonly Task[]): void {
  const slots = slotsOf(tasks, false)
  if (evaluateUpdate(plan, tasks) === 'stop') return
  const standing: StandingSlot[] = []
  const vacant: Slot[] = []
  for (const slot of slots) {
    if (plan.isFull) return
    const busy = superviseSlot(plan, slot)
    const stand = standingTasks(plan.service, slot)
    if (busy || stand.length > 0) standing.push({ ...slot, standing: stand, busy })
    else vacant.push(slot)
  }
  const wanted = replicas(plan.service.spec)
  const { kept, surplus } = choose(plan, standing, wanted)
  removeSlots(plan, surplus)
  const filled = addSlots(plan, standing, vacant, wanted)
  const unused = vacant.filter((slot) => !filled.has(slot.slot))
  forget(plan, unused)
  stepSlots(plan, kept, wanted)
}

function choose(
  plan: ServicePlan,
  standing: readonly StandingSlot[],
  wanted: number,
): { readonly kept: readonly StandingSlot[]; readonly surplus: readonly StandingSlot[] } {
  if (standing.length <= wanted) return { kept: standing, surplus: [] }
  const running = standing.toSorted((a, b) => runningFirst(a, b) || a.slot - b.slot)
  // Remove slots from the fullest nodes first: a node's first slot has rank 1, its second rank 2, and the highest ranks go. Slots without a
  // node have the highest rank.
  const onNode = new Map<string, number>()
  const ranked = running.map((slot) => {
    const nodeId = (slot.standing.find(isRunning) ?? slot.standing[0])?.nodeId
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
  return { kept: standing.filter((slot) => kept.has(slot)), surplus: sorted.slice(wanted) }
}

function runningFirst(a: StandingSlot, b: StandingSlot): number {
  return Number(b.standing.some(isRunning)) - Number(a.standing.some(isRunning))
}

function removeSlots(plan: ServicePlan, surplus: readonly StandingSlot[]): void {
  for (const slot of surplus) {
    if (plan.isFull) return
    // The restart supervisor has already changed the tasks of busy slots in this pass. These slots are removed in the
    // next pass, which follows at once.
    if (!slot.busy) for (const task of slot.standing) plan.add(...plan.stop(task, 'remove'))
  }
}

function addSlots(
  plan: ServicePlan,
  standing: readonly StandingSlot[],
  vacant: readonly Slot[],
  wanted: number,
): ReadonlySet<number> {
  const used = new Set(standing.map(({ slot }) => slot))
  const filled = new Set<number>()
  const starting = standing.filter((slot) => slot.standing.some(isStarting)).length
  if (standing.length >= wanted) return filled
  const holders = new Map(vacant.map((one) => [one.slot, lastHolder(one.tasks)]))
  // A paused update does not spread to a new replica. But the new version may have written the data that a slot returns to.
  const old = standing.flatMap((slot) => slot.standing).find((task) => isRunning(task) && plan.keepsVersion(task))
  const withData = new Set(old && plan.slotsWithData())
  for (const slot of slotNumbers(plan)) {
    if (standing.length + filled.size >= wanted || plan.isFull) break
    if (used.has(slot) || filled.has(slot)) continue
    if (plan.isCrowded(starting + filled.size)) break
    filled.add(slot)
    const model = holders.get(slot) ?? (withData.has(slot) ? undefined : old)
    plan.add(plan.create({ slot, nodeId: '', desiredState: 'running', origin: { kind: 'replica' } }, model))
  }
  return filled
}

function* slotNumbers(plan: ServicePlan): Iterable<number> {
  yield* plan.slotsWithData()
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
