// A task that must leave its node waits for its successor and its turn, but a drain must end even if the service starts nowhere else.

import type { Leaving, Task } from '../../api/objects.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { ageMs, endOfWatch } from '../loop/waits.ts'
import { movePatienceMs } from '../tasks/leaving.ts'
import { isLive, isRunning, mayRun, type Slot } from '../tasks/slots.ts'
import type { ServicePlan } from './service-plan.ts'

/** The scheduler has tried a node that has been ready for this long. */
const TRIED_MS = 1_000

/** "No suitable node" may be older than the reason to move, and a user who moves a label may remove it first. */
const SEARCH_MS = 10_000

export class MoveDeadline {
  readonly #plan: ServicePlan
  readonly #movedMs: number
  readonly #slots: readonly Slot[]

  constructor(plan: ServicePlan, slots: readonly Slot[]) {
    this.#plan = plan
    this.#slots = slots
    const moved = slots.flatMap(({ live }) => live.filter(hasMoved))
    this.#movedMs = moved.reduce((lastMs, { meta }) => Math.max(lastMs, parseTime(meta.updatedAt)), 0)
  }

  /** The time counts from the last completed move too, so that it does not depend on the number of replicas. */
  isOver(since: string): boolean {
    const plan = this.#plan
    return endOfWatch(Math.max(parseTime(since), this.#movedMs), movePatienceMs(plan.service), plan) <= plan.nowMs
  }

  /** Whether the scheduler's "no suitable node" for the successor is final. */
  hasSearched({ kind, since }: Leaving, { status }: Task): boolean {
    return (kind === 'drain' && status.timestamp >= since) || ageMs(parseTime(since), this.#plan.nowMs) >= SEARCH_MS
  }

  /** Whether a node may soon be free: a task of the service is stopping there, or its successor is starting. */
  mayRegainRoom(): boolean {
    const plan = this.#plan
    const isUnderWay = (task: Task): boolean => task.desiredState === 'running' && mayRun(task) && !task.failures
    if (this.#slots.some(({ live }) => live.filter(isUnderWay).length > 1)) return true
    const isLeaving = (task: Task): boolean =>
      mayRun(task) || ageMs(parseTime(task.meta.updatedAt), plan.nowMs) < TRIED_MS
    return plan.storedTasks().some((task) => !isLive(task) && plan.isHeard(task.nodeId) && isLeaving(task))
  }

  /** Whether the scheduler's "no suitable node" may not last: an active node has not yet found the new leader, or has only just done so. */
  mayGainNode(): boolean {
    return this.#plan.nodes().some(({ spec, status, readySince }) => {
      const isNew = readySince !== undefined && ageMs(parseTime(readySince), this.#plan.nowMs) < TRIED_MS
      return (spec.Availability ?? 'active') === 'active' && (status.state === 'unknown' || isNew)
    })
  }
}

function hasMoved(task: Task): boolean {
  const { turnAt, origin, leaving } = task
  const isPlanned = turnAt !== undefined || origin?.isAfterLostNode === true || origin?.kind === 'update'
  return isPlanned && isRunning(task) && !leaving
}
