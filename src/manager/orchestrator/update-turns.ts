// Replaces outdated tasks. With stop-first, the successors of the next slots are prepared while the current ones start, so that pulling
// their image adds no time. Unlike a move, an update never stops a task whose successor cannot start.

import { serves } from '../../api/convergence/slot-task.ts'
import { closedText } from '../../api/listening.ts'
import type { Task } from '../../api/objects.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { endOfWait } from '../loop/waits.ts'
import { goOnCommand } from '../tasks/leaving.ts'
import { mayBeMigrating } from '../tasks/may-be-migrating.ts'
import { hasEnded, isRunning, mayRun, newest, slotKey } from '../tasks/slots.ts'
import type { ClosedTask, Obstacle } from './closed-task.ts'
import { hasNoNode, isDelayed, preparationOf } from './handover.ts'
import type { ServicePlan } from './service-plan.ts'
import { orderOf } from './successor.ts'
import { type Replacement, TURN_RETRY_MS, type Turns } from './turns.ts'
import { hasFailed, isOverdue } from './update-failures.ts'

/** An update that waits for resources polls, because almost any change in the cluster can free some. */
const ROOM_RETRY_MS = 2_000

type Urgency = 'free' | 'idle' | 'served' | 'unplaced'

export class UpdateTurns {
  readonly #turns: Turns
  readonly #plan: ServicePlan
  readonly #all: readonly Replacement[]
  readonly #due: ReadonlyMap<Urgency, readonly Replacement[]>
  /** The successors that are prepared ahead. The parallelism limits them too, so that a bad image is pulled only that often. */
  #ahead = 0
  /** Why a slot keeps its old task: its successor would get no node or no image. Only the first such reason is kept. */
  #lack: Obstacle | undefined

  constructor(turns: Turns, all: readonly Replacement[]) {
    this.#turns = turns
    this.#plan = turns.plan
    this.#all = all
    this.#due = groupBy(
      all.filter(({ kind }) => kind === 'due'),
      ({ task }) => urgencyOf(turns.plan, task),
    )
  }

  /** Tasks that have failed or cannot start need no turn, so that a fix gets through. */
  replaceWithoutTurn(): void {
    for (const one of this.#due.get('free') ?? []) this.#begin(one, true)
  }

  /** Slots that serve nobody go first, since they cause no downtime. Those without a node go last, since they may never get one. */
  replaceOthers(): void {
    const turns = this.#turns
    const { holder } = turns
    const prepared = this.#all.filter((one) => this.#isPreparedAhead(one))
    for (const one of this.#due.get('idle') ?? []) if (!holder || !isComingBack(one.task)) this.#begin(one)
    for (const one of prepared) {
      if (turns.isHeld(one) || !turns.hasTurn(one)) continue
      // A stop that its node cannot hear would strike whenever the node returns.
      if (!this.#plan.isHeard(one.task.nodeId)) {
        this.#plan.requeueAt(this.#plan.nowMs + TURN_RETRY_MS)
        continue
      }
      this.#ahead--
      turns.stop(one)
    }
    // The slot for which the update waits needs a new task again if its old version had to be restarted.
    const served = (this.#due.get('served') ?? []).filter(({ slot }) => !holder || slot.tasks.includes(holder))
    if (this.#lack?.kind !== 'image') for (const one of served) this.#begin(one)
    for (const one of this.#due.get('unplaced') ?? []) if (turns.hasTurn(one, this.#ahead)) this.#begin(one)
  }

  /** Why the update waits; undefined if it does not, or if other slots still make progress. */
  obstacle(closed: ClosedTask | undefined): Obstacle | undefined {
    const { plan, budget, holder } = this.#turns
    if (closed?.isLate) {
      const { task } = closed
      const text = `the new task of ${plan.slotName(task)} ${closedText(task)}`
      const isSpared = mayBeMigrating(plan.service, task, plan.storedTasks())
      return { kind: 'port', text, slot: slotKey(task), mayBeMigrating: isSpared }
    }
    const { members } = budget
    if (members.length > 0 && this.#all.length > 0) plan.requeueAt(plan.nowMs + TURN_RETRY_MS)
    if (budget.isInUse || closed) return undefined
    const member = members.flatMap(({ live }) => newest(live) ?? []).find((task) => !mayRun(task))
    if (member && this.#all.some((one) => serves(one.task) && !this.#turns.hasTurn(one))) {
      const command = goOnCommand(plan.service, members.length + 1)
      const text = `${plan.slotName(member)} has data of its own and is down, so the other replicas keep running; \`${command}\` goes on without it`
      return { kind: plan.namesMissingReplica ? 'replica' : 'node', text }
    }
    if (holder) return { kind: 'new-task', text: `the new task of ${plan.slotName(holder)} is down` }
    return this.#ahead > 0 ? undefined : this.#lack
  }

  #begin(one: Replacement, isFree = false): void {
    const turns = this.#turns
    const order = isRunning(one.task) ? orderOf(this.#plan, one.reason) : 'stop-first'
    const isAhead = order === 'prepare-first'
    const hasPlace = isAhead ? this.#ahead < turns.budget.parallelism : turns.hasTurn(one)
    if (this.#plan.isFull || !(isFree || hasPlace)) return
    // The first slot without a place gets its successor all the same, which stays pending: a client that reads only the task list would
    // otherwise take the old tasks for the end of the update.
    const showsLack = isAhead && !this.#lack
    if (this.#mustStay(one.task)) {
      if (!showsLack) return
    } else if (isAhead) this.#ahead++
    if (order === 'stop-first') turns.stop(one)
    else turns.precede(one, order)
  }

  /** Whether the successor only waits for its turn. Also counts it among those that are ahead. */
  #isPreparedAhead(one: Replacement): boolean {
    if (one.kind !== 'preparing') return false
    const plan = this.#plan
    const { task, successor } = one
    const stage = preparationOf(plan, successor)
    if (hasEnded(successor) || (stage === 'no-node' && this.#mustStay(task))) return false
    const image = stage === 'no-image' ? plan.imageFor(successor) : undefined
    if (typeof image === 'object') {
      this.#lack ??= { kind: 'image', text: image.failed }
      return false
    }
    if (stage === 'preparing' && isOverdue(plan, successor)) return false
    this.#ahead++
    if (stage !== 'no-node') return stage !== 'preparing'
    // The old task stops anyway after a short wait. Another waiting task may hold the resources that the successor needs, as when two
    // services swap nodes.
    const givesWayMs = endOfWait(parseTime(successor.meta.updatedAt), ROOM_RETRY_MS, plan.nowMs)
    if (givesWayMs > plan.nowMs) plan.requeueAt(givesWayMs)
    return givesWayMs <= plan.nowMs
  }

  /** Whether a stop-first update has to leave a running task alone, because its successor would get no node. */
  #mustStay(task: Task): boolean {
    const plan = this.#plan
    const obstacle = plan.settings.order === 'stop-first' && isRunning(task) ? plan.room.claim(task) : undefined
    if (obstacle === undefined) return false
    this.#lack ??= { kind: 'node', text: obstacle }
    plan.requeueAt(plan.nowMs + ROOM_RETRY_MS)
    return true
  }
}

function urgencyOf(plan: ServicePlan, task: Task): Urgency {
  if (serves(task)) return 'served'
  // The others wait for a replica with data, so it must get the version that may give it a node.
  if (hasNoNode(task)) return plan.dataOf(task).length > 0 ? 'free' : 'unplaced'
  // Nobody starts an outdated task, and the replica that has the turn may need this one as its peer.
  if (task.desiredState === 'ready' && !isRunning(task) && !isDelayed(plan, task)) return 'free'
  const isFailing = task.failures && !isComingBack(task)
  return isFailing || (hasFailed(task) && task.status.state !== 'complete') ? 'free' : 'idle'
}

/** Whether the task starts with the old version after the loss of a node. Its replica may have served until then, whatever failed before. */
function isComingBack(task: Task): boolean {
  return task.hasKeptVersion === true && task.origin?.isAfterLostNode === true && !hasEnded(task)
}
