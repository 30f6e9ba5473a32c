// Runs each of a task's hooks once. The plan of the hooks (hook-plan.ts) and their progress are saved among the task's files. These files
// survive a restart of swarmd, but not a reboot, which ends the task's container too. A resume writes the plan again.

import { BEFORE_HOOK_OUTPUT, type CommandHook, type HookPhase } from '../../api/hooks/task-hooks.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { type ObservedContainer, stepAborted, taskFailed } from '../executor.ts'
import type { EngineClient } from './engine-client.ts'
import { HookOutput, type HookRun, runExec } from './hook-exec.ts'
import type { HookPlan, PlannedStep } from './hook-plan.ts'
import { readStepOutput, removeStep, runStep } from './step-containers.ts'
import type { TaskFiles } from './task-files.ts'

interface Progress {
  readonly execId?: string
  /** true if the engine may have started the container of a `pre_start` step */
  readonly hasBegun?: boolean
  /** The hook's error message, or '' if it has succeeded. undefined until the hook has ended. */
  readonly error?: string
}

const PLAN_FILE = 'hooks'

export class ContainerHooks {
  readonly #engine: EngineClient
  readonly #files: TaskFiles
  readonly #clock: Clock

  constructor(engine: EngineClient, files: TaskFiles, clock: Clock) {
    this.#engine = engine
    this.#files = files
    this.#clock = clock
  }

  /** Saves the plan. Call this before the task's container is created. */
  keep(taskId: string, plan: HookPlan): Promise<void> {
    return this.#files.store(taskId, PLAN_FILE, plan)
  }

  async hasBegunSteps(taskId: string): Promise<boolean> {
    const [first] = (await this.#files.load<HookPlan>(taskId, PLAN_FILE))?.pre_start ?? []
    const progress = first && (await this.#files.load<Progress>(taskId, `pre_start-${first.number}`))
    return progress?.hasBegun === true || progress?.error !== undefined
  }

  /** Call this before the container starts again. `pre_start` has prepared the container, so it does not run again. */
  async reset(taskId: string): Promise<void> {
    const plan = await this.#files.load<HookPlan>(taskId, PLAN_FILE)
    for (const phase of ['post_start', 'pre_stop'] as const)
      for (const { number } of plan?.[phase] ?? []) await this.#files.store(taskId, `${phase}-${number}`, {})
  }

  /** See `Executor.runHooks`. */
  async run({ taskId, containerId }: ObservedContainer, phase: HookPhase, signal: AbortSignal): Promise<void> {
    const plan = await this.#files.load<HookPlan>(taskId, PLAN_FILE)
    if (!plan) throw taskFailed(`${phase} could not run: the node has lost the task's files`)
    for (const hook of plan[phase]) {
      const file = `${phase}-${hook.number}`
      const keep = (progress: Progress): Promise<void> => this.#files.store(taskId, file, progress)
      let { execId, hasBegun = false, error } = (await this.#files.load<Progress>(taskId, file)) ?? {}
      if (error === undefined) {
        const output = new HookOutput(plan.hidden)
        const run = { engine: this.#engine, clock: this.#clock, containerId, output, signal }
        const end = await this.#within(run, hook, (limited) =>
          'body' in hook
            ? runStep(limited, hook, { hasBegun, keep: (now) => keep({ hasBegun: now }) })
            : runExec(limited, hook, { execId, keep: (id) => keep({ execId: id }) }),
        )
        if ('body' in hook && end !== 0) await readStepOutput(run, hook)
        error = hookError(phase, hook, end, output.text)
        await keep({ error })
      }
      if (error !== '') throw taskFailed(error)
      if ('body' in hook) await removeStep(this.#engine, hook.name)
    }
  }

  async #within(
    run: HookRun,
    { timeoutMs }: CommandHook | PlannedStep,
    work: (limited: HookRun) => Promise<number>,
  ): Promise<HookEnd> {
    if (run.signal.aborted) throw stepAborted()
    const late = new AbortController()
    const timer = this.#clock.setTimer(timeoutMs, () => late.abort())
    try {
      return await work({ ...run, signal: AbortSignal.any([run.signal, late.signal]) })
    } catch (error) {
      const code = errorCode(error)
      if (code === 'STEP_ABORTED' && !run.signal.aborted) return 'late'
      if (code === 'ENGINE_ERROR' || code === 'TASK_FAILED') return { cause: errorMessage(error) }
      throw error
    } finally {
      timer.cancel()
    }
  }
}

/** How a hook ended: its exit code, 'late' after a timeout, or the reason why it could not run. */
export type HookEnd = number | 'late' | { readonly cause: string }

/** The error message for a hook that has ended; empty after a success. */
export function hookError(
  phase: HookPhase,
  { number, timeoutMs }: { readonly number: number; readonly timeoutMs: number },
  end: HookEnd,
  output: string,
): string {
  if (end === 0) return ''
  const how =
    typeof end === 'object'
      ? `could not run: ${end.cause}`
      : end === 'late'
        ? `did not end within ${timeoutMs / 1000}s`
        : `exited with ${end}`
  return `${phase} step ${number} ${how}${output && `${BEFORE_HOOK_OUTPUT}${output}`}`
}
