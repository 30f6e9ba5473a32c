// Gives each slot of a service its one phase (docs/design/orchestrator.md has the picture). Nothing here writes.

import { isBeforeTurn, serves } from '../../api/convergence/slot-task.ts'
import type { Task } from '../../api/objects.ts'
import { hasEnded, isOlder, isRunning, mayRun, newest, type StandingSlot } from '../tasks/slots.ts'
import { isPaused } from '../tasks/update-run.ts'
import type { Reason } from './reasons.ts'
import type { ServicePlan } from './service-plan.ts'
import { orderOf } from './successor.ts'
import { hasFailed } from './update-failures.ts'

export type Phase =
  /** This pass has already restarted a task of the slot, or an update waits for the end of its migration. */
  | { readonly kind: 'busy' }
  | { readonly kind: 'steady'; readonly task: Task }
  /** No task runs. `task` is starting, waits, or has ended for good. */
  | { readonly kind: 'missing'; readonly task: Task }
  /** `task` should leave, and has no successor yet. */
  | { readonly kind: 'due'; readonly task: Task; readonly reason: Reason }
  /** The successor starts when `task` has had its turn and has ended. */
  | { readonly kind: 'preparing'; readonly task: Task; readonly reason: Reason; readonly successor: Task }
  /** `task` stops when the successor serves. */
  | { readonly kind: 'overlapping'; readonly task: Task; readonly reason: Reason; readonly successor: Task }

export interface PhasedSlot extends StandingSlot {
  readonly phase: Phase
  /** the tasks that have no part in the phase, such as an old task whose successor serves */
  readonly surplus: readonly Task[]
}

/** @param holder a new task that is down or closed, and so holds the update */
export function withPhase(plan: ServicePlan, slot: StandingSlot, holder: Task | undefined): PhasedSlot {
  if (slot.busy || slot.live.some((task) => plan.isOutdatedMigration(task)))
    return { ...slot, phase: { kind: 'busy' }, surplus: [] }
  const phase = phaseOf(plan, slot, holder)
  const successor = 'successor' in phase ? phase.successor : undefined
  return { ...slot, phase, surplus: slot.live.filter((task) => task !== phase.task && task !== successor) }
}

function phaseOf(plan: ServicePlan, slot: StandingSlot, holder: Task | undefined): Exclude<Phase, { kind: 'busy' }> {
  const paused = isPaused(plan.service.updateStatus?.State)
  // While the new version is in doubt, it replaces no task that works. Only a task that must move takes what it gets.
  const outlastsUpdate = (task: Task): boolean =>
    serves(task) &&
    plan.isDirty(task) &&
    (plan.mustMove(task) ? !paused && slot.tasks.some((one) => one === holder) : paused || holder !== undefined)
  const stays = (task: Task): boolean => !plan.mustMove(task)
  const ranks = [isRunning, outlastsUpdate, serves, (task: Task) => isWanted(plan, task) && !plan.isDirty(task), stays]
  const task = best(slot.standing, [...ranks, ...FURTHEST])!
  const reason = reasonOf(plan, task)
  const resting = { kind: isRunning(task) ? 'steady' : 'missing', task } as const
  if (!reason || (reason.kind === 'update' && paused && (serves(task) || !isRunning(task)))) return resting

  const usable = slot.live.filter((one) => one !== task && isRunning(task) && maySucceed(plan, one, reason))
  const successor = best(usable, [isRunning, ...FURTHEST])
  if (successor) {
    const overlaps = isRunning(successor) || (!isBeforeTurn(successor) && startsFirst(plan, successor, reason))
    return { kind: overlaps ? 'overlapping' : 'preparing', task, reason, successor }
  }
  // A rebalancing gives up if its node does not keep the successor.
  if (reason.kind === 'rebalance' && slot.live.length > 1) return resting
  // An update makes no second attempt in a slot. If its task has completed there, the slot's work is done.
  const tried = newest(slot.tasks)!
  if (reason.kind !== 'update' || !hasFailed(tried) || !isOfThisRun(plan, tried)) return { kind: 'due', task, reason }
  return tried.status.state === 'complete' ? { kind: 'missing', task: tried } : resting
}

function reasonOf(plan: ServicePlan, task: Task): Reason | undefined {
  const move = plan.reasonToMove(task)
  if (move && move.kind !== 'rebalance') return move
  if (!plan.isDirty(task)) return move
  return isWanted(plan, task) && !serves(task) ? undefined : { kind: 'update' }
}

/** Whether the task has the node and the version that a new task of its slot would get. */
function isWanted(plan: ServicePlan, task: Task): boolean {
  if (plan.mustMove(task)) return false
  return !plan.isDirty(task) || (task.hasKeptVersion === true && plan.keepsVersion(task))
}

function maySucceed(plan: ServicePlan, task: Task, reason: Reason): boolean {
  if (!isWanted(plan, task)) return false
  if (isRunning(task)) return true
  // Each update has its own attempts, also with the same spec.
  if (reason.kind === 'update' && task.failures && !isOfThisRun(plan, task)) return false
  // The order may have changed since. A task of stop-first may be placed on the old task's resources, and one of start-first cannot be.
  return isBeforeTurn(task) ? !startsFirst(plan, task, reason) : startsFirst(plan, task, reason) || mayRun(task)
}

/** A rebalancing's successor keeps its order, whatever else is asked of the old task. */
function startsFirst(plan: ServicePlan, successor: Task, reason: Reason): boolean {
  return successor.origin?.kind === 'move' && reason.kind !== 'volume'
    ? !successor.followsPredecessor
    : orderOf(plan, reason) === 'start-first'
}

/** Whether the task was created after the user's last change of the service. */
function isOfThisRun({ service }: ServicePlan, task: Task): boolean {
  return task.specVersion === service.specVersion
}

type Rank = (task: Task) => boolean

const FURTHEST: readonly Rank[] = [(task) => !hasEnded(task), ({ desiredState }) => desiredState !== 'ready']

/** The first rank that tells two tasks apart decides, and then the newer one wins. */
function best(tasks: readonly Task[], ranks: readonly Rank[]): Task | undefined {
  if (tasks.length < 2) return tasks[0]
  return tasks.reduce((a, b) => {
    const rank = ranks.find((one) => one(a) !== one(b))
    return (rank ? rank(a) : isOlder(b, a)) ? a : b
  })
}
