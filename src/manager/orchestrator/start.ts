// Says when a task that was created as `ready` may start.

import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import { writesToMount } from '../../api/object-facts.ts'
import type { Node, Task } from '../../api/objects.ts'
import { hasRunBeside } from '../../api/tasks/write-beside.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import { endOfWatch } from '../loop/waits.ts'
import { unchanged } from '../store/unchanged.ts'
import { type HolderFacts, refusedHolder } from '../tasks/refused-node.ts'
import { isPreparedStep, stopsServers } from '../tasks/server-gap.ts'
import { awaitsNodeUntilMs } from '../tasks/silent-job.ts'
import { dueMs, isDown, isLive, mayRun, type Slot } from '../tasks/slots.ts'
import { stopTimeMs } from '../tasks/stop-time.ts'
import { handOver, isDelayed } from './handover.ts'
import type { ServicePlan } from './service-plan.ts'

/** What decides whether a task may start. A `ServicePlan` has it. */
export interface StartFacts extends HolderFacts, Pick<ReconcileContext, 'nowMs' | 'stalls' | 'steadySinceMs'> {}

export interface PredecessorWait {
  /**
   * - `silent-node`: a job's task may still be at work on a node that is down, or a task with data on one that is refused
   * - `no-engine`: it writes to a mount, and its node has no engine to stop it
   * - `stopping`: it was told to stop, and has not ended yet
   */
  readonly kind: 'silent-node' | 'no-engine' | 'stopping'
  /** at least one */
  readonly tasks: readonly Task[]
  /** when the wait ends at the latest; undefined if it has no limit */
  readonly untilMs: number | undefined
}

/** Time for the engine to end a container that was killed after its grace period. After that, the successor starts anyway. */
const KILL_TIMEOUT_MS = 60_000
/** Only the events of a step wake its servers. The end of a server or another step wakes no step, and neither does the loss of a node. */
const GAP_POLL_MS = 250
/** How long a server stays down after a step, if a release is about to stop it again. */
const NEXT_STEP_MS = 5_000

/** The desired state of a new task in a vacant slot. After a short drain or scale down, the last task may still be stopping. */
export function firstState(plan: ServicePlan, history: readonly Task[]): 'ready' | 'running' {
  return history.some((task) => isStopping(plan, task)) && !plan.startsFirst ? 'ready' : 'running'
}

/** Raises the task's desired state from READY to RUNNING when its delay is over and the previous tasks have stopped. */
export function startWhenDue(plan: ServicePlan, slot: Slot, task: Task): void {
  if (isDelayed(plan, task)) return
  // The old task has ended by itself, or something else has stopped it.
  if (isBeforeTurn(task)) plan.add(...handOver(plan, task, 'while-placed'))
  else if (!awaitsPredecessors(plan, slot, task) && !awaitsData(plan, task)) {
    // Other passes decide about the rivals, and may be starting one right now.
    const checks = plan.serverGap.rivalsOf(task).map(unchanged)
    plan.add(plan.update(task, { desiredState: plan.runningState }), ...checks)
  }
}

/** Whether the task is a server that waits for a step, or a step that waits for its image or for a server. */
function awaitsData(plan: ServicePlan, task: Task): boolean {
  if (stopsServers(task) && !isPreparedStep(task)) return true
  const gap = plan.serverGap
  const waits = (gap.stepFor(task) ?? gap.holderOf(task)) !== undefined || wouldStopAtOnce(plan, task)
  if (waits) plan.requeueAt(plan.nowMs + GAP_POLL_MS)
  return waits
}

/**
 * Whether another step or a new version is about to stop a server that returns from a step. A server often misses the signal in its first
 * moments, and is then killed after its grace period.
 */
function wouldStopAtOnce(plan: ServicePlan, task: Task): boolean {
  if (!task.origin?.followsStep) return false
  const isReplaced = plan.isUpdating && plan.isDirty(task)
  const since = isReplaced ? plan.service.updateStatus?.StartedAt : plan.serverGap.continuedStep(task)?.meta.updatedAt
  return since !== undefined && plan.isWithin(since, NEXT_STEP_MS)
}

function awaitsPredecessors(plan: ServicePlan, { tasks }: Slot, task: Task): boolean {
  const wait = predecessorWait(plan, tasks, task)
  if (wait?.untilMs !== undefined) plan.requeueAt(wait.untilMs)
  return wait !== undefined
}

/** The earlier tasks of its slot that hold the task back, if any do. */
export function predecessorWait(
  facts: StartFacts,
  slotTasks: readonly Task[],
  task: Task,
): PredecessorWait | undefined {
  const nodeOf = (nodeId: string): Node | undefined => facts.node(nodeId)
  const holder = refusedHolder(facts, slotTasks)
  if (holder) return { kind: 'silent-node', tasks: [holder], untilMs: undefined }
  const silent = slotTasks.filter((one) => awaitsNodeUntilMs([one], nodeOf, facts.nowMs) !== undefined)
  if (silent.length > 0)
    return { kind: 'silent-node', tasks: silent, untilMs: awaitsNodeUntilMs(silent, nodeOf, facts.nowMs) }
  const unended = slotTasks.filter((one) => !isLive(one) && isStopping(facts, one) && !hasRunBeside(task, one))
  // A node without its engine cannot stop the container. The container gets no traffic, so wait for it only if it writes to a mount.
  const stuck = unended.filter((one) => writesToMount(one) && nodeOf(one.nodeId)?.description.EngineOutage)
  if (stuck.length > 0) return { kind: 'no-engine', tasks: stuck, untilMs: undefined }
  const stopping = unended.filter((one) => writesToMount(one) || !nodeOf(one.nodeId)?.description.EngineProblem)
  const untilMs = endOfWatch(dueMs(task), startsAtLatestMs(task, stopping) - dueMs(task), facts)
  return stopping.length > 0 && untilMs > facts.nowMs ? { kind: 'stopping', tasks: stopping, untilMs } : undefined
}

/** Whether the task may still be running, and its end will be reported: by its worker or, while its machine shuts down, by swarmd-net. */
export function isStopping(facts: Pick<StartFacts, 'node'>, task: Task): boolean {
  const node = facts.node(task.nodeId)
  return mayRun(task) && (!isDown(node) || node?.stoppingTaskIds?.includes(task.id) === true)
}

/**
 * The time at which the successor starts even if no worker has reported the end of its predecessors. It allows for their drain time,
 * `pre_stop` hook and grace period, and for some time to kill them.
 */
export function startsAtLatestMs(successor: Task, predecessors: readonly Task[]): number {
  return dueMs(successor) + Math.max(0, ...predecessors.map(stopTimeMs)) + KILL_TIMEOUT_MS
}
