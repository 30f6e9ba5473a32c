// Stands in for an engine that has stopped or hangs. The node still sends heartbeats then, so the worker itself must tell the managers,
// and look in the kernel which containers live on.
//
// - A task whose process has ended leaves the load balancers at once.
// - The node gets no new tasks from the moment at which the connection is lost.
// - When a restart would be over, the tasks without a process end. If nothing is left, the node is down.

import { type EngineOutage, OUTAGE_MS } from '../api/engine-outage.ts'
import { isToRun, type NodeDescription } from '../api/spec.ts'
import { type Clock, type Timer, untilMultipleMs } from '../lib/clock.ts'
import { errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import { unlessAborted, untilAborted } from '../lib/scope.ts'
import type { EngineLoss, Executor } from './executor.ts'
import type { TaskManager } from './task-manager.ts'
import { fateWithoutEngine, type LastKnown, NOT_STARTED, PROCESS_GONE } from './without-engine.ts'

export type EngineFacts = Pick<NodeDescription, 'EngineOutage' | 'EngineProblem'>

export interface EngineWatchOptions {
  readonly executor: Pick<Executor, 'runs'>
  readonly ask: () => Promise<NodeDescription>
  /** whether plain containers of this node may run on cluster networks */
  readonly hasAttachments: () => boolean
  /** Called when `facts` has changed, before any task ends for that reason. */
  readonly onChange: () => void
  /** Called when the engine has missed the end of a container, and so may hang. */
  readonly onDoubt: () => void
  readonly clock: Clock
  readonly log: Log
}

type Tasks = Pick<TaskManager, 'lastKnown' | 'setError' | 'giveUp'>

interface Failure {
  readonly sinceMs: number
  readonly reason: string
}

const LOOK_MS = 1_000
const SILENT = `no answer within ${OUTAGE_MS / 1000}s`

export class EngineWatch {
  readonly #options: EngineWatchOptions
  #tasks: Tasks | undefined
  #last: NodeDescription | undefined
  #asking: Promise<NodeDescription> | undefined
  /** from the loss of the engine's events until its next list */
  #lost: (Failure & EngineLoss) | undefined
  /** from a request for the description until the next answer */
  #unanswered: Failure | undefined
  /** tasks whose process was missing at the last look */
  #missing: ReadonlySet<string> = new Set()
  #facts: EngineFacts = {}

  constructor(options: EngineWatchOptions) {
    this.#options = options
  }

  /** What belongs into the node's description. */
  get facts(): EngineFacts {
    return this.#facts
  }

  /** The engine's description, or its last one. Only the first call may fail or take long: a starting engine restores its containers. */
  async describe(): Promise<NodeDescription> {
    const { ask, clock } = this.#options
    const last = this.#last
    if (!last) {
      this.#last = await ask()
      return this.#last
    }
    const late = new AbortController()
    const timer = clock.setTimer(OUTAGE_MS, () => late.abort())
    this.#asking ??= this.#ask(last)
    const description = await unlessAborted(this.#asking, late.signal)
    timer.cancel()
    return description ?? last
  }

  /** Runs until `signal` aborts. */
  async run(tasks: Tasks, signal: AbortSignal): Promise<void> {
    const { clock } = this.#options
    let timer: Timer | undefined
    const lookLater = (): void => {
      timer = clock.setTimer(untilMultipleMs(clock.nowMs(), LOOK_MS), () => {
        lookLater()
        this.#look()
      })
    }
    this.#tasks = tasks
    lookLater()
    await untilAborted(signal)
    timer?.cancel()
    this.#tasks = undefined
  }

  onLost(error: unknown, loss: EngineLoss): void {
    // Before its first description, the node has no session.
    if (this.#lost || !this.#last) return
    const reason = errorMessage(error)
    this.#options.log.warn({ err: reason, ...loss }, 'the Docker Engine does not answer')
    this.#lost = { ...loss, reason, sinceMs: this.#options.clock.nowMs() }
    this.#look()
  }

  /** Call this before the task manager gets the list, so that the successors of ended tasks can come to this node. */
  onList(): void {
    this.#lost = undefined
    this.#unanswered = undefined
    this.#tell({})
  }

  async #ask(last: NodeDescription): Promise<NodeDescription> {
    const { ask, clock } = this.#options
    this.#unanswered ??= { sinceMs: clock.nowMs(), reason: SILENT }
    try {
      this.#last = await ask()
      this.#unanswered = undefined
      return this.#last
    } catch (error) {
      this.#unanswered &&= { ...this.#unanswered, reason: errorMessage(error) }
      return last
    } finally {
      this.#asking = undefined
    }
  }

  #look(): void {
    const tasks = this.#tasks
    if (!tasks) return
    const { executor, hasAttachments, clock } = this.#options
    const lost = this.#lost
    const overdue = [lost, this.#unanswered].find((one) => one && clock.nowMs() - one.sinceMs >= OUTAGE_MS)
    const seen = tasks
      .lastKnown()
      .map((known) => ({ known, runs: known.container?.state === 'running' ? executor.runs(known.container) : false }))
    this.#markEnded(tasks, seen)
    const outage: EngineOutage = lost?.isShuttingDown ? 'containers-stop' : 'containers-stay'
    if (!overdue) {
      this.#tell(lost ? { EngineOutage: outage } : {})
      return
    }
    const fates = seen.map(({ known, runs }) => [known.taskId, fateWithoutEngine(known, runs, lost)] as const)
    const isEmpty = fates.every(([, fate]) => fate !== 'unsettled') && (lost?.isShuttingDown || !hasAttachments())
    // The id of an ended process may be given to another one.
    const isDown = isEmpty || this.#facts.EngineOutage === 'no-containers'
    this.#tell({ EngineOutage: isDown ? 'no-containers' : outage, EngineProblem: overdue.reason })
    for (const [taskId, fate] of fates)
      if (fate !== 'unsettled' && fate !== 'idle') tasks.giveUp(taskId, fate, ERRORS[fate])
  }

  /** Managers of all versions send no connections to a running task with an error. A working engine gets one look to report the end. */
  #markEnded(tasks: Tasks, seen: readonly { readonly known: LastKnown; readonly runs: boolean | undefined }[]): void {
    const missing = new Set<string>()
    for (const { known, runs } of seen) {
      const { taskId, task, status, container } = known
      if (status.state !== 'running' || container?.state !== 'running' || !task || !isToRun(task.desiredState)) continue
      if (runs === true && status.error === PROCESS_GONE) tasks.setError(taskId, '')
      if (runs !== false || status.error !== '') continue
      missing.add(taskId)
      if (!this.#lost && !this.#missing.has(taskId)) continue
      tasks.setError(taskId, PROCESS_GONE)
      this.#options.onDoubt()
    }
    this.#missing = missing
  }

  #tell(facts: EngineFacts): void {
    if (facts.EngineOutage === this.#facts.EngineOutage && facts.EngineProblem === this.#facts.EngineProblem) return
    this.#facts = facts
    this.#options.onChange()
  }
}

const ERRORS = { shutdown: '', failed: PROCESS_GONE, rejected: NOT_STARTED } as const
