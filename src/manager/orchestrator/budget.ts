// One budget for all voluntary stops of a service: as many slots as its update parallelism may be without their replica at a time.

import { serves } from '../../api/convergence/slot-task.ts'
import { isClosed, isUnproven, LISTEN_MAX_MS } from '../../api/listening.ts'
import { isUnknown } from '../../api/object-facts.ts'
import type { Task, Volume } from '../../api/objects.ts'
import { TIMES } from '../../api/times.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { ageMs, endOfWait } from '../loop/waits.ts'
import { currentUpdateSettings, isGlobal, isRollingBack } from '../tasks/service-settings.ts'
import { hasEnded, isLive, isRunning, isStarting, mayRun, type Slot, slotsOf } from '../tasks/slots.ts'
import { isPaused } from '../tasks/update-run.ts'
import { hasNoNode, isStoppedForUpdate } from './handover.ts'
import type { Reason } from './reasons.ts'
import type { ServicePlan } from './service-plan.ts'
import type { PhasedSlot } from './slot-phase.ts'
import { isAbandoned, isInDelay, isOfUpdate } from './update-outcome.ts'

/** Whom a slot keeps from a turn. A move waits only until its deadline. An update has none, so only few missing replicas may hold it. */
const HOLDS = {
  /** The slot is being replaced. */
  turn: { update: true, move: true },
  /** The update's new task has no node. The next one may find none either. */
  unplaced: { update: true, move: false },
  /** The replica is down, and may return by itself. An update replaces it first, or is held by its failures. */
  down: { update: false, move: true },
  /** The replica has data of its own on a silent node, or data that may soon be usable. The others may need it for a quorum. */
  'lost-member': { update: true, move: true },
  /** It has such data, and waits for something that only the user can change. */
  'stranded-member': { update: true, move: false },
} as const

/** After a change in a slot, the scheduler and the volumes' loop need a few passes to find what its task really waits for. */
const SETTLE_MS = 2_000

type Cost = keyof typeof HOLDS
type Asker = keyof (typeof HOLDS)[Cost]

export class Budget {
  readonly parallelism: number
  readonly #costs = new Map<Slot, Cost>()
  readonly #members = new Set<Slot>()
  readonly #taken = { update: 0, move: 0 }
  readonly #waitsForMembers: boolean

  constructor(plan: ServicePlan, slots: readonly PhasedSlot[]) {
    const { parallelism, failureAction } = currentUpdateSettings(plan.service)
    this.parallelism = parallelism
    this.#waitsForMembers = !isRollingBack(plan.service) && failureAction !== 'continue'
    const listens = (task: Task): boolean =>
      (isLive(task) || isUnknown(task)) && Boolean(task.status.listeningPorts?.length)
    const isServer = slots.some(({ tasks }) => tasks.some(listens))
    for (const slot of slots) this.#book(slot, costOf(plan, slot, isServer))
    for (const slot of interruptedSlots(plan)) this.take(slot)
  }

  /** A slot never waits for itself, and one that serves nobody adds nothing to a quorum. */
  hasTurn(slot: Slot, { kind }: Reason, reserved = 0): boolean {
    const asker = kind === 'update' ? 'update' : 'move'
    const ignored = new Set([slot, ...(slot.live.some(serves) ? [] : this.members)])
    const freed = [...ignored].reduce((sum, one) => sum + this.#weight(this.#costs.get(one), asker), 0)
    return this.#taken[asker] - freed + reserved < this.parallelism
  }

  take(slot: Slot): void {
    this.#book(slot, 'turn')
  }

  /** Whether some slot is being replaced, so that the update has no other wait to tell of. */
  get isInUse(): boolean {
    return [...this.#costs.values()].some((cost) => !isMember(cost) && HOLDS[cost].update)
  }

  /** The missing replicas that hold an update. */
  get members(): readonly Slot[] {
    return this.#waitsForMembers ? [...this.#members] : []
  }

  #book(slot: Slot, cost: Cost | undefined): void {
    if (!cost) return
    for (const asker of ['update', 'move'] as const)
      this.#taken[asker] += this.#weight(cost, asker) - this.#weight(this.#costs.get(slot), asker)
    this.#costs.set(slot, cost)
    if (isMember(cost)) this.#members.add(slot)
    else this.#members.delete(slot)
  }

  #weight(cost: Cost | undefined, asker: Asker): number {
    if (!cost || (asker === 'update' && isMember(cost) && !this.#waitsForMembers)) return 0
    return Number(HOLDS[cost][asker])
  }
}

/**
 * A global service has no live task on a silent node. But a stop that this node has not heard strikes when it returns, so its slot keeps
 * the turn through a short cut.
 */
function interruptedSlots(plan: ServicePlan): readonly Slot[] {
  if (!isGlobal(plan.service.spec) || plan.startsFirst || !plan.keepsUnknownTasks) return []
  const keepsTurn = (task: Task): boolean => {
    if (!isStoppedForUpdate(plan, task)) return false
    const endMs = endOfWait(parseTime(task.meta.updatedAt), TIMES.oneCutMs, plan.nowMs)
    if (endMs > plan.nowMs) plan.requeueAt(endMs)
    return endMs > plan.nowMs
  }
  return slotsOf(plan.storedTasks(), true).filter(
    ({ live, tasks }) => live.every((task) => plan.stops(task) && plan.hasLostNode(task)) && tasks.some(keepsTurn),
  )
}

function isMember(cost: Cost): boolean {
  return cost === 'lost-member' || cost === 'stranded-member'
}

/** @param isServer whether some replica of the service listens on a port */
function costOf(plan: ServicePlan, slot: PhasedSlot, isServer: boolean): Cost | undefined {
  const { phase } = slot
  if (phase.kind === 'busy' || isInDelay(plan, slot)) return 'turn'
  if (phase.kind === 'overlapping') return costOfOverlap(plan, phase.task, phase.successor)
  const { task } = phase
  if (!isLive(task)) return undefined
  if (isServer && phase.kind === 'steady' && mayListenSoon(plan, task)) return 'turn'
  if (hasNoNode(task)) return costOfUnplaced(plan, slot, task)
  if (task.nodeId !== '' && !plan.isHeard(task.nodeId) && plan.dataOf(task).length > 0) return 'lost-member'
  if (serves(task) && !isClosed(task)) return undefined
  if (phase.kind === 'missing' && isStarting(task) && hasTakenTurn(plan, task)) return 'turn'
  // The failures of a paused update say nothing about a replica that moves with the old version. But it may be needed for a quorum.
  const isBroken = isPaused(plan.service.updateStatus?.State) && !plan.isDirty(task) && Boolean(task.failures)
  if (isBroken) return plan.dataOf(task).length > 0 ? 'down' : undefined
  return hasEnded(task) && task.origin?.kind !== 'restart' ? undefined : 'down'
}

/**
 * A new task normally counts as starting until it listens like the other replicas. If they were silent at its start, it counts as running
 * at once. It gets the same time to listen, so that the next replica does not stop too early.
 */
function mayListenSoon(plan: ServicePlan, task: Task): boolean {
  if (!task.turnAt || !isUnproven(task)) return false
  const endMs = endOfWait(parseTime(task.turnAt), LISTEN_MAX_MS, plan.nowMs)
  if (endMs > plan.nowMs) plan.requeueAt(endMs)
  return endMs > plan.nowMs
}

function hasTakenTurn(plan: ServicePlan, task: Task): boolean {
  const isPlanned = task.turnAt !== undefined || task.origin?.kind === 'update' || isOfUpdate(plan, task)
  return isPlanned && !isAbandoned(plan, task)
}

/** Only the first attempt takes a turn. The old task serves on, so a successor that keeps failing need not hold the other slots. */
function costOfOverlap(plan: ServicePlan, old: Task, successor: Task): Cost | undefined {
  if (isRunning(successor)) return serves(successor) ? undefined : 'turn'
  if (!isStarting(successor) || isAbandoned(plan, successor)) return undefined
  if (hasNoNode(successor)) return isOfUpdate(plan, successor) ? 'unplaced' : undefined
  return hasTakenTurn(plan, successor) || successor.origin?.predecessorId === old.id ? 'turn' : undefined
}

function costOfUnplaced(plan: ServicePlan, { tasks }: Slot, task: Task): Cost | undefined {
  const awaitsRoom = task.turnAt !== undefined && tasks.some((one) => mayRun(one) && plan.isHeard(one.nodeId))
  if (awaitsRoom || task.status.wait?.For === 'volume-move') return 'turn'
  const data = plan.dataOf(task)
  const isAway = ({ nodeId, problem }: Volume): boolean =>
    !plan.isHeard(nodeId) || (problem?.action === 'move' && problem.nodeId !== '')
  if (data.some(isAway)) return 'lost-member'
  const isNew = ({ meta }: Task): boolean => ageMs(parseTime(meta.updatedAt), plan.nowMs) < SETTLE_MS
  if (data.length > 0 && tasks.some((one) => isNew(one) || isUnknown(one))) return 'lost-member'
  if (data.length > 0 && task.status.wait?.For === 'volume') return 'stranded-member'
  return isOfUpdate(plan, task) && !isAbandoned(plan, task) && hasEmptied(plan, tasks, task) ? 'unplaced' : undefined
}

/**
 * Whether the update has stopped a replica for this task, or for one whose node went down before it ran. Only such a node may return: one
 * that is drained or has lost a label will not.
 */
function hasEmptied(plan: ServicePlan, tasks: readonly Task[], { origin, turnAt }: Task): boolean {
  const before = tasks.find(({ id }) => id === origin?.predecessorId)
  if (origin?.kind !== 'update')
    return (
      before !== undefined &&
      !before.leaving &&
      plan.node(before.nodeId)?.spec.Availability === 'active' &&
      origin?.isAfterLostNode === true &&
      isOfUpdate(plan, before) &&
      hasEmptied(plan, tasks, before)
    )
  // An older leader does not note whether it has stopped a task for this one.
  const hasStopped = turnAt !== undefined || !plan.preparesFirst
  // Nothing is lost if the task before it had to go anyway, or had no node either.
  const hadToGo = before?.leaving || before?.nodeId === ''
  return hasStopped && !hadToGo
}
