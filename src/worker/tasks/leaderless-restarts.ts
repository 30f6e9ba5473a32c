// Starts a task's container again while the worker has no leader. restart-step.ts decides the steps; this remembers what they depend on:
// since when the worker is alone, and the outage of each container that has ended.

import type { Task, TaskStatus } from '../../api/objects.ts'
import type { NodeStatusJson } from '../../api/observe/own-restarts.ts'
import { type BindSourceStates, isToRun } from '../../api/spec.ts'
import { assert } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, formatTime, parseTime } from '../../lib/time/clock.ts'
import type { Executor, ObservedContainer } from '../executor.ts'
import type { NodeVolumes } from '../volumes/node-volumes.ts'
import { type Exclusion, exclusionOf, failuresWith, policyAllows } from './may-restart.ts'
import type { Step, TaskView } from './next-step.ts'
import { nodeTaskJson } from './node-status.ts'
import { awaitsRestart, type Outage, refusalOf, restartStep, withRestart } from './restart-step.ts'
import type { StatusReporter } from './status-reporter.ts'
import { desiredOf, type TaskEntry } from './task-entry.ts'

export interface LeaderlessRestartsOptions {
  readonly executor: Pick<Executor, 'restartObstacle'>
  readonly volumes?: Pick<NodeVolumes, 'hasCopies'> | undefined
  readonly bindSources?: () => BindSourceStates | undefined
  readonly reporter: Pick<StatusReporter, 'report' | 'amend'>
  readonly clock: Clock
  readonly log: Log
}

export class LeaderlessRestarts {
  readonly #options: LeaderlessRestartsOptions
  readonly #outages = new WeakMap<TaskEntry, Outage>()
  /** since when the worker has no session; undefined while it has one */
  #alone: { readonly sinceMs: number; readonly since: string } | undefined

  constructor(options: LeaderlessRestartsOptions) {
    this.#options = options
    this.sessionEnded()
  }

  sessionBegan(): void {
    this.#alone = undefined
  }

  sessionEnded(): void {
    const { clock } = this.#options
    this.#alone = { sinceMs: clock.nowMs(), since: formatTime(clock.wallMs()) }
  }

  /** Continues the restart that an earlier worker has left in the task's status, if there is one. */
  resume(entry: TaskEntry, task: Task): void {
    if (awaitsRestart(entry.status)) this.#outages.set(entry, this.#newOutage(task, entry.status, entry.status))
  }

  hasOutage(entry: TaskEntry): boolean {
    return this.#outages.has(entry)
  }

  /** The task then ends instead of restarting, and the leader replaces it. */
  leaderAnswered(entry: TaskEntry): void {
    const outage = this.#outages.get(entry)
    if (outage) this.#outages.set(entry, { ...outage, hasLeader: true })
  }

  /** Whether the task's container may start again if it has ended. */
  mayRestart(entry: TaskEntry): boolean {
    if (!entry.assigned || entry.status.state !== 'running') return false
    return desiredOf(entry) === 'running' && !this.#exclusion(entry)
  }

  /** undefined if the task's next step has nothing to do with a restart */
  nextStep(entry: TaskEntry, view: TaskView): Step | undefined {
    const { task } = entry
    const { clock } = this.#options
    const isExcluded = (): boolean => this.#exclusion(entry) !== undefined
    const times = { aloneSinceMs: this.#alone?.sinceMs, nowMs: clock.nowMs(), wallMs: clock.wallMs() }
    return task && restartStep(view, { task, isExcluded, outage: this.#outages.get(entry), ...times })
  }

  /** Reports a status that begins a phase of a restart. */
  beginPhase(entry: TaskEntry, step: Step & { kind: 'report' }): void {
    const { task } = entry
    if (!task) return
    if (step.restartPhase === 'starting') this.#countRestart(entry)
    else this.#outages.set(entry, this.#newOutage(task, entry.status, step))
    this.#options.reporter.report(entry, step)
  }

  /** Asks the engine and the volumes whether the container may start again, and keeps their verdict for `nextStep`. */
  async check(entry: TaskEntry, container: ObservedContainer): Promise<void> {
    const { executor, volumes, reporter, clock } = this.#options
    const { task } = entry
    if (!task) return
    const isOwnStop = entry.unhealthy || entry.status.restartPhase === 'with-owner'
    const obstacle = (await volumes?.hasCopies(task))
      ? 'copies'
      : await executor.restartObstacle(container, { soleWriterOf: task.soleWriterOf, isOwnStop })
    const verdict = obstacle ?? ((await entry.server?.findsOther()) ? 'writer' : 'allowed')
    const checkedMs = clock.nowMs()
    this.#outages.set(entry, { sinceMs: checkedMs, failures: 0, ...this.#outages.get(entry), verdict, checkedMs })
    // The status is stored, so the next worker knows of the stop even if the engine has forgotten it.
    if (obstacle === 'stopped') reporter.amend(entry, { isStoppedByHand: true })
  }

  nodeStatus(entries: readonly TaskEntry[]): NodeStatusJson {
    const Tasks = entries.flatMap((entry) => {
      const { task, status, assigned } = entry
      if (!task || !assigned || !isToRun(task.desiredState)) return []
      const isAllowed = policyAllows(task, status, status.state !== 'complete', parseTime(status.timestamp))
      const hasWriter = this.#outages.get(entry)?.verdict === 'writer'
      const hold = status.isStoppedByHand ? 'stopped' : hasWriter ? 'writer' : undefined
      return nodeTaskJson(task, status, this.#exclusion(entry) ?? (isAllowed ? undefined : 'policy'), hold)
    })
    return { ...(this.#alone && { NoLeaderSince: this.#alone.since }), Tasks }
  }

  #exclusion(entry: TaskEntry): Exclusion | undefined {
    const { task, status } = entry
    return refusalOf(this.#outages.get(entry)) ?? (task && exclusionOf(task, status, this.#options.bindSources?.()))
  }

  /** @param before the status while the container ran */
  #newOutage(task: Task, before: TaskStatus, { restartPhase }: Pick<TaskStatus, 'restartPhase'>): Outage {
    const { clock } = this.#options
    const failures = restartPhase === 'failed' ? failuresWith(task, before, clock.wallMs()) : 0
    return { sinceMs: clock.nowMs(), failures }
  }

  #countRestart(entry: TaskEntry): void {
    const { taskId, status, container } = entry
    const { clock, log } = this.#options
    assert(typeof container === 'object', 'a restart needs a container')
    const restarts = withRestart(status, container, this.#outages.get(entry)?.failures ?? 0, clock.wallMs())
    log.info({ taskId, reason: restarts.reason }, 'restarting a task without a leader')
    entry.status = { ...status, restarts }
    this.#outages.delete(entry)
    entry.unhealthy = false
    entry.endedHooks.clear()
  }
}
