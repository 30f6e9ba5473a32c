// With stop-first, an update prepares the successors of the next slots while the current ones start, so that pulling their image adds no
// time. Unlike a move, it never stops a task whose successor cannot start.

import { hasEnded } from '../tasks/slots.ts'
import { type Preparation, preparationOf } from './handover.ts'
import type { ServicePlan } from './service-plan.ts'
import { isUpdate, mayRunOn, type SlotRecord } from './slot-record.ts'
import { orderOf } from './successor.ts'
import { isOverdue } from './update-failures.ts'
import type { Obstacle } from './update-obstacle.ts'

/** If the successor should fit but gets no node, the old task stops after this time: two services may have to swap their nodes. */
const GIVE_WAY_MS = 2_000

export class UpdateSuccessors {
  readonly #plan: ServicePlan
  /** The slots whose successors are on their way. The parallelism limits them too, so that a bad image is pulled only that often. */
  readonly #ahead = new Map<SlotRecord, Preparation>()
  /** The slots that keep their tasks, because a successor would get no node or no image. */
  readonly #lacks = new Map<SlotRecord, Obstacle>()

  constructor(plan: ServicePlan, slots: readonly SlotRecord[]) {
    this.#plan = plan
    for (const slot of slots.filter(isUpdate)) {
      const { successor } = slot
      if (!successor || orderOf(plan, slot) === 'start-first' || hasEnded(successor)) continue
      const stage = preparationOf(plan, successor)
      if (typeof stage === 'object') this.#lacks.set(slot, { kind: 'image', text: stage.failed })
      else if (stage === 'no-node' ? this.#hasRoom(slot) : !isOverdue(plan, successor)) this.#ahead.set(slot, stage)
    }
  }

  get count(): number {
    return this.#ahead.size
  }

  /** why the first such slot keeps its task */
  get lack(): Obstacle | undefined {
    return this.#lacks.values().next().value
  }

  isReady(slot: SlotRecord): boolean {
    const { task, successor } = slot
    if (!successor) return this.#hasRoom(slot)
    // A stop that its node cannot hear would strike whenever the node returns.
    if (!this.#plan.isHeard(task.nodeId)) return false
    const stage = this.#ahead.get(slot)
    return stage === 'no-node' ? !this.#plan.isWithin(successor.meta.updatedAt, GIVE_WAY_MS) : stage === 'prepared'
  }

  /**
   * The first slot without room gets its successor all the same, which stays pending: a client that reads only the task list would
   * otherwise take the old tasks for the end of the update.
   */
  mayPrepare(slot: SlotRecord): boolean {
    const { lack } = this
    const isNext = this.count < this.#plan.settings.parallelism || slot.state === 'starting'
    return isNext && lack?.kind !== 'image' && (this.#hasRoom(slot) || !lack)
  }

  add(slot: SlotRecord): void {
    if (isUpdate(slot) && !this.#lacks.has(slot)) this.#ahead.set(slot, 'preparing')
  }

  delete(slot: SlotRecord): void {
    this.#ahead.delete(slot)
  }

  #hasRoom(slot: SlotRecord): boolean {
    const { startsFirst, room } = this.#plan
    const text = (!startsFirst || slot.state === 'starting') && mayRunOn(slot) && room.claim(slot.task)
    if (text) this.#lacks.set(slot, { kind: 'node', text })
    return !text
  }
}
