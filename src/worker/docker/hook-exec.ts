// Runs the command of a `post_start` or `pre_stop` hook in the task's container. The command outlives swarmd, and the engine keeps its exit
// code for some minutes, so a restarted swarmd can get the result by the id of the exec.

import type { CommandHook } from '../../api/hooks/task-hooks.ts'
import { errorCode } from '../../lib/errors.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { stepAborted, taskFailed } from '../executor.ts'
import { isEngineError, unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'
import { execOutput } from './exec-output.ts'
import type { HookOutput } from './hook-output.ts'

export interface HookRun {
  readonly engine: EngineClient
  readonly clock: Clock
  /** id of the task's container */
  readonly containerId: string
  readonly output: HookOutput
  readonly signal: AbortSignal
}

interface ExecState {
  readonly Running: boolean
  /** the command's exit code; null until the command has ended */
  readonly ExitCode: number | null
}

const POLL_MS = 200

/**
 * @param known.execId the exec of an earlier attempt; undefined if there was none
 * @param known.keep stores the id of a new exec, before its command starts
 * @returns the exit code
 * @throws {CodedError} TASK_FAILED if the container has ended; the errors of EngineClient
 */
export async function runExec(
  run: HookRun,
  hook: CommandHook,
  known: { readonly execId: string | undefined; readonly keep: (execId: string) => Promise<void> },
): Promise<number> {
  const { clock, signal } = run
  let { execId } = known
  while (!signal.aborted) {
    try {
      let state = execId === undefined ? undefined : await stateOf(run, execId)
      if (execId === undefined || !state) {
        execId = await create(run, hook)
        await known.keep(execId)
      }
      if (!state || (!state.Running && state.ExitCode === null)) {
        await run.output.read(execOutput(run.engine, execId, signal))
        state = await stateOf(run, execId)
      }
      if (state && !state.Running && state.ExitCode !== null) return state.ExitCode
    } catch (error) {
      if (errorCode(error) !== 'ENGINE_ERROR') throw error
      if (!(await isAlive(run))) throw taskFailed('the container has ended')
      // 409: the container is paused, which happens briefly while one of its volumes is copied.
      if (!isEngineError(error, 409)) throw error
    }
    await sleep(clock, POLL_MS, signal)
  }
  throw stepAborted()
}

async function create({ engine, containerId, signal }: HookRun, hook: CommandHook): Promise<string> {
  const body = {
    Cmd: [...hook.command],
    User: hook.user,
    Privileged: hook.isPrivileged,
    WorkingDir: hook.workingDir,
    Env: [...hook.environment],
    AttachStdout: true,
    AttachStderr: true,
  }
  return (await engine.docker(signal).getContainer(containerId).exec(body)).id
}

/** The exec's current state; undefined if the engine has forgotten the exec. */
function stateOf({ engine, signal }: HookRun, execId: string): Promise<ExecState | undefined> {
  return engine.docker(signal).getExec(execId).inspect().catch(unlessGone)
}

async function isAlive({ engine, containerId, signal }: HookRun): Promise<boolean> {
  const { State } = await engine.docker(signal).getContainer(containerId).inspect()
  return State.Status === 'running' || State.Status === 'paused'
}
