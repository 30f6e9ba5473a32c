// A move is any reason to leave but an update. It waits for its successor and its turn, but a drain must end even if the service starts
// nowhere else.

import type { Leaving, Task } from '../../api/objects.ts'
import { hasEarlyTraffic } from '../../api/tasks/early-health.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { endOfWatch } from '../loop/waits.ts'
import { moveDeadlineMs } from '../tasks/leaving.ts'
import { hasNoNode, isRunning, mayRun } from '../tasks/slots.ts'
import { isPrepared, preparationOf } from './handover.ts'
import { isUrgent } from './reasons.ts'
import type { ServicePlan } from './service-plan.ts'
import type { SlotRecord } from './slot-record.ts'
import { runs } from './task-state.ts'

/** A user who moves a label to another node may remove it first. */
const RELABEL_MS = 10_000

export class Moves {
  readonly #plan: ServicePlan
  /** when the last replica that has moved came up */
  readonly #progressMs: number
  /** True if no remaining move can get a node, or will: such replicas stop after those that can move. */
  readonly #areStranded: boolean

  constructor(plan: ServicePlan, slots: readonly SlotRecord[], hasTurn: (slot: SlotRecord) => boolean) {
    this.#plan = plan
    const moves = slots.filter((slot) => leavingOf(plan, slot))
    const all = moves.length > 0 ? slots : []
    const moved = all.flatMap(({ live }) => live.filter(hasMoved))
    this.#progressMs = moved.reduce((lastMs, { meta }) => Math.max(lastMs, parseTime(meta.updatedAt)), 0)
    const freesNode = ({ task, next }: SlotRecord): boolean => next !== task && mayRun(next) && !next.failures
    this.#areStranded = moves.every((slot) => this.#isStranded(slot) && hasTurn(slot)) && !all.some(freesNode)
  }

  /** The deadline counts from the last progress too, so that it does not depend on the number of replicas. */
  cannotWait(slot: SlotRecord): boolean {
    const plan = this.#plan
    const leaving = leavingOf(plan, slot)
    if (!leaving) return false
    const hasClients = runs(slot.state) || (slot.works && hasEarlyTraffic(slot.task))
    if (isUrgent(leaving) || !hasClients || this.#areStranded) return true
    const sinceMs = Math.max(parseTime(leaving.since), this.#progressMs)
    return (
      leaving.kind !== 'rebalance' && endOfWatch(sinceMs, moveDeadlineMs(plan.service, slot.task), plan) <= plan.nowMs
    )
  }

  /** If a volume moves, the successor gets its node only after the old task has ended. */
  isReady({ reason, successor }: SlotRecord): boolean {
    if (!successor || reason?.kind === 'volume') return true
    return isPrepared(this.#plan, successor) && !(hasNoNode(successor) && this.#mayGetNode(successor))
  }

  lacksNode({ reason, successor }: SlotRecord): boolean {
    if (!successor || reason?.kind === 'rebalance' || reason?.kind === 'volume') return false
    return preparationOf(this.#plan, successor) === 'no-node'
  }

  #isStranded(slot: SlotRecord): boolean {
    const { kind, since } = leavingOf(this.#plan, slot)!
    if (!this.lacksNode(slot) || this.#mayGetNode(slot.successor!)) return false
    return kind === 'drain' || !this.#plan.isWithin(since, RELABEL_MS)
  }

  /** The scheduler's "no suitable node" may be outdated, or an active node may not have found the new leader yet. */
  #mayGetNode(successor: Task): boolean {
    const unheard = this.#plan.nodes().filter(({ status }) => status.state === 'unknown')
    return unheard.some(({ spec }) => (spec.Availability ?? 'active') === 'active') || this.#plan.room.fits(successor)
  }
}

/** Why the slot's task moves, and since when; undefined if it does not. */
export function leavingOf(plan: ServicePlan, { task: { nodeId, leaving }, reason }: SlotRecord): Leaving | undefined {
  if (!reason || reason.kind === 'update') return undefined
  const drainedAt = reason.kind === 'drain' ? plan.node(nodeId)?.drainedAt : undefined
  return { ...reason, since: leaving?.kind === reason.kind ? leaving.since : (drainedAt ?? formatTime(plan.nowMs)) }
}

function hasMoved(task: Task): boolean {
  return Boolean(task.turn ?? task.origin?.isAfterLostNode) && isRunning(task) && !task.leaving
}
