// Handles an engine that has stopped or hangs. The node still sends heartbeats then, so the worker itself must tell the managers,
// and check in the kernel which containers still run.
//
// - A task whose process has exited is removed from load balancing at once.
// - The node gets no new tasks as soon as the connection to the engine is lost.
// - After an outage that is longer than a restart takes, tasks without a process are ended. If no task is left, the node is down.
// - A worker that starts during the outage uses the stored node description, if it finds a container that still runs.

import { isDeepStrictEqual } from 'node:util'
import type { EngineOutage } from '../../api/observe/engine-outage.ts'
import { isToRun, type NodeDescription } from '../../api/spec.ts'
import { TIMES } from '../../api/times.ts'
import { unlessAborted, untilAborted } from '../../lib/async/scope.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, type Timer, untilMultipleMs } from '../../lib/time/clock.ts'
import type { EngineLoss, Executor, ObservedContainer } from '../executor.ts'
import type { TaskManager } from './task-manager.ts'
import { type LastKnown, NOT_STARTED, outcomeWithoutEngine, PROCESS_GONE } from './without-engine.ts'

export type EngineFacts = Pick<NodeDescription, 'EngineOutage' | 'EngineProblem'>

export interface EngineWatchOptions {
  readonly executor: Pick<Executor, 'runs'>
  readonly ask: () => Promise<NodeDescription>
  /** whether plain containers of this node may run on cluster networks */
  readonly hasAttachments: () => boolean
  /** Called when `facts` has changed, before any task ends for that reason. */
  readonly onChange: () => void
  /** Stores the node's description on disk. After a restart of the worker, the stored description is passed to `restore`. */
  readonly store: (description: NodeDescription) => void
  /** Called when a container's process has ended without the engine reporting it, which suggests that the engine hangs. */
  readonly onDoubt: () => void
  readonly clock: Clock
  readonly log: Log
}

type Tasks = Pick<TaskManager, 'lastKnown' | 'setError' | 'giveUp'>

interface Failure {
  readonly sinceMs: number
  readonly reason: string
}

const POLL_MS = 1_000
const SILENT = `no answer within ${TIMES.engineOutageMs / 1000}s`

export class EngineWatch {
  readonly #options: EngineWatchOptions
  #tasks: Tasks | undefined
  #last: NodeDescription | undefined
  #stored: NodeDescription | undefined
  #isListed = false
  #asking: Promise<void> | undefined
  /** when and why the engine's event stream was lost; undefined once the engine has listed its containers again */
  #lost: (Failure & EngineLoss) | undefined
  /** since when, and why, a request for the engine's description has had no answer; undefined after the next answer */
  #unanswered: Failure | undefined
  /** How long the last two descriptions took. One slow answer may be the end of an outage; two mean that the engine is slow. */
  #tookMs: readonly [number, number] = [0, 0]
  /** tasks whose process was missing at the last check */
  #missing: ReadonlySet<string> = new Set()
  #facts: EngineFacts = {}

  constructor(options: EngineWatchOptions) {
    this.#options = options
  }

  /** The fields to add to the node's description. */
  get facts(): EngineFacts {
    return this.#facts
  }

  restore(stored: NodeDescription | undefined): void {
    this.#stored = stored
  }

  /** The engine's description, or the last known one. Only the first call may fail, or wait long for an engine that is starting. */
  async describe(): Promise<NodeDescription> {
    if (this.#last) this.#asking ??= this.#ask()
    else this.#last = await this.#first()
    if (this.#asking) await this.#within(TIMES.engineOutageMs, this.#asking)
    this.#store()
    return this.#last!
  }

  /** Runs until `signal` aborts. */
  async run(tasks: Tasks, signal: AbortSignal): Promise<void> {
    const { clock } = this.#options
    let timer: Timer | undefined
    const lookLater = (): void => {
      timer = clock.setTimer(untilMultipleMs(clock.nowMs(), POLL_MS), () => {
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
    this.#isListed = false
    // Nothing is reported before the engine's first description, because the node has no session until then.
    if (this.#lost || !this.#last) return
    const reason = reasonOf(error)
    this.#options.log.warn({ err: errorMessage(error), ...loss }, 'the Docker Engine does not answer')
    this.#lost = { ...loss, reason, sinceMs: this.#options.clock.nowMs() }
    this.#look()
  }

  /**
   * Call this when the engine has listed its containers, before the task manager gets the list. The outage is then reported as over before
   * any task ends, so that the successors of those tasks can be scheduled on this node.
   */
  onList(): void {
    this.#isListed = true
    this.#lost = undefined
    this.#unanswered = undefined
    this.#tell({})
  }

  async #first(): Promise<NodeDescription> {
    const asked = this.#options.ask()
    try {
      const answer = await this.#within(TIMES.engineFirstAnswerMs, asked)
      return answer ?? this.#startWithoutEngine(SILENT, TIMES.engineFirstAnswerMs) ?? (await asked)
    } catch (error) {
      const stored = this.#startWithoutEngine(reasonOf(error), 0)
      if (!stored) throw error
      return stored
    }
  }

  /**
   * Lets the worker start although the engine does not answer: returns the stored description if a container still runs. Otherwise, as
   * after a reboot, returns undefined; the node then opens no session, and managers count it as down.
   */
  #startWithoutEngine(reason: string, awayMs: number): NodeDescription | undefined {
    const { executor, clock, log } = this.#options
    const containers = this.#tasks?.lastKnown().flatMap((known) => reportedContainer(known) ?? []) ?? []
    if (!this.#stored || !containers.some((one) => executor.runs(one))) return undefined
    const { EngineProblem, ...description } = this.#stored
    log.warn({ err: reason }, 'the Docker Engine does not answer')
    const sinceMs = clock.nowMs() - (EngineProblem ? TIMES.engineOutageMs : awayMs)
    this.#unanswered = { reason, sinceMs }
    if (!this.#isListed) this.#lost = { hasLiveRestore: true, isShuttingDown: false, reason, sinceMs }
    this.#look()
    return description
  }

  async #within<T>(limitMs: number, work: Promise<T>): Promise<T | undefined> {
    const late = new AbortController()
    const timer = this.#options.clock.setTimer(limitMs, () => late.abort())
    return unlessAborted(work, late.signal).finally(() => timer.cancel())
  }

  #store(): void {
    const { EngineProblem } = this.#facts
    const description = this.#last && { ...this.#last, ...(EngineProblem && { EngineProblem }) }
    if (!description || isDeepStrictEqual(description, this.#stored)) return
    this.#stored = description
    this.#options.store(description)
  }

  async #ask(): Promise<void> {
    const { ask, clock } = this.#options
    this.#unanswered ??= { sinceMs: clock.nowMs(), reason: SILENT }
    const askedMs = clock.nowMs()
    try {
      this.#last = await ask()
      this.#tookMs = [this.#tookMs[1], clock.nowMs() - askedMs]
      this.#unanswered = undefined
    } catch (error) {
      this.#unanswered &&= { ...this.#unanswered, reason: reasonOf(error) }
    } finally {
      this.#asking = undefined
    }
  }

  #look(): void {
    const tasks = this.#tasks
    if (!tasks) return
    const { executor, hasAttachments, clock } = this.#options
    const lost = this.#lost
    const limitMs = lost ? TIMES.engineOutageMs : Math.max(TIMES.engineOutageMs, 2 * Math.min(...this.#tookMs))
    const overdue = [lost, this.#unanswered].find((one) => one && clock.nowMs() - one.sinceMs >= limitMs)
    const seen = tasks
      .lastKnown()
      .map((known) => (lost && !known.container ? { ...known, container: reportedContainer(known) } : known))
      .map((known) => ({ known, runs: known.container?.state === 'running' ? executor.runs(known.container) : false }))
    this.#markEnded(tasks, seen)
    const outage: EngineOutage = lost?.isShuttingDown ? 'containers-stop' : 'containers-stay'
    if (!overdue) {
      this.#tell(lost ? { EngineOutage: outage } : {})
      return
    }
    const fates = seen.map(({ known, runs }) => [known.taskId, outcomeWithoutEngine(known, runs, lost)] as const)
    const isEmpty = fates.every(([, outcome]) => outcome !== 'unsettled') && (lost?.isShuttingDown || !hasAttachments())
    // Once down, the node stays down until the engine returns, because the pid of an ended process may be reused.
    const isDown = isEmpty || this.#facts.EngineOutage === 'no-containers'
    this.#tell({ EngineOutage: isDown ? 'no-containers' : outage, EngineProblem: overdue.reason })
    for (const [taskId, outcome] of fates)
      if (outcome !== 'unsettled' && outcome !== 'idle') tasks.giveUp(taskId, outcome, ERRORS[outcome])
  }

  /**
   * Sets an error on running tasks whose process is gone, so that they get no traffic. While the engine is connected, this waits for one
   * more check, so that the engine can report the exit itself.
   */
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
    this.#store()
    this.#options.onChange()
  }
}

/** The reason of an outage for users. Node.js describes a stream that breaks only with a word such as "aborted". */
function reasonOf(error: unknown): string {
  return ['ECONNRESET', 'EPIPE', 'ERR_STREAM_PREMATURE_CLOSE'].includes(errorCode(error) ?? '')
    ? 'the connection to it broke, and it has not come back: it has probably crashed or was killed'
    : errorMessage(error)
}

/** Reconstructs the container of a running task from the task's status. */
function reportedContainer({ taskId, status }: LastKnown): ObservedContainer | undefined {
  const { ContainerID: containerId, PID: pid = 0 } = status.container ?? {}
  if (status.state !== 'running' || !containerId) return undefined
  return { taskId, containerId, state: 'running', pid, exitCode: 0, error: '', health: 'none', ports: status.ports }
}

const ERRORS = { shutdown: '', failed: PROCESS_GONE, rejected: NOT_STARTED } as const
