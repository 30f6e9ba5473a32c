// Reads the record of a slot. It is stored in the slot's live tasks, so one transaction changes both.

import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import type { Task, Turn } from '../../api/objects.ts'
import { hasEarlyTraffic } from '../../api/tasks/early-health.ts'
import { isRollingBack } from '../tasks/service-settings.ts'
import { hasEnded, hasFailed, isOlder, isOnTrial, isStarting, mayRun, newest, type Slot } from '../tasks/slots.ts'
import type { Reason } from './reasons.ts'
import type { ServicePlan } from './service-plan.ts'
import { runs, type State, stateOf } from './task-state.ts'

export interface SlotRecord extends Slot {
  /** The replica. Its spec is the slot's version. */
  readonly task: Task
  readonly state: State
  /** It has clients, or only starts again because it has lost its node. A broken version must not take many such replicas. */
  readonly works: boolean
  /** why `task` should leave */
  readonly reason: Reason | undefined
  /** the task that will take its place */
  readonly successor: Task | undefined
  /** The task that should serve next: a successor that starts first, or else `task`. */
  readonly next: Task
  /** The turn that `next` has got. It lasts while that task starts. */
  readonly turn: Turn | undefined
  /** The update's task, if it has ended beside `task` and gets no restart. An update makes no second attempt. */
  readonly attempt: Task | undefined
}

const UPDATE: Reason = { kind: 'update' }
const RANKS: Readonly<Record<State, number>> = { up: 0, unready: 1, starting: 2, unplaced: 2, unknown: 2, down: 2 }

export function recordOf(plan: ServicePlan, given: Slot): SlotRecord {
  const { key, slot, nodeId, tasks, live } = given
  const current = plan.currentTasks(given)
  const rankOf = (one: Task): number => RANKS[stateOf(plan, one)]
  const sorted =
    current.length > 1 ? current.toSorted((a, b) => rankOf(a) - rankOf(b) || (isOlder(a, b) ? -1 : 1)) : current
  const [task, successor] = sorted as [Task, ...Task[]]
  const state = stateOf(plan, task)
  const next = successor && !isBeforeTurn(successor) ? successor : task
  const last = newest(tasks)!
  const isAttempt = !current.includes(last) && hasFailed(last) && last.specVersion === plan.service.specVersion
  const attempt = isAttempt ? last : undefined
  const isUpdated = plan.isDirty(task) && !plan.mustMove(task) && mayUpdate(plan, { task, state, next, attempt })
  const reason = isUpdated ? UPDATE : plan.reasonToMove(task)
  const stored = next.turn ?? turnByOlderLeader(next, task)
  const turn = stored && !plan.changesVersion(next) ? stored : undefined
  const isNeeded = hasEarlyTraffic(task) || (task.origin?.isAfterLostNode === true && !isOnTrial(task))
  const works = state === 'up' || (isStarting(task) && isNeeded && !isRollingBack(plan.service))
  return { key, slot, nodeId, tasks, live, task, state, works, reason, successor, next, turn, attempt }
}

function mayUpdate(plan: ServicePlan, slot: Pick<SlotRecord, 'task' | 'state' | 'next' | 'attempt'>): boolean {
  const { task, state, next, attempt } = slot
  // A new task that is starting is better than an old one that serves nobody.
  if (plan.isPaused) return state === 'unready' && next !== task && !hasEnded(next)
  return !attempt && (state === 'up' || !plan.isKeptCopy(task))
}

/** Up to 0.5.0, leaders stored no turn. In doubt the slot has one, so that no other replica stops. */
function turnByOlderLeader({ origin, turnAt }: Task, old: Task): Turn | undefined {
  if (origin?.kind === 'update') return 'until-up'
  return turnAt || origin?.updateId || origin?.predecessorId === old.id ? 'while-placed' : undefined
}

export function isUpdate({ reason }: SlotRecord): boolean {
  return reason?.kind === 'update'
}

/** Whether the task may run on until a successor can take its place. */
export function mayRunOn(slot: SlotRecord): boolean {
  return runs(slot.state) || (slot.state === 'starting' && slot.works && mayRun(slot.task))
}
