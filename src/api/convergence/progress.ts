// Turns the current state of a service and its tasks into progress lines and the states of the slots. A slot is the
// place of one replica: if its task ends, a new task takes the same slot. A tracker remembers the line number of each
// slot between readings, and does no input or output.

import { groupBy } from '../../lib/collections/group-by.ts'
import type { ServiceJson, TaskJson } from '../responses/docker-json.ts'
import { slotCondition } from './slot-condition.ts'
import { errorOf, hasEnded, isLive, isServingOrDone, newestFirst, type Slot } from './slot-state.ts'
import { slotTask } from './slot-task.ts'

/** Docker's order of the task states. Tasks in other states (remove, orphaned) are ignored. */
const RANKS: Readonly<Record<string, number>> = {
  new: 1,
  allocated: 2,
  pending: 3,
  assigned: 4,
  accepted: 5,
  preparing: 6,
  ready: 7,
  starting: 8,
  running: 9,
  complete: 10,
  shutdown: 11,
  failed: 12,
  rejected: 13,
}
const RUNNING = 9
const COMPLETE = 10
/** For a service with more tasks, only the total is shown. */
const MAX_LINES = 20
const STATE_WIDTH = 9
const MAX_ERROR_BYTES = 75

export interface ProgressLine {
  readonly id: string
  readonly action: string
  /** If `action` is a task's error, which may be cut: that task's state. */
  readonly taskState?: string
  readonly current?: number
  readonly total?: number
  /** The unit of `current` and `total`; undefined: bytes. */
  readonly units?: string
  readonly hideCounts?: boolean
  /** true: the line is also printed if the output is a pipe. Other lines with a progress bar are only shown on a terminal. */
  readonly summary?: boolean
}

export interface Reading {
  readonly service: ServiceJson
  readonly tasks: readonly TaskJson[]
  /** Nodes that are not down. */
  readonly activeNodes: ReadonlySet<string>
  /** Nodes that have gone down so recently that a job still waits for them. */
  readonly awaitedNodes?: ReadonlySet<string>
  readonly rollback: boolean
  /** wall time of the managers */
  readonly wallMs?: number
  /** Tasks of earlier specs. They tell whether a slot was in a crash loop. */
  readonly outdated?: readonly TaskJson[] | undefined
}

export interface Step {
  readonly lines: readonly ProgressLine[]
  /** The condition of each slot that has a task. In a global service, each node counts as a slot. */
  readonly slots: readonly Slot[]
  /** Whether the task of every slot runs or has completed. */
  readonly converged: boolean
}

export interface ProgressTracker {
  next(reading: Reading): Step
}

/** Creates the tracker for the service's mode; undefined if the mode is unknown. */
export function progressTracker(service: ServiceJson): ProgressTracker | undefined {
  const mode = service.Spec.Mode ?? {}
  if (mode.Replicated?.Replicas !== undefined) return new ReplicatedProgress()
  if (mode.Global) return new GlobalProgress()
  if (mode.ReplicatedJob) return new ReplicatedJobProgress(service)
  if (mode.GlobalJob) return new GlobalJobProgress()
  return undefined
}

const rank = (state: string) => RANKS[state] ?? 0
const ended = (state: string) => rank(state) > RUNNING

function overall(done: number, total: number, rollback: boolean): ProgressLine {
  const counts = `${done} out of ${total} tasks`
  return { id: 'overall progress', action: rollback ? `rolling back update: ${counts}` : counts }
}

function errorLine(id: string, { Status }: TaskJson, error: string): ProgressLine {
  return { id, action: shortError(error), taskState: Status.State }
}

function shortError(line: string): string {
  return Buffer.byteLength(line) > MAX_ERROR_BYTES
    ? `${Buffer.from(line)
        .subarray(0, MAX_ERROR_BYTES - 1)
        .toString()}…`
    : line
}

/**
 * Returns the progress line of one task. Returns undefined if the task has ended without an error: the displayed line then stays as it is
 * until the slot has a new task.
 */
function taskLine(id: string, task: TaskJson): ProgressLine | undefined {
  const error = errorOf(task)
  if (error) return errorLine(id, task, error)
  if (task.Status.State === 'complete') return { id, action: 'complete' }
  if (ended(task.DesiredState) || ended(task.Status.State)) return undefined
  return stateLine(id, task, RUNNING)
}

function stateLine(id: string, task: TaskJson, total: number): ProgressLine {
  const state = task.Status.State
  return { id, action: state.padEnd(STATE_WIDTH), current: rank(state), total, hideCounts: true }
}

/** Picks the first task in `order` for each slot or node. `key` returns the slot or node of a task. */
function firstTasks<K>(tasks: readonly TaskJson[], key: (task: TaskJson) => K, order: TaskOrder): Map<K, TaskJson> {
  const first = new Map<K, TaskJson>()
  for (const task of tasks) {
    if (rank(task.DesiredState) === 0 || rank(task.Status.State) === 0) continue
    const other = first.get(key(task))
    if (!other || order(task, other) < 0) first.set(key(task), task)
  }
  return first
}

type TaskOrder = (a: TaskJson, b: TaskJson) => number

const byObservedState: TaskOrder = (a, b) => rank(a.Status.State) - rank(b.Status.State)
const byDesiredState: TaskOrder = (a, b) => rank(a.DesiredState) - rank(b.DesiredState) || byObservedState(a, b)
const slotOf = (task: TaskJson): number => task.Slot ?? 0
const nodeOf = (task: TaskJson): string => task.NodeID ?? ''

/**
 * Returns the condition of each slot or node. A slot is left out if all its tasks are to be removed. `key` returns the slot
 * or node of a task.
 */
function slotsOf<K>(
  { wallMs = 0, outdated = [] }: Reading,
  tasks: readonly TaskJson[],
  key: (task: TaskJson) => K,
): readonly Slot[] {
  const isKept = ({ DesiredState }: TaskJson): boolean => rank(DesiredState) > 0
  const history = groupBy(outdated.filter(isKept), key)
  // The callers have left out the tasks of nodes that are down.
  const observation = { nowMs: wallMs, isNodeDown: () => false }
  return [...groupBy(tasks.filter(isKept), key)].map(([place, own]) =>
    slotCondition(own.map(slotTask), { ...observation, history: history.get(place)?.map(slotTask) }),
  )
}

class ReplicatedProgress implements ProgressTracker {
  /** Slot numbers may have gaps, but line numbers have none. */
  readonly #lineOfSlot = new Map<number, number>()
  #started = false
  #done = false

  next(reading: Reading): Step {
    const { service, tasks, activeNodes, rollback } = reading
    const replicas = service.Spec.Mode?.Replicated?.Replicas ?? 0
    const lines: ProgressLine[] = []
    if (!this.#started) {
      lines.push(overall(0, replicas, rollback))
      if (replicas <= MAX_LINES) for (let i = 1; i <= replicas; i++) lines.push({ id: `${i}/${replicas}`, action: ' ' })
      this.#started = true
    }
    const reachable = tasks.filter(({ NodeID }) => !NodeID || activeNodes.has(NodeID))
    const bySlot = firstTasks(reachable, slotOf, byDesiredState)
    const slots = slotsOf(reading, reachable, slotOf)
    const there = slots.filter((slot) => isServingOrDone(service.Spec, slot)).length
    if (there !== replicas) this.#done = false
    for (const [slot, task] of bySlot) {
      let number = this.#lineOfSlot.get(slot)
      if (number === undefined) {
        number = this.#lineOfSlot.size + 1
        this.#lineOfSlot.set(slot, number)
      }
      if (this.#done || replicas > MAX_LINES || number > replicas) continue
      const line = taskLine(`${number}/${replicas}`, task)
      if (line) lines.push(line)
    }
    if (!this.#done) {
      lines.push(overall(there, replicas, rollback))
      this.#done = there === replicas
    }
    return { lines, slots, converged: there === replicas }
  }
}

/** Nodes whose last task the managers have stopped without a successor, because the node is drained or no longer meets the constraints. */
function leftNodes(tasks: readonly TaskJson[]): ReadonlySet<string> {
  const byNode = [...groupBy(tasks, ({ NodeID = '' }) => NodeID)]
  const left = byNode.filter(([, own]) => !own.some(isLive) && !hasEnded(own.toSorted(newestFirst)[0]!))
  return new Set(left.map(([node]) => node))
}

class GlobalProgress implements ProgressTracker {
  #started = false
  #done = false

  next(reading: Reading): Step {
    const { activeNodes, rollback } = reading
    // Tasks on nodes that are down are ignored, so that the command does not wait for these nodes.
    const left = leftNodes(reading.tasks)
    const tasks = reading.tasks.filter(
      ({ NodeID = '' }) => NodeID === '' || (activeNodes.has(NodeID) && !left.has(NodeID)),
    )
    const byNode = firstTasks(tasks, nodeOf, byDesiredState)
    const lines: ProgressLine[] = []
    if (!this.#started) {
      if (byNode.size === 0) {
        return { lines: [{ id: 'overall progress', action: 'waiting for new tasks' }], slots: [], converged: false }
      }
      lines.push(overall(0, byNode.size, rollback))
      this.#started = true
    }
    const slots = slotsOf(reading, tasks, nodeOf)
    const there = slots.filter((slot) => isServingOrDone(reading.service.Spec, slot)).length
    if (there !== slots.length) this.#done = false
    for (const [node, task] of byNode) {
      if (this.#done || byNode.size > MAX_LINES) continue
      const line = taskLine(node.slice(0, 12), task)
      if (line) lines.push(line)
    }
    if (!this.#done) {
      lines.push(overall(there, slots.length, rollback))
      this.#done = there === slots.length
    }
    return { lines, slots, converged: there === slots.length }
  }
}

const ofIteration = (tasks: readonly TaskJson[], iteration: number) =>
  tasks.filter((task) => task.JobIteration !== undefined && (task.JobIteration.Index ?? 0) === iteration)

function jobLine(id: string, task: TaskJson): ProgressLine {
  const error = errorOf(task)
  return error ? errorLine(id, task, error) : stateLine(id, task, COMPLETE)
}

function jobProgress(done: number, total: number): ProgressLine {
  const action = `${String(done).padStart(String(total).length)} out of ${total} complete`
  return { id: 'job progress', action, current: done, total, hideCounts: true, summary: true }
}

class ReplicatedJobProgress implements ProgressTracker {
  readonly #iteration: number
  readonly #concurrent: number
  readonly #total: number
  #started = false

  constructor(service: ServiceJson) {
    const job = service.Spec.Mode?.ReplicatedJob ?? {}
    this.#iteration = service.JobStatus?.JobIteration?.Index ?? 0
    this.#total = job.TotalCompletions ?? 1
    this.#concurrent = job.MaxConcurrent ?? 1
  }

  next(reading: Reading): Step {
    const tasks = ofIteration(reading.tasks, this.#iteration)
    const lines: ProgressLine[] = []
    if (!this.#started) {
      lines.push(...this.#overall(0, 0))
      if (this.#total <= MAX_LINES) {
        for (let i = 1; i <= this.#total; i++) lines.push({ id: `${i}/${this.#total}`, action: ' ' })
      }
      this.#started = true
    }
    const bySlot = firstTasks(tasks, slotOf, byObservedState)
    const slots = [...bySlot].sort(([a], [b]) => a - b)
    if (this.#total <= MAX_LINES) {
      for (const [at, [, task]] of slots.entries()) lines.push(jobLine(`${at + 1}/${this.#total}`, task))
    }
    const active = slots.filter(([, task]) => rank(task.Status.State) < COMPLETE).length
    const complete = slots.filter(([, task]) => task.Status.State === 'complete').length
    lines.push(...this.#overall(active, complete))
    return { lines, slots: slotsOf(reading, tasks, slotOf), converged: complete === this.#total }
  }

  #overall(active: number, complete: number): ProgressLine[] {
    const wanted = Math.min(this.#concurrent, this.#total - complete)
    const width = String(this.#concurrent).length
    const pad = (count: number) => String(count).padStart(width)
    return [
      jobProgress(complete, this.#total),
      { id: 'active tasks', action: `${pad(active)} out of ${pad(wanted)} tasks` },
    ]
  }
}

class GlobalJobProgress implements ProgressTracker {
  /**
   * The nodes that had a task in the first reading. Nodes that join later also run the job, but the command does not
   * wait for them.
   */
  #nodes: ReadonlySet<string> | undefined

  next(reading: Reading): Step {
    const { service, tasks, activeNodes, awaitedNodes } = reading
    const own = ofIteration(tasks, service.JobStatus?.JobIteration?.Index ?? 0)
    const lines: ProgressLine[] = []
    if (!this.#nodes) {
      if (own.length === 0 && activeNodes.size > 0) {
        return { lines: [{ id: 'job progress', action: 'waiting for tasks' }], slots: [], converged: false }
      }
      this.#nodes = new Set(own.map(nodeOf))
      lines.push(jobProgress(0, this.#nodes.size))
    }
    const left = leftNodes(own)
    const isComplete = (node: string) => own.some((task) => task.NodeID === node && task.Status.State === 'complete')
    const mayWork = (node: string) => (activeNodes.has(node) && !left.has(node)) || awaitedNodes?.has(node)
    const nodes = new Set([...this.#nodes].filter((node) => mayWork(node) || isComplete(node)))
    const awaited = own.filter(({ NodeID = '' }) => nodes.has(NodeID))
    const byNode = firstTasks(awaited, nodeOf, byObservedState)
    if (nodes.size <= MAX_LINES) for (const [node, task] of byNode) lines.push(jobLine(node, task))
    const complete = [...byNode.values()].filter((task) => task.Status.State === 'complete').length
    lines.push(jobProgress(complete, nodes.size))
    const slots = slotsOf(reading, awaited, nodeOf)
    return { lines, slots, converged: complete === nodes.size }
  }
}
