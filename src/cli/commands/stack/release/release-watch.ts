// Waits for releases and shows their progress. This code only reads a release's state; the leader applies and evaluates the release.

import type { CleanedObjectJson, ReleaseAnswer, ReleaseJson, ReleaseStepJson } from '../../../../api/releases/json.ts'
import type { ServiceJson } from '../../../../api/responses/docker-json.ts'
import { poll } from '../../../../lib/async/poll.ts'
import { formatDuration } from '../../../../lib/go-text/fmt.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import { printable } from '../../../../lib/text/escape-units.ts'
import { sleep } from '../../../../lib/time/clock.ts'
import { NoProgressTimer, noProgressText } from '../../../../lib/time/no-progress.ts'
import type { Context } from '../../../command.ts'
import { RetryingReader } from '../../../docker/retrying-reader.ts'
import { CliError } from '../../../line/cli-error.ts'
import { PROGRAM } from '../../../line/program.ts'
import { ProgressDisplay } from '../../../output/progress-display.ts'
import { FailureReport } from '../../failure/failure-report.ts'
import { WaitNotice } from '../../failure/wait-notice.ts'
import { POLL_MS, readStack, ServiceWait, type StackReading, type WaitOptions } from '../wait.ts'
import { RELEASE_TIMEOUT_MS, type StackReleases, titleOf } from './stack-releases.ts'

/**
 * Poll interval while steps are being applied. It is short, because the leader applies a step as soon as nothing blocks it, and a command
 * with --detach returns when these steps are applied.
 */
const APPLIED_POLL_MS = 25

export interface Watched {
  /** The release may still be running if the user has pressed Ctrl-C, or the timeout has passed. */
  readonly release: ReleaseJson
  /** the services that have neither converged nor failed */
  readonly open: readonly StepLine[]
}

export class ReleaseWatch {
  readonly #context: Context
  readonly #releases: StackReleases
  readonly #options: WaitOptions
  readonly #reader: RetryingReader
  /** the time spent waiting for other releases */
  #queuedMs = 0

  constructor(context: Context, releases: StackReleases, options: WaitOptions) {
    this.#context = context
    this.#releases = releases
    this.#options = options
    this.#reader = new RetryingReader(context.clock, RELEASE_TIMEOUT_MS)
  }

  /** The remaining time until the timeout; 0 means no timeout. */
  get timeoutMs(): number {
    const { timeoutMs } = this.#options
    return timeoutMs > 0 ? Math.max(1, Math.ceil(timeoutMs - this.#queuedMs)) : 0
  }

  /**
   * Repeats the request until no other release of the stack is running.
   * @param ask is called again after each such release has ended
   * @throws {CliError} at the timeout
   */
  async whenFree(ask: (isRepeated: boolean) => Promise<ReleaseAnswer>): Promise<ReleaseAnswer> {
    for (let isRepeated = false; ; isRepeated = true) {
      const answer = await ask(isRepeated)
      if (answer.Outcome !== 'busy') return answer
      await this.untilEnded(answer.Release)
    }
  }

  /**
   * Waits for somebody else's release, or until the signal aborts.
   * @param cause what that release waits for
   * @returns the ended release; undefined if it is gone, or the signal has aborted
   * @throws {CliError} at the timeout
   */
  async untilEnded(
    other: Pick<ReleaseJson, 'Stack' | 'Number'>,
    { signal, cause }: { readonly signal?: AbortSignal; readonly cause?: string } = {},
  ): Promise<ReleaseJson | undefined> {
    const { clock, stdout } = this.#context
    const { timeoutMs } = this.#options
    stdout.write(`${titleOf(other)} is still running: waiting for it to finish${cause ? ` (${cause})` : ''}\n`)
    const startMs = clock.nowMs() - this.#queuedMs
    for (let extraMs = 0; ; ) {
      await sleep(clock, POLL_MS, signal)
      if (signal?.aborted) return undefined
      const current = await this.find(other.Number)
      const hasEnded = current?.State !== 'running'
      extraMs = current?.ExtraTimeMs ?? extraMs
      this.#queuedMs = Math.max(0, clock.nowMs() - startMs - extraMs)
      if (timeoutMs > 0 && this.#queuedMs >= timeoutMs) {
        const waited = formatDuration(timeoutMs * 1e6)
        throw new CliError(`${titleOf(other)} has not ended within ${waited}, so no service was changed`)
      }
      if (hasEnded) return current
    }
  }

  /** Fetches a release, and retries while the managers do not answer. Returns undefined if the stack's history lacks the release. */
  async find(number: number): Promise<ReleaseJson | undefined> {
    const read = () => this.#reader.read(async () => ({ release: await this.#releases.get(number) }))
    return (await poll(this.#context.clock, { everyMs: POLL_MS }, read))?.release
  }

  /** Returns when the leader has applied every step that is not blocked. */
  async untilApplied(first: ReleaseJson): Promise<ReleaseJson> {
    const noProgress = new NoProgressTimer()
    for (let release = first; ; ) {
      const due = release.Steps.filter(({ State, Reason }) => State === 'waiting' && !Reason).length
      if (release.State !== 'running' || due === 0) return release
      if (noProgress.lastedMs(String(due), this.#reader.nowMs()) >= RELEASE_TIMEOUT_MS)
        throw new CliError(`${titleOf(release)} is stored, but ${noProgressText(RELEASE_TIMEOUT_MS)}`)
      await sleep(this.#context.clock, APPLIED_POLL_MS)
      release = (await this.#read(release, () => this.#current(first))) ?? release
    }
  }

  /** Waits until the leader has removed the objects that the live release no longer needs, and returns the result for each object. */
  async cleanUpOf(first: ReleaseJson): Promise<readonly CleanedObjectJson[]> {
    const endMs = this.#context.clock.nowMs() + RELEASE_TIMEOUT_MS
    for (;;) {
      const { ID, State, CleanUp = [] } = (await this.find(first.Number)) ?? {}
      if (ID !== first.ID) return []
      const goesOn = State === 'live' && CleanUp.some((object) => object.State === 'waiting')
      if (!goesOn || this.#context.clock.nowMs() >= endMs) return CleanUp
      await sleep(this.#context.clock, APPLIED_POLL_MS)
    }
  }

  /**
   * Shows the progress until the release ends.
   * @param footer what a terminal shows below the progress of an automatic rollback
   */
  async follow(first: ReleaseJson, footer: readonly string[] = []): Promise<Watched> {
    const display = this.#options.quiet ? undefined : new ProgressDisplay(this.#context.stdout, this.#context.pasteable)
    display?.footer(footer)
    try {
      return await this.#follow(first, display)
    } finally {
      if (this.#context.interrupted().aborted) display?.keepFooter()
      else display?.footer([])
    }
  }

  async #follow(first: ReleaseJson, display: ProgressDisplay | undefined): Promise<Watched> {
    const { clock } = this.#context
    const client = await this.#context.client()
    const notice = new WaitNotice(this.#context, new FailureReport(this.#context, this.#releases), display)
    const progress = new ReleaseProgress()
    const interrupted = this.#context.interrupted()
    // If the leader rolls the release back at the timeout, the command waits past the timeout, because the user wants to know the result.
    const isAwaited = first.RollbackOnFailure || first.Cause === 'take-back'
    const endMs = this.timeoutMs > 0 && !isAwaited ? clock.nowMs() + this.timeoutMs : Number.POSITIVE_INFINITY
    for (let release = first; ; ) {
      release = (await this.#read(release, () => this.#current(first))) ?? release
      const reading = await this.#read(release, () => readStack(client, first.Stack))
      if (reading) progress.read(release, reading, this.#reader.nowMs())
      const { lines } = progress
      if (reading && release.State === 'running' && release.Cause !== 'take-back')
        await notice.look(unconverged(release, reading), reading.nodes, release)
      for (const { name, line, isOpen, hasFailed } of lines)
        display?.update(
          { id: name, action: line },
          hasFailed ? 'failed' : isOpen && notice.explains(name) ? progress.countOf(name) : undefined,
        )
      notice.draw()
      const watched = { release, open: lines.filter(({ isOpen }) => isOpen) }
      if (release.State !== 'running' || clock.nowMs() >= endMs + (release.ExtraTimeMs ?? 0)) return watched
      await sleep(clock, POLL_MS, interrupted)
      if (interrupted.aborted) return watched
    }
  }

  /** Fetches the release again. Its id is compared too, because release numbers restart at 1 when a stack is removed and redeployed. */
  async #current(release: ReleaseJson): Promise<ReleaseJson> {
    const current = await this.#releases.get(release.Number)
    if (current?.ID === release.ID) return current
    throw new GoneError(`${titleOf(release)} is gone: the stack was removed, or newer releases have taken its place`)
  }

  async #read<T>(release: ReleaseJson, work: () => Promise<T>): Promise<T | undefined> {
    try {
      return await this.#reader.read(work)
    } catch (error) {
      if (!(error instanceof CliError) || error instanceof GoneError) throw error
      throw new CliError(
        `${error.message}\n${titleOf(release)} continues in the background: \`${PROGRAM} stack history ${release.Stack}\` shows its result.`,
      )
    }
  }
}

function unconverged({ Steps }: ReleaseJson, { services }: StackReading): readonly ServiceJson[] {
  const names = new Set(
    Steps.filter(({ State }) => State === 'applied' || State === 'failed').map(({ Service }) => Service),
  )
  return [...services.values()].filter(({ Spec }) => names.has(Spec.Name ?? ''))
}

class GoneError extends CliError {}

export interface StepLine {
  readonly name: string
  readonly line: string
  readonly isOpen: boolean
  readonly hasFailed: boolean
}

/** One line for each service of a release. The leader evaluates the services; swarmctl only adds the numbers of their tasks. */
class ReleaseProgress {
  readonly #waits = new Map<string, ServiceWait>()
  readonly #lines = new Map<string, StepLine>()

  /** Sorted by the services' names. */
  get lines(): readonly StepLine[] {
    return [...this.#lines.values()].sort((a, b) => compareText(a.name, b.name))
  }

  countOf(name: string): string | undefined {
    return this.#waits.get(name)?.count
  }

  /**
   * Updates the progress lines from the steps of the release.
   * @param reading the stack's services and tasks. They must be read after the release, so that they have the new spec of each applied
   *   step.
   */
  read({ Steps, State, TakenBackBy }: ReleaseJson, reading: StackReading, nowMs: number): void {
    // If another release has replaced this one, the services already show the state of that other release.
    const isReplaced = State === 'overtaken' || TakenBackBy !== undefined
    const services = new Map([...reading.services.values()].map((service) => [service.Spec.Name, service]))
    for (const stored of Steps) {
      const step = stored.TimedOut ? { ...stored, State: 'applied' as const } : stored
      const { Service: name } = step
      const isOpen = step.State === 'waiting' || step.State === 'applied'
      const isSettled = !isOpen && this.#lines.get(name)?.isOpen === false
      if (step.Action === 'remove' || isSettled || (isOpen && isReplaced)) continue
      const line = this.#line(step, services.get(name), reading, nowMs)
      if (line !== undefined) this.#lines.set(name, { name, line, isOpen, hasFailed: step.State === 'failed' })
    }
  }

  #line(
    step: ReleaseStepJson,
    service: ServiceJson | undefined,
    { tasks, nodes }: StackReading,
    nowMs: number,
  ): string | undefined {
    const { Service: name, State } = step
    const reason = step.Reason && printable(step.Reason)
    if (State === 'waiting') return reason
    if (!service) return reason ?? 'service was removed'
    const before = { create: undefined, keep: service.Spec, remove: undefined, update: service.PreviousSpec }[
      step.Action
    ]
    const wait = this.#waits.get(name) ?? new ServiceWait({ id: service.ID, name, before }, true)
    this.#waits.set(name, wait)
    wait.read(service, { tasks: tasks.get(service.ID) ?? [], nodes }, nowMs)
    // A database server may have stopped for a step since the release was read.
    const hasStopped =
      wait.stage.kind === 'coming' && tasks.get(service.ID)?.some((task) => task.DesiredState === 'ready')
    if (State === 'done') return hasStopped && step.Action === 'keep' ? wait.line : wait.finalLine
    if (State === 'failed') return wait.stage.kind === 'failed' && reason?.startsWith(wait.line) ? wait.line : reason
    return wait.isOpen ? wait.line : (reason ?? this.#lines.get(name)?.line)
  }
}
