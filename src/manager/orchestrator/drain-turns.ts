// Moves the running replicas of a stop-first service off drained nodes, as many at a time as its update parallelism allows. The restart
// supervisor has already created their successors, so that all nodes pull the image in parallel.

import { serves } from '../../api/convergence/slot-task.ts'
import type { Node, Task } from '../../api/objects.ts'
import { progressDeadlineMs } from '../../api/service-labels.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { ageMs, endOfWatch } from '../loop/waits.ts'
import { currentUpdateSettings } from '../tasks/service-settings.ts'
import { isRunning, isStarting, newest, type StandingSlot } from '../tasks/slots.ts'
import { handOver, hasNoNode, isPrepared, preparationOf } from './handover.ts'
import { leavesInTurn } from './restart-supervisor.ts'
import type { ServicePlan } from './service-plan.ts'

/** After this time without progress, the remaining replicas stop anyway. A drain must end even if the service starts on no other node. */
const DEADLINE_MS = 5 * 60_000
/**
 * How often a drain is checked. A change of any task of the service may let the next replica move, but most such changes trigger no
 * reconciliation.
 */
const POLL_MS = 1_000

interface Move {
  readonly slot: StandingSlot
  readonly old: Task
  readonly successor: Task | undefined
}

/**
 * Stops the replicas on drained nodes whose turn has come.
 * @returns `slots`, in which every slot that a drain is moving is marked as `busy`
 */
export function stepDrain(plan: ServicePlan, slots: readonly StandingSlot[]): readonly StandingSlot[] {
  const moves = slots.flatMap((slot): readonly Move[] => {
    const old = slot.live.find((task) => leavesInTurn(plan, slot, task))
    return old ? [{ slot, old, successor: newest(slot.live.filter((task) => task !== old)) }] : []
  })
  if (moves.length === 0) return slots
  plan.requeueAt(plan.nowMs + POLL_MS)
  for (const { old, successor } of dueMoves(plan, slots, moves)) {
    if (successor && !plan.isFull) plan.add(...handOver(plan, [old], successor))
  }
  const moving = new Set(moves.map(({ slot }) => slot))
  return slots.map((slot) => (moving.has(slot) ? { ...slot, busy: true } : slot))
}

function dueMoves(plan: ServicePlan, slots: readonly StandingSlot[], moves: readonly Move[]): readonly Move[] {
  const open = moves.filter(({ slot }) => !slot.busy)
  const movedMs = lastMoveMs(slots)
  const overdue = open.filter(({ old }) => isOverdue(plan, plan.node(old.nodeId), movedMs))
  if (overdue.length > 0) return overdue
  const lacksNode = ({ successor }: Move): boolean => successor !== undefined && hasNoNode(successor)
  const decided = open.some(lacksNode) && mayGainNode(plan) ? open.filter((move) => !lacksNode(move)) : open
  const stageOf = ({ successor }: Move) => successor && preparationOf(plan, successor)
  const down = slots.filter((slot) => isComing(slot) || (slot.busy && !moves.some((move) => move.slot === slot))).length
  // A replica that fits on no other node must still stop, but only after the replicas that can move.
  if (moves.every((move) => stageOf(move) === 'no-node')) return down === 0 ? decided : []
  const turns = Math.max(0, currentUpdateSettings(plan.service).parallelism - down)
  return decided.filter(({ successor }) => successor && isPrepared(plan, successor)).slice(0, turns)
}

/**
 * Whether the scheduler's "no suitable node" may not last: an active node has not yet found the new leader, or has become ready so lately
 * that the scheduler may not have tried it.
 */
function mayGainNode(plan: ServicePlan): boolean {
  return plan.nodes().some(({ spec, status, readySince }) => {
    const isNew = readySince !== undefined && ageMs(parseTime(readySince), plan.nowMs) < POLL_MS
    return (spec.Availability ?? 'active') === 'active' && (status.state === 'unknown' || isNew)
  })
}

/** Whether the slot does not serve now, but may recover without intervention. */
function isComing({ live }: StandingSlot): boolean {
  return !live.some(serves) && live.some((task) => (isStarting(task) && !hasNoNode(task)) || isStartedRestart(task))
}

/** Whether the task was created by a restart and is past its start: it runs or has ended. */
function isStartedRestart(task: Task): boolean {
  return task.origin?.kind === 'restart' && !isStarting(task)
}

function lastMoveMs(slots: readonly StandingSlot[]): number {
  const moved = slots.flatMap(({ live }) => live.filter((task) => task.turnAt !== undefined && isRunning(task)))
  return moved.reduce((lastMs, { meta }) => Math.max(lastMs, parseTime(meta.updatedAt)), 0)
}

/**
 * Whether the drain has made no progress for too long. The deadline counts from the start of the drain or from the last completed move, so
 * that it does not depend on the number of replicas.
 */
function isOverdue(plan: ServicePlan, node: Node | undefined, movedMs: number): boolean {
  const { Labels, TaskTemplate } = plan.service.spec
  const startPeriodMs = (TaskTemplate?.ContainerSpec?.Healthcheck?.StartPeriod ?? 0) / 1e6
  const drainedMs = parseTime(node?.drainedAt ?? node?.meta.updatedAt ?? '')
  const deadlineMs = progressDeadlineMs(Labels) ?? DEADLINE_MS + startPeriodMs
  return endOfWatch(Math.max(drainedMs, movedMs), deadlineMs, plan) <= plan.nowMs
}
