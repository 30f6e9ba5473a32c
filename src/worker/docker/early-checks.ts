// Runs the health check of a starting container every few seconds, until it first passes. The engine waits a whole interval before its
// first check, and only engines from 25 on have a start interval. The engine does not learn of these checks, so their failures never count.
// A pass makes the container healthy only after the first minute, and only if the engine's interval is longer than that.

import type { Readable } from 'node:stream'
import { framesOf } from '../../api/logs/log-frames.ts'
import type { FailedCheck } from '../../api/observe/task-cause.ts'
import { CHECK_WAIT_MAX_MS, checkIntervalMs } from '../../api/tasks/early-health.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import { errorMessage } from '../../lib/errors.ts'
import { type Clock, parseTime, sleep } from '../../lib/time/clock.ts'
import type { ObservedContainer } from '../executor.ts'
import { FIRST_START_MARK } from './container-body.ts'
import type { PortHints } from './container-processes.ts'
import type { EngineClient } from './engine-client.ts'
import { DEFAULT_HEALTH_RETRIES, type InspectedContainer } from './observed.ts'

type Health = Pick<ObservedContainer, 'health' | 'isUnconfirmed' | 'checkWaitMs' | 'failedCheck'>

export interface Check extends PortHints {
  readonly command: readonly string[]
  readonly timeoutMs: number
  readonly intervalMs: number
}

export type CheckResult = 'passed' | FailedCheck

export interface EarlyChecksOptions {
  readonly run: (containerId: string, check: Check, signal: AbortSignal) => Promise<CheckResult>
  /** Whether the container has opened a TCP or UDP port that others can reach. */
  readonly listens: (container: Pick<ObservedContainer, 'pid' | 'containerId'>, hints: PortHints) => Promise<boolean>
  /** Called when `healthOf` may have another answer. */
  readonly onChange: (containerId: string) => void
  readonly clock: Clock
}

/** One run of a container, from its start to its end. */
interface Run {
  readonly startedAt: string
  readonly over: AbortController
  /** `confirmed`: a pass stands in for the engine's. `left`: only the engine's result counts from now on */
  state: 'untried' | 'failing' | 'passed' | 'confirmed' | 'left'
  /** the engine's failed checks before the pass; undefined until the next inspection */
  earlyFailures?: number | undefined
  /** the first failed check that stood in for the engine's, which may have nothing to say for an hour */
  failure?: FailedCheck
}

const PAUSE_MS = { first: 1_000, max: 3_000 }
const EXIT_POLL_MS = { first: 50, max: 500 }
/** With an interval up to this one, the engine's own checks come soon enough. */
const SHORT_INTERVAL_MS = 5_000
const DEFAULT_TIMEOUT_MS = 30_000
/** The engine's API cannot end a command, so each check that hangs leaves a process in the container. */
const MOST_HANGING = 3
const OUTPUT_MAX_BYTES = 4096

export class EarlyChecks {
  readonly #options: EarlyChecksOptions
  readonly #runs = new Map<string, Run>()

  constructor(options: EarlyChecksOptions) {
    this.#options = options
  }

  /** The container's health, given the one that the engine shows. Begins and ends the checks, so call it after each inspection. */
  healthOf(inspected: InspectedContainer, { containerId, state, startedAt = '', health }: ObservedContainer): Health {
    if (state !== 'running' || this.#runs.get(containerId)?.startedAt !== startedAt) this.forget(containerId)
    const check = state === 'running' ? earlyCheckOf(inspected) : undefined
    if (!check) return { health }
    const run = this.#runs.get(containerId) ?? this.#begin(inspected, check, health)
    const failures = inspected.State.Health?.FailingStreak ?? 0
    if (this.overrules(containerId)) run.earlyFailures ??= failures
    const counted = failures - (run.earlyFailures ?? failures)
    const retries = inspected.Config.Healthcheck?.Retries || DEFAULT_HEALTH_RETRIES
    if (health === 'healthy' || counted < 0 || counted >= retries) {
      run.state = 'left'
      run.over.abort()
    }
    const checkWaitMs = Math.min(Math.ceil(check.intervalMs), CHECK_WAIT_MAX_MS)
    const failure = run.state !== 'left' && failures === 0 && run.failure && { failedCheck: run.failure }
    if (run.state === 'passed') return { health: 'starting', isUnconfirmed: true, checkWaitMs, ...failure }
    if (run.state === 'confirmed') return { health: 'healthy', checkWaitMs }
    // After a restart of swarmd, the engine's `unhealthy` may be older than a pass that the former process has seen.
    return { health: run.state === 'untried' ? 'starting' : health, checkWaitMs, ...failure }
  }

  /** Whether the container must be polled: an engine that counts it as unhealthy already sends no event when more checks fail. */
  overrules(containerId: string): boolean {
    const state = this.#runs.get(containerId)?.state
    return state === 'passed' || state === 'confirmed'
  }

  forget(containerId: string): void {
    this.#runs.get(containerId)?.over.abort()
    this.#runs.delete(containerId)
  }

  forgetAll(): void {
    for (const containerId of this.#runs.keys()) this.forget(containerId)
  }

  #begin({ Id, State, Config }: InspectedContainer, check: Check, health: Health['health']): Run {
    const { StartedAt: startedAt = '' } = State
    const untilMs = parseTime(startedAt) + Number(Config.Labels?.[FIRST_START_MARK])
    const run: Run = { startedAt, over: new AbortController(), state: health === 'healthy' ? 'left' : 'untried' }
    this.#runs.set(Id, run)
    if (run.state === 'untried') void this.#repeat({ containerId: Id, pid: State.Pid }, run, check, untilMs)
    return run
  }

  /** Checks at least once, also after `untilMs`. Never rejects. */
  async #repeat(
    container: Pick<ObservedContainer, 'pid' | 'containerId'>,
    run: Run,
    check: Check,
    untilMs: number,
  ): Promise<void> {
    const { containerId } = container
    const { clock, listens, onChange } = this.#options
    const { signal } = run.over
    const standsIn = check.intervalMs > CHECK_WAIT_MAX_MS
    const ageMs = Math.max(0, clock.wallMs() - parseTime(run.startedAt))
    const standsInAtMs = clock.nowMs() + CHECK_WAIT_MAX_MS - ageMs
    for (let tries = 0, hanging = 0; !signal.aborted; tries++) {
      const counts = standsIn && clock.nowMs() >= standsInAtMs
      // Before a port is open, a check may pass too soon, as PostgreSQL's does while it fills a new database, or end the container.
      const isDue = counts || (await listens(container, check))
      // The engine refuses if the command is missing, or while the container is paused.
      const result = isDue
        ? await this.#options
            .run(containerId, check, signal)
            .catch((error: unknown): CheckResult => ({ ExitCode: -1, Output: errorMessage(error) }))
        : undefined
      if (signal.aborted) return
      if (result === 'passed' || tries === 0) {
        run.state = result !== 'passed' ? 'failing' : counts ? 'confirmed' : 'passed'
        run.earlyFailures = undefined
        onChange(containerId)
      }
      if (typeof result === 'object' && counts && !run.failure) {
        run.failure = result
        onChange(containerId)
      }
      if (typeof result === 'object' && result.TimeoutMs) hanging++
      const isOver = result === 'passed' || hanging >= MOST_HANGING || !(clock.wallMs() < untilMs)
      if (isOver && (counts || !standsIn)) return
      await sleep(clock, isOver ? Math.max(1, standsInAtMs - clock.nowMs()) : backoffMs(PAUSE_MS, tries), signal)
    }
  }
}

/** The engine has merged the image's check into the container's. */
function earlyCheckOf({ Config, HostConfig }: InspectedContainer): Check | undefined {
  const { Test, Timeout = 0 } = Config.Healthcheck ?? {}
  const [kind, ...words] = Test ?? []
  if (!Config.Labels?.[FIRST_START_MARK] || (kind !== 'CMD' && kind !== 'CMD-SHELL')) return undefined
  const intervalMs = checkIntervalMs(Config.Healthcheck)
  if (intervalMs <= SHORT_INTERVAL_MS) return undefined
  // A check such as `wget … || kill 1` ends its container, and relies on the interval to leave it the time to start.
  if (words.some((word) => /\b(p?kill|killall)\b/.test(word))) return undefined
  const shell = Config.Shell?.length ? Config.Shell : ['/bin/sh', '-c']
  return {
    command: kind === 'CMD' ? words : [...shell, ...words],
    timeoutMs: Timeout / 1e6 || DEFAULT_TIMEOUT_MS,
    intervalMs,
    isJoiner: HostConfig?.NetworkMode?.startsWith('container:') === true,
    exposedUdp: Object.keys(Config.ExposedPorts ?? {}).flatMap((key) =>
      key.endsWith('/udp') ? Number.parseInt(key, 10) : [],
    ),
  }
}

/** Runs a check as the engine does: with the container's user, folder and variables. */
export function checkRunner(engine: EngineClient, clock: Clock): EarlyChecksOptions['run'] {
  return async (containerId, { command, timeoutMs }, signal) => {
    const exec = await engine
      .docker(signal)
      .getContainer(containerId)
      .exec({ Cmd: [...command], AttachStdout: true, AttachStderr: true })
    const answer: Readable = await exec.start({ Detach: false })
    const output = outputOf(answer)
    const endMs = clock.nowMs() + timeoutMs
    const timer = clock.setTimer(timeoutMs, () => answer.destroy())
    try {
      for (let looks = 0; clock.nowMs() < endMs && !signal.aborted; looks++) {
        await sleep(clock, Math.min(backoffMs(EXIT_POLL_MS, looks), endMs - clock.nowMs()), signal)
        const { Running, ExitCode } = await exec.inspect()
        if (!Running && ExitCode !== null) return ExitCode === 0 ? 'passed' : { ExitCode, Output: await output }
      }
      return { ExitCode: -1, Output: '', TimeoutMs: Math.ceil(timeoutMs) }
    } finally {
      timer.cancel()
      answer.destroy()
    }
  }
}

/** The beginning of a command's output, cut as the engine cuts that of its own checks. Never rejects. */
async function outputOf(answer: Readable): Promise<string> {
  let kept = Buffer.alloc(0)
  try {
    for await (const frames of framesOf(answer))
      if (kept.length <= OUTPUT_MAX_BYTES) kept = Buffer.concat([kept, ...frames.map(({ payload }) => payload)])
  } catch {
    // The exit code decides, also if the output has broken off.
  }
  return `${kept.toString('utf8', 0, OUTPUT_MAX_BYTES)}${kept.length > OUTPUT_MAX_BYTES ? '...' : ''}`
}
