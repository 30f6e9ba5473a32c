// Carries out the steps that take time, and decides what follows from a failed one: another try, or the end of the task.

import type { HookPhase } from '../../api/hooks/task-hooks.ts'
import type { WorkerWait } from '../../api/observe/task-wait.ts'
import { isTerminal } from '../../api/spec.ts'
import { backoffMs, jitteredMs } from '../../lib/async/backoff.ts'
import type { Scope } from '../../lib/async/scope.ts'
import { AssertionError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import { type Executor, type ObservedContainer, type ResolvedTask, taskFailed } from '../executor.ts'
import { type NodeVolumes, volumeGone } from '../volumes/node-volumes.ts'
import type { Drains } from './drains.ts'
import { killedAfterMs } from './killed-after.ts'
import type { LeaderlessRestarts } from './leaderless-restarts.ts'
import { failure } from './next-step.ts'
import { enter } from './restart-step.ts'
import type { StatusReporter } from './status-reporter.ts'
import { desiredOf, type Effect, lastSeen, type TaskEntry } from './task-entry.ts'
import type { Waiters } from './waiters.ts'
import type { WriterGuard } from './writer-guard.ts'

export interface StepRunnerOptions {
  readonly entries: ReadonlyMap<string, TaskEntry>
  readonly executor: Executor
  readonly volumes?: Pick<NodeVolumes, 'absence' | 'beginWriting'> | undefined
  readonly proxyReady?: (taskId: string, signal: AbortSignal) => Promise<void>
  readonly reporter: Pick<StatusReporter, 'report' | 'reportUnhealthy'>
  readonly restarts: Pick<LeaderlessRestarts, 'beginPhase' | 'check'>
  readonly drains: Pick<Drains, 'drain'>
  readonly writers: Pick<WriterGuard, 'mustKill'>
  readonly resolve: (entry: TaskEntry) => ResolvedTask | undefined
  /** takes a container's state, unless an event has already brought a newer one */
  readonly observe: (container: ObservedContainer) => void
  /** false while the engine does not answer */
  readonly isListed: () => boolean
  /** decides the task's next step again */
  readonly poke: (entry: TaskEntry) => void
  /** called when the entry's `stepWait` has changed */
  readonly onWait: (entry: TaskEntry) => void
  readonly changes: Waiters
  readonly scope: Scope
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

const RETRY_MS = { first: 200, max: 15_000 }

/** How often `pre_stop` is retried while the engine does not answer, before the task stops without it. */
const PRE_STOP_RETRIES = 3

/** How often a task is prepared again because something that it needs was removed in the middle of a step. */
const LOSSES_MAX = 5

export class StepRunner {
  readonly #options: StepRunnerOptions
  readonly #retries = new Map<TaskEntry, Timer>()
  readonly #failuresInRow = new WeakMap<TaskEntry, number>()
  /** how many steps have failed with PREPARATION_LOST */
  readonly #losses = new WeakMap<TaskEntry, number>()

  constructor(options: StepRunnerOptions) {
    this.#options = options
  }

  /** Whether the task is in a step, or waits to try one again. */
  isBusy(entry: TaskEntry): boolean {
    return entry.performing !== undefined || this.#retries.has(entry)
  }

  cancelRetry(entry: TaskEntry): void {
    this.#retries.get(entry)?.cancel()
    this.#retries.delete(entry)
  }

  /** Begins the step, and pokes the task when it has ended. */
  perform(entry: TaskEntry, step: Effect): void {
    const { reporter, restarts, scope, observe, isListed, poke, changes } = this.#options
    const abort = new AbortController()
    entry.performing = { ...step, abort }
    entry.stepWait = undefined
    const { hasTriedStart } = entry
    if (step.kind === 'start') entry.hasTriedStart = true
    if (step.kind === 'restart') restarts.beginPhase(entry, enter('starting', entry.status, entry.status.error))
    if (step.kind === 'hooks' && step.phase === 'pre_start') entry.hasStep = true
    if ('why' in step && step.why === 'unhealthy') reporter.reportUnhealthy(entry)
    scope.spawn(`task ${entry.taskId}`, async () => {
      try {
        const container = await this.#effect(entry, step, abort.signal)
        if (container === 'absent') entry.container = 'absent'
        // Ignore the result if the engine has stopped answering in the meantime: its next list will show the state.
        else if (container !== 'unchanged' && (entry.container !== 'unknown' || isListed())) observe(container)
        this.#failuresInRow.delete(entry)
      } catch (error) {
        if (errorCode(error) === 'PREPARATION_LOST') this.#lost(entry, hasTriedStart, error)
        else if (errorCode(error) === 'OTHER_SERVER' && step.kind === 'start') entry.hasTriedStart = hasTriedStart
        else this.#failed(entry, step, error)
      } finally {
        entry.performing = undefined
      }
      poke(entry)
      changes.wake(entry.taskId)
    })
  }

  async #effect(
    entry: TaskEntry,
    step: Effect,
    signal: AbortSignal,
  ): Promise<ObservedContainer | 'absent' | 'unchanged'> {
    const { entries, executor, volumes, restarts, drains, writers, clock, onWait } = this.#options
    const awaits = (wait: WorkerWait): void => {
      if (entry.performing?.abort.signal !== signal) return
      entry.stepWait = wait
      onWait(entry)
    }
    switch (step.kind) {
      case 'prepare': {
        awaits({ For: 'volume-data' })
        for (const volume of entry.task?.requiredVolumes ?? []) {
          const absence = await volumes?.absence(volume)
          if (absence) throw taskFailed(volumeGone(volume.name, absence).message)
        }
        entry.resolved = this.#options.resolve(entry)
        if (!entry.resolved) return 'absent'
        const owner = entries.get(entry.task?.joinedTaskId ?? '')
        const joinedContainerId = owner && (lastSeen(owner)?.containerId ?? owner.status.container?.ContainerID)
        const isFetched = entry.status.state !== 'preparing' || this.#losses.has(entry)
        const resolved = { ...entry.resolved, joinedContainerId, isFetched }
        // A one-off command needs its container before its turn, because its client attaches to it.
        const isAhead = desiredOf(entry) === 'ready' && !resolved.task.oneOff
        awaits({ For: 'image' })
        entry.isDeferred = isAhead && (await executor.prepareWithoutContainer(resolved, signal))
        return entry.isDeferred ? 'unchanged' : executor.prepare(resolved, signal, (For) => awaits({ For }))
      }
      case 'check-restart':
        await restarts.check(entry, step.container, signal)
        return 'unchanged'
      case 'start':
      case 'restart': {
        entry.killedAfterMs = undefined
        const start = async (): Promise<ObservedContainer> => {
          awaits({ For: 'volume-data' })
          if (entry.task && step.kind === 'start') await volumes?.beginWriting(entry.task)
          awaits({ For: 'container' })
          return executor[step.kind](step.container, signal, entry.task?.realPaths)
        }
        awaits({ For: 'container' })
        const started = await (entry.server?.startAlone(start) ?? start())
        if (entry.task?.httpRole !== 'proxy') return started
        this.#options.observe(started)
        awaits({ For: 'listener' })
        await this.#options.proxyReady?.(entry.taskId, signal)
        return started
      }
      case 'hooks':
        if (step.phase !== 'pre_stop') awaits({ For: 'hook', Phase: step.phase })
        if (step.phase === 'pre_start' && entry.task) await volumes?.beginWriting(entry.task)
        await executor.runHooks(step.container, step.phase, signal)
        entry.endedHooks.add(step.phase)
        if (step.phase === 'pre_start') entry.hasStep = false
        return 'unchanged'
      case 'remove-steps':
        await executor.removeSteps(entry.taskId, signal)
        entry.hasStep = false
        return 'unchanged'
      case 'drain':
        await drains.drain(entry, signal)
        return 'unchanged'
      case 'stop': {
        const hasEnded = !entry.task || isTerminal(entry.status.state)
        const mustKill = step.why === 'killed' || (hasEnded && (await writers.mustKill(entry, step.container)))
        const beganMs = clock.nowMs()
        const after = await (mustKill
          ? executor.kill(step.container, signal)
          : executor.stop(step.container, signal, entry.task?.stopGraceMs))
        if (after && entry.task && !mustKill)
          entry.killedAfterMs = killedAfterMs(entry.task, {
            before: step.container,
            after,
            tookMs: clock.nowMs() - beganMs,
          })
        return after ?? 'absent'
      }
      case 'remove':
        await executor.remove(step.container, signal)
        return 'absent'
    }
  }

  /** @param hadTriedStart as before the failed step, which has started nothing */
  #lost(entry: TaskEntry, hadTriedStart: boolean, error: unknown): void {
    entry.hasTriedStart = hadTriedStart
    if (entry.container !== 'unknown') entry.container = 'absent'
    const losses = (this.#losses.get(entry) ?? 0) + 1
    this.#losses.set(entry, losses)
    if (losses > LOSSES_MAX && !isTerminal(entry.status.state))
      this.#options.reporter.report(entry, failure(entry.status, errorMessage(error)))
  }

  #failed(entry: TaskEntry, step: Effect, error: unknown): void {
    if (error instanceof AssertionError) throw error
    const { reporter, scope, clock, random, log, poke } = this.#options
    const code = errorCode(error)
    if (code === 'STEP_ABORTED') return
    if (step.kind === 'hooks' && this.#endsHooks(entry, step.phase, error)) return
    if (step.kind === 'restart') {
      this.#restartFailed(entry, error)
      return
    }
    const final = code === 'TASK_FAILED' && (step.kind === 'prepare' || step.kind === 'start')
    // If the worker is stopping, it would miss the container's exit code. So report nothing: the next worker finds the failure itself.
    if (final && step.kind === 'start' && scope.signal.aborted) return
    if (final) {
      if (!isTerminal(entry.status.state)) reporter.report(entry, failure(entry.status, errorMessage(error)))
      return
    }
    // The engine does not answer, or could not stop or remove the container: try again until it succeeds.
    const failures = this.#failuresInRow.get(entry) ?? 0
    this.#failuresInRow.set(entry, failures + 1)
    const delayMs = jitteredMs(backoffMs(RETRY_MS, failures), random)
    log.warn(
      { taskId: entry.taskId, step: step.kind, err: errorMessage(error) },
      'could not carry out a step of a task, will try again',
    )
    const retry = clock.setTimer(delayMs, () => {
      this.#retries.delete(entry)
      poke(entry)
    })
    this.#retries.set(entry, retry)
  }

  /**
   * Handles a failure of the task's hooks.
   * @returns false if the hooks are to be tried again
   */
  #endsHooks(entry: TaskEntry, phase: HookPhase, error: unknown): boolean {
    const { reporter, log } = this.#options
    const failures = this.#failuresInRow.get(entry) ?? 0
    const isFinal = errorCode(error) === 'TASK_FAILED' || (phase === 'pre_stop' && failures >= PRE_STOP_RETRIES)
    if (!isFinal) return false
    const { state, message } = entry.status
    if (phase === 'pre_stop') {
      entry.endedHooks.add(phase)
      log.warn({ taskId: entry.taskId, err: errorMessage(error) }, 'pre_stop failed, stopping the task anyway')
    } else if (state === 'starting')
      reporter.report(entry, { kind: 'report', state, message, error: errorMessage(error) })
    else this.#restartFailed(entry, error)
    return true
  }

  #restartFailed(entry: TaskEntry, error: unknown): void {
    if (entry.status.restartPhase === 'starting' && !this.#options.scope.signal.aborted)
      this.#options.restarts.beginPhase(entry, enter('stopping', entry.status, errorMessage(error)))
  }
}
