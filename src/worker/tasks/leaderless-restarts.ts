// Starts a task's container again while the worker has no leader. restart-step.ts decides the steps; this remembers what they depend on:
// since when the worker is alone, and the outage of each container that has ended.

import type { Task, TaskStatus } from '../../api/objects.ts'
import type { NodeStatusJson } from '../../api/observe/own-restarts.ts'
import type { WorkerWait } from '../../api/observe/task-wait.ts'
import { type BindSourceStates, isToRun } from '../../api/spec.ts'
import { dependenciesOf } from '../../api/stacks/depends-on.ts'
import { type Exclusion, exclusionOf, resumeExclusionOf } from '../../api/tasks/restart-exclusions.ts'
import { TIMES } from '../../api/times.ts'
import { AssertionError, assert, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, formatTime, parseTime } from '../../lib/time/clock.ts'
import type { Executor, ObservedContainer, ResolvedTask } from '../executor.ts'
import type { ResumeRecords } from '../storage/resume-records.ts'
import type { NodeVolumes } from '../volumes/node-volumes.ts'
import { awaitedDependency, type Neighbour } from './awaited-dependency.ts'
import { failuresWith, policyAllows } from './may-restart.ts'
import type { Step, TaskView } from './next-step.ts'
import { nodeTaskJson } from './node-status.ts'
import {
  awaitsRestart,
  enter,
  type Outage,
  type ResumeWait,
  refusalOf,
  restartStep,
  withRestart,
} from './restart-step.ts'
import type { StatusReporter } from './status-reporter.ts'
import { containerRuns, desiredOf, type TaskEntry } from './task-entry.ts'

/** What a worker needs to resume its tasks after a boot. */
export interface ResumeSupport {
  readonly records: Pick<ResumeRecords, 'isOn' | 'factsOf'>
  /** the objects for the task's files; undefined until the engine has described the node */
  readonly resolve: (task: Task) => ResolvedTask | undefined
  /** why a manager has refused this node's last connection to it; undefined if none has */
  readonly refusal: () => string | undefined
}

export interface LeaderlessRestartsOptions {
  readonly entries: ReadonlyMap<string, TaskEntry>
  readonly executor: Pick<Executor, 'restartObstacle' | 'prepareResume'>
  readonly resumes?: ResumeSupport | undefined
  readonly volumes?: Pick<NodeVolumes, 'hasCopies'> | undefined
  readonly bindSources?: () => BindSourceStates | undefined
  readonly diskWait: (entry: TaskEntry) => WorkerWait | undefined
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
  takeOver(entry: TaskEntry, task: Task): void {
    const { status } = entry
    if (awaitsRestart(status)) this.#outages.set(entry, this.#newOutage(task, status, status.restartPhase === 'failed'))
  }

  /**
   * Keeps a task whose process has ended while the engine is away, so that it can be resumed when the engine is back.
   * @returns false if the task must end: the node may not resume it, or a leader has answered
   */
  keepForResume(entry: TaskEntry, error: string): boolean {
    if (!this.#mayResume(entry) || this.#outages.get(entry)?.hasLeader) return false
    if (!awaitsRestart(entry.status)) this.beginPhase(entry, enter('failed', entry.status, error))
    return true
  }

  hasOutage(entry: TaskEntry): boolean {
    return this.#outages.has(entry)
  }

  /** The task then ends instead of restarting, and the leader replaces it. */
  leaderAnswered(entry: TaskEntry): void {
    const outage = this.#outages.get(entry)
    if (outage) this.#outages.set(entry, { ...outage, hasLeader: true })
    if (outage && entry.performing?.kind === 'check-restart') entry.performing.abort.abort()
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
    const mayResume = (): boolean => this.#mayResume(entry)
    const isToResume = (): boolean => this.#isToResume(entry)
    const isHeldBack = (): boolean => this.#resumeObstacle(entry) !== undefined
    return (
      task &&
      restartStep(view, {
        task,
        isExcluded,
        mayResume,
        isToResume,
        isHeldBack,
        outage: this.#outages.get(entry),
        ...times,
      })
    )
  }

  /** Reports a status that begins a phase of a restart. */
  beginPhase(entry: TaskEntry, step: Step & { kind: 'report' }): void {
    const { task, status, container } = entry
    if (!task) return
    const isEndedByNode = container === 'unknown' || (container !== 'absent' && container.isEndedByNode)
    const hasFailed = step.restartPhase === 'failed' && (!isEndedByNode || status.restartPhase === 'stopping')
    if (step.restartPhase === 'starting') this.#countRestart(entry)
    else
      this.#outages.set(entry, {
        ...this.#newOutage(task, status, hasFailed),
        ...(isEndedByNode && { isUnwitnessed: true }),
      })
    this.#options.reporter.report(entry, step)
  }

  /**
   * Asks the engine and the volumes whether the container may start again, and keeps their verdict for `nextStep`. After a boot, it also
   * restores what the container needs: that takes time, in which a leader may still return and prevent the start.
   */
  async check(entry: TaskEntry, container: ObservedContainer, signal: AbortSignal): Promise<void> {
    const { executor, volumes, reporter, clock } = this.#options
    const { task } = entry
    if (!task) return
    const note = (news: Partial<Outage>): void => {
      const { problem: _problem, ...before } = this.#outages.get(entry) ?? { sinceMs: clock.nowMs(), failures: 0 }
      this.#outages.set(entry, { ...before, ...news })
    }
    const isOwnStop = entry.unhealthy || entry.status.restartPhase === 'with-owner'
    const isAfterBoot = this.#isToResume(entry)
    // After a boot, every exited container seems ended by the node, also one whose exit an earlier worker has seen.
    const ranUntilShutdown = container.isEndedByNode === true && this.#outages.get(entry)?.isUnwitnessed === true
    const { isStoppedByHand } = entry.status
    const found = (await volumes?.hasCopies(task))
      ? 'copies'
      : await executor.restartObstacle(container, {
          soleWriterOf: task.soleWriterOf,
          isOwnStop,
          isAfterBoot,
          ranUntilShutdown,
        })
    const obstacle = found ?? (isStoppedByHand && 'stopped')
    if (obstacle === 'reboot' && this.#mayResume(entry)) return note({ isAfterBoot: true })
    const verdict = obstacle ?? ((await entry.server?.findsOther()) ? 'writer' : 'allowed')
    const needsFiles = isAfterBoot && (verdict === 'allowed' || verdict === 'stopped')
    const problem = needsFiles ? await this.#prepare(task, container, signal) : undefined
    note({ ...(problem === undefined ? { verdict } : { problem }), checkedMs: clock.nowMs() })
    // The status is stored, so the next worker knows of the stop even if the engine has forgotten it.
    if (obstacle === 'stopped' && !isStoppedByHand) reporter.amend(entry, { isStoppedByHand: true })
  }

  nodeStatus(entries: readonly TaskEntry[]): NodeStatusJson {
    const Tasks = entries.flatMap((entry) => {
      const { task, status, assigned } = entry
      if (!task || !assigned || !isToRun(task.desiredState)) return []
      const hasWriter = this.#outages.get(entry)?.verdict === 'writer'
      const obstacle = status.isStoppedByHand ? 'stopped' : hasWriter ? 'writer' : undefined
      return nodeTaskJson(task, status, this.#whyDown(entry, task), obstacle, this.#resumeWait(entry))
    })
    const Resumes = this.#options.resumes?.records.isOn === true
    return { ...(this.#alone && { NoLeaderSince: this.#alone.since }), Resumes, Tasks }
  }

  #whyDown(entry: TaskEntry, task: Task): Exclusion | undefined {
    const { status, container } = entry
    const exclusion = this.#exclusion(entry)
    // A task that ends while the engine is away counts as ended by the node, even if the engine later shows an exit of its own.
    const hasExitedItself = typeof container === 'object' && !container.isEndedByNode
    if (exclusion === 'reboot' || (!exclusion && status.cause?.EndedByNode && !hasExitedItself))
      return exclusionOf(task, status, this.#options.bindSources?.()) ?? this.#resumeExclusion(entry) ?? 'reboot'
    const isAllowed = policyAllows(task, status, status.state !== 'complete', parseTime(status.timestamp))
    return exclusion ?? (isAllowed ? undefined : 'policy')
  }

  #resumeWait(entry: TaskEntry): ResumeWait | undefined {
    const { Data: path, FileSystem: fileSystem } = this.#options.diskWait(entry) ?? {}
    if (path && fileSystem) return { kind: 'disk', path, fileSystem }
    if (!this.#alone || !awaitsRestart(entry.status) || !this.#isToResume(entry)) return undefined
    const obstacle = this.#resumeObstacle(entry)
    const isEarly = this.#options.clock.nowMs() < this.#alone.sinceMs + TIMES.resumeAloneMs
    if (isEarly && obstacle?.kind !== 'refused') return { kind: 'leader' }
    const reason = this.#outages.get(entry)?.problem
    return obstacle ?? (reason === undefined ? undefined : { kind: 'preparation', reason })
  }

  /** @returns why the container cannot start yet */
  async #prepare(task: Task, container: ObservedContainer, signal: AbortSignal): Promise<string | undefined> {
    const { executor, resumes, log } = this.#options
    const resolved = resumes?.resolve(task)
    if (!resolved) return 'the Docker Engine has not described the node yet'
    try {
      await executor.prepareResume(resolved, container, signal)
      return undefined
    } catch (error) {
      if (error instanceof AssertionError) throw error
      log.debug({ taskId: task.id, err: errorMessage(error) }, 'could not prepare a task to resume it')
      return errorMessage(error)
    }
  }

  #resumeObstacle({ task }: TaskEntry): ResumeWait | undefined {
    const reason = this.#options.resumes?.refusal()
    if (reason !== undefined) return { kind: 'refused', reason }
    if (!task || dependenciesOf(task.serviceLabels).length === 0) return undefined
    const service = awaitedDependency(task, this.#neighbours())
    return service === undefined ? undefined : { kind: 'dependency', service }
  }

  #neighbours(): readonly Neighbour[] {
    return [...this.#options.entries.values()].flatMap((entry): readonly Neighbour[] => {
      const { task, status, container } = entry
      if (!task || status.state !== 'running' || status.isStoppedByHand || desiredOf(entry) !== 'running') return []
      if (!containerRuns(entry))
        return [
          this.#isToResume(entry) ? { task, progress: 'waiting' } : { task, progress: 'started', hasFailed: true },
        ]
      const hasFailed = typeof container === 'object' && container.health === 'unhealthy'
      return [{ task, progress: status.restartPhase ? 'started' : 'healthy', hasFailed }]
    })
  }

  #isToResume(entry: TaskEntry): boolean {
    const { container } = entry
    const isEndedByNode = typeof container === 'object' && container.isEndedByNode === true
    return (isEndedByNode || this.#outages.get(entry)?.isAfterBoot === true) && this.#mayResume(entry)
  }

  #mayResume(entry: TaskEntry): boolean {
    return this.#options.resumes?.records.isOn === true && this.mayRestart(entry) && !this.#resumeExclusion(entry)
  }

  #resumeExclusion({ task, status }: TaskEntry): Exclusion | undefined {
    const facts = task && this.#options.resumes?.records.factsOf(task)
    return facts && resumeExclusionOf(task, status, facts)
  }

  #exclusion(entry: TaskEntry): Exclusion | undefined {
    const { task, status } = entry
    return refusalOf(this.#outages.get(entry)) ?? (task && exclusionOf(task, status, this.#options.bindSources?.()))
  }

  /** @param before the status while the container ran */
  #newOutage(task: Task, before: TaskStatus, hasFailed: boolean): Outage {
    const { clock } = this.#options
    const failures = hasFailed ? failuresWith(task, before, clock.wallMs()) : 0
    return { sinceMs: clock.nowMs(), failures }
  }

  #countRestart(entry: TaskEntry): void {
    const { taskId, status, container } = entry
    const { clock, log } = this.#options
    assert(typeof container === 'object', 'a restart needs a container')
    const failures = this.#outages.get(entry)?.failures ?? 0
    const isResume = this.#isToResume(entry)
    // A boot is no failure of the task, so it does not count against the restart policy.
    const restarts = isResume && failures === 0 ? undefined : withRestart(status, container, failures, clock.wallMs())
    if (isResume) log.info({ taskId }, 'resuming a task without a leader')
    else log.info({ taskId, reason: restarts?.reason }, 'restarting a task without a leader')
    entry.status = {
      ...status,
      ...(restarts && { restarts }),
      ...(isResume && { resumedAt: formatTime(clock.wallMs()) }),
    }
    this.#outages.delete(entry)
    entry.unhealthy = false
    entry.endedHooks.clear()
  }
}
