// One budget for all voluntary stops of a service: at most as many slots as its update parallelism have a turn at a time.

import type { Task, Volume } from '../../api/objects.ts'
import { isClosed, isUnproven } from '../../api/tasks/listening.ts'
import { TIMES } from '../../api/times.ts'
import { isGlobal, isRollingBack } from '../tasks/service-settings.ts'
import { isInvalidNode, isLive, type Slot, slotsOf } from '../tasks/slots.ts'
import { isStoppedForUpdate } from './handover.ts'
import { needsRestart } from './restart.ts'
import type { ServicePlan } from './service-plan.ts'
import { isUpdate, recordOf, type SlotRecord } from './slot-record.ts'
import { stateOf } from './task-state.ts'
import { awaitsListener, isAbandoned, isInDelay, isOfUpdate } from './update-outcome.ts'

/** `member` stands for an update that would stop a replica which is up, and which may be needed for a quorum. */
type Asker = 'update' | 'member' | 'move'

/** For whom a slot uses up a turn. A move waits only until its deadline. An update has none, so few missing replicas may hold it. */
const COSTS = {
  none: [],
  turn: ['update', 'member', 'move'],
  /** The update's new task has no node. The next one may find none either. */
  unplaced: ['update', 'member'],
  /** The replica may return by itself. */
  down: ['move'],
  /** The replica has data of its own that may soon be usable, or it is outdated and starting, so that its turn costs least. */
  awaited: ['member', 'move'],
  /** It has data of its own, and waits for something that only the user can change. */
  stranded: ['member'],
} as const satisfies Record<string, readonly Asker[]>

type Cost = keyof typeof COSTS

export class Budget {
  readonly #plan: ServicePlan
  readonly #used = { update: new Set<Slot>(), member: new Set<Slot>(), move: new Set<Slot>() }

  constructor(plan: ServicePlan, slots: readonly SlotRecord[]) {
    this.#plan = plan
    if (!slots.some(({ reason }) => reason) && !plan.isUpdating) return
    for (const slot of slots) this.take(slot, costOf(plan, slot))
    for (const slot of interruptedSlots(plan)) this.take(slot)
  }

  /** A slot never waits for itself. */
  hasTurn(slot: SlotRecord, reserved = 0): boolean {
    const used = this.#used[this.#askerOf(slot)]
    return used.size - Number(used.has(slot)) + reserved < this.#plan.settings.parallelism
  }

  take(slot: Slot, cost: Cost = 'turn'): void {
    for (const asker of COSTS[cost]) this.#used[asker].add(slot)
  }

  /** Whether some slot is being replaced. */
  get isInUse(): boolean {
    return this.#used.update.size > 0
  }

  /** Whether the replica holds the update only because it has data of its own. */
  isMissingMember(slot: Slot): boolean {
    return this.#used.member.has(slot) && !this.#used.update.has(slot)
  }

  #askerOf(slot: SlotRecord): Asker {
    const { service, settings } = this.#plan
    if (!isUpdate(slot)) return 'move'
    return slot.state === 'up' && !isRollingBack(service) && settings.failureAction !== 'continue' ? 'member' : 'update'
  }
}

/** The tasks of one move of volumes stop together, so the first one waits until the others' services have a turn too. */
export function havePartnersTurn(plan: ServicePlan, { task }: SlotRecord): boolean {
  return plan.partnersOf(task).every(([other, partner]) => {
    const slots = slotsOf(other.storedTasks(), false)
      .filter(({ live }) => live.length > 0)
      .map((slot) => recordOf(other, slot))
    const own = slots.find((slot) => slot.task === partner)
    return own?.state !== 'up' || new Budget(other, slots).hasTurn(own)
  })
}

function costOf(plan: ServicePlan, slot: SlotRecord): Cost {
  const { task, next, turn } = slot
  // A restart decides anew whether the slot has a turn, and the next pass sees that.
  if (needsRestart(plan, next) || isInDelay(plan, slot) || plan.isOutdatedMigration(task)) return 'turn'
  if (!isLive(next) || isAbandoned(plan, next)) return 'none'
  const state = stateOf(plan, next)
  if (state === 'unplaced') return costOfUnplaced(plan, slot)
  if (turn && (state === 'starting' || mayListenSoon(plan, next))) return 'turn'
  // The old task serves on, so a successor that keeps failing need not hold the other slots. An outdated one passes its turn on.
  if (next !== task) return state === 'unready' || plan.changesVersion(next) ? 'turn' : 'none'
  const isMember = plan.dataOf(task).length > 0
  if ((isMember && !plan.isHeard(task.nodeId)) || (state === 'starting' && isUpdate(slot))) return 'awaited'
  if (state === 'up' && !isClosed(task)) return 'none'
  // The failures of a paused update say nothing about a replica that moves with the old version.
  return plan.isPaused && !plan.isDirty(task) && task.failures && !isMember ? 'none' : 'down'
}

function costOfUnplaced(plan: ServicePlan, { task, next, turn }: SlotRecord): Cost {
  const data = next === task ? plan.dataOf(task) : []
  const waitsFor = next.status.wait?.For
  if (!turn && data.length === 0) return 'none'
  if (waitsFor === 'volume-move') return 'turn'
  // A drain moves a volume unless its `problem` says that no node can take it, and repeats a move that has failed.
  const willMove = ({ nodeId, problem }: Volume): boolean =>
    problem?.action === 'move' ? problem.nodeId !== '' : waitsFor === 'volume' && isInvalidNode(plan.node(nodeId))
  if (data.some((volume) => !plan.isHeard(volume.nodeId) || willMove(volume))) return 'awaited'
  if (plan.room.fits(next)) return 'turn'
  if (data.length > 0 && waitsFor === 'volume') return 'stranded'
  return turn === 'until-up' && isOfUpdate(plan, next) ? 'unplaced' : 'none'
}

/** A task counts as running at once if the other replicas were silent at its start. Its turn lasts until it listens all the same. */
function mayListenSoon(plan: ServicePlan, task: Task): boolean {
  const { turnAt, followsListener } = task
  return followsListener === true && isUnproven(task) && awaitsListener(plan, turnAt ?? task.meta.createdAt)
}

/**
 * A global service has no live task on a silent node. But a stop that this node has not heard strikes when it returns, so its slot keeps
 * the turn through a short cut.
 */
function interruptedSlots(plan: ServicePlan): readonly Slot[] {
  if (!isGlobal(plan.service.spec) || plan.startsFirst) return []
  const keepsTurn = (task: Task): boolean =>
    isStoppedForUpdate(plan, task) && plan.isWithin(task.meta.updatedAt, TIMES.oneCutMs)
  return slotsOf(plan.storedTasks(), true).filter(
    ({ live, tasks }) => live.every((task) => plan.hasLostNode(task)) && tasks.some(keepsTurn),
  )
}
