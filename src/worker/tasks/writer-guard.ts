// Keeps two containers from writing to the same data: a task waits for the writer before it, and the container of an ended task gives way
// if somebody has started it again.

import { overlaps } from '../../api/mounts/bind-sources.ts'
import { writtenData } from '../../api/mounts/written-places.ts'
import type { WorkerWait } from '../../api/observe/task-wait.ts'
import { compareTaskStates, isTerminal } from '../../api/spec.ts'
import { KeyedMutex } from '../../lib/async/keyed-mutex.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { Executor, ObservedContainer } from '../executor.ts'
import { conflictingWriters, type RunningTask, takesOver } from '../volumes/conflicting-writer.ts'
import { DataHandover } from './data-handover.ts'
import type { Step } from './next-step.ts'
import { isSecondServer, mayKeepData, type NodeServers, ServerWatch } from './server-watch.ts'
import type { StatusReporter } from './status-reporter.ts'
import { containerRuns, desiredOf, type TaskEntry } from './task-entry.ts'

export interface WriterGuardOptions {
  readonly entries: ReadonlyMap<string, TaskEntry>
  readonly executor: Pick<Executor, 'databases'>
  readonly reporter: Pick<StatusReporter, 'reportNews' | 'reportStartedAgain'>
  readonly mayRestart: (taskId: string) => boolean
  /** decides the next step of this task alone */
  readonly step: (entry: TaskEntry) => void
  /** decides the next step of this task, and of those that may wait for it */
  readonly poke: (entry: TaskEntry) => void
  readonly clock: Clock
  readonly log: Log
}

export class WriterGuard {
  readonly #options: WriterGuardOptions
  /** The containers that somebody has started again after their end. Their tasks ignore that until a successor needs the data. */
  readonly #startedAgain = new Map<TaskEntry, ObservedContainer>()
  readonly #serverStarts = new KeyedMutex()
  readonly #handover: DataHandover

  constructor(options: WriterGuardOptions) {
    this.#options = options
    this.#handover = new DataHandover(options)
  }

  /** Whether the task's end must wait until its data is in its named volume. */
  holdsBackEnd(entry: TaskEntry, step: Step): boolean {
    return this.#handover.holdsBack(entry, step)
  }

  startedAgain(entry: TaskEntry, container: ObservedContainer): void {
    this.#startedAgain.set(entry, container)
  }

  /** Call this when the container that was started again has ended, or the task is gone. */
  forget(entry: TaskEntry): void {
    this.#startedAgain.delete(entry)
  }

  /** Ends a container that was started again if its successor runs, and otherwise reports it. */
  checkStartedAgain(entry: TaskEntry): void {
    if (this.#startedAgain.has(entry) && this.#hasRunningSuccessor(entry)) this.#giveWay((ended) => ended === entry)
    if (this.#startedAgain.has(entry)) this.#options.reporter.reportStartedAgain(entry)
  }

  /** Whether the task must not begin to write yet. Ended tasks that are in its way begin to stop. */
  awaitsWriter({ task, server }: TaskEntry): boolean {
    if (!task) return false
    this.#giveWay((ended) => ended.task !== undefined && takesOver(task, ended.task))
    return server?.other !== undefined || conflictingWriters(task, () => this.#runningTasks()).length > 0
  }

  /** The task that `awaitsWriter` has found; undefined if it is a database server, which the status names in its cause. */
  writerWait({ task }: TaskEntry): WorkerWait | undefined {
    const [other] = task ? conflictingWriters(task, () => this.#runningTasks()) : []
    if (!task || !other) return undefined
    const written = other.task ? writtenData(other.task) : []
    const shared = writtenData(task).find(({ place }) => written.some((one) => overlaps(one.place, place)))
    return { For: 'writer', TaskID: other.taskId, ...(shared && { Data: shared.place }) }
  }

  /** A program that shuts down cleanly writes its own state over that of the one which has taken its data. */
  async mustKill(entry: TaskEntry, container: ObservedContainer): Promise<boolean> {
    return this.#hasRunningSuccessor(entry) || isSecondServer(this.#servers(), container, entry.taskId)
  }

  /** Keeps the entry's `server` in step with its task and container. */
  watchServer(entry: TaskEntry): void {
    const { task, status, container } = entry
    if (container === 'unknown') return
    if (!task || container === 'absent' || !mayKeepData(task, container) || isTerminal(status.state)) {
      entry.server?.close()
      entry.server = undefined
      return
    }
    if (entry.server && !entry.server.isFor(task)) {
      entry.server.close()
      entry.server = undefined
    }
    entry.server ??= new ServerWatch({
      ...this.#options,
      ...this.#servers(),
      task,
      container,
      reported: status.cause?.OtherServer,
      starts: this.#serverStarts,
      onLook: (others) => {
        this.#giveWay((ended) => others.some(({ taskId }) => taskId === ended.taskId))
        this.#options.reporter.reportNews(entry)
        this.#options.poke(entry)
      },
    })
    entry.server.follow(container)
  }

  #servers(): NodeServers {
    const { executor, entries } = this.#options
    return { databases: executor.databases, taskOf: (taskId) => entries.get(taskId)?.task }
  }

  /** Lets ended tasks see that their container runs again, so that they end it. */
  #giveWay(isInTheWay: (ended: TaskEntry) => boolean): void {
    for (const [ended, container] of this.#startedAgain) {
      if (typeof ended.container !== 'object' || !isTerminal(ended.status.state) || !isInTheWay(ended)) continue
      this.#options.log.warn(
        { taskId: ended.taskId },
        'ending the container of an ended task, because its successor needs the data',
      )
      this.#startedAgain.delete(ended)
      ended.container = container
      this.#options.step(ended)
    }
  }

  #hasRunningSuccessor({ task: ended }: TaskEntry): boolean {
    return [...this.#options.entries.values()].some((entry) => {
      const { task, status } = entry
      const runs = containerRuns(entry) || isStarting(entry)
      return runs && !isTerminal(status.state) && task && ended && takesOver(task, ended)
    })
  }

  #runningTasks(): readonly (RunningTask & { readonly taskId: string })[] {
    return [...this.#options.entries.values()].flatMap((entry) => {
      const { task, assigned, status } = entry
      if (!containerRuns(entry) && !isStarting(entry) && !entry.hasStep) return []
      const isOver = isTerminal(status.state) || compareTaskStates(desiredOf(entry), 'complete') > 0
      return [{ taskId: entry.taskId, task, isStopping: !assigned || isOver, isAssigned: assigned }]
    })
  }
}

function isStarting({ performing }: TaskEntry): boolean {
  return performing?.kind === 'start' || performing?.kind === 'restart'
}
