// Executes a run: first the volumes, then the steps. Each result goes into the store at once, so a new leader repeats only the work that
// was under way. A part that fails is recorded, and the run goes on; next-run.ts then plans a retry.

import {
  type BackupRun,
  type RunFailure,
  STEP_NAMES,
  type StepName,
  type StepResult,
} from '../../api/backups/records.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import { assert, errorCode, errorMessage } from '../../lib/errors.ts'
import { formatTime, sleep } from '../../lib/time/clock.ts'
import { recordDamage } from '../store/record-damage.ts'
import type { Surveyor } from '../volumes/survey/surveyor.ts'
import type { VolumeKeeper } from '../volumes/volume-keeper.ts'
import { findAnonymousData } from './anonymous-volumes.ts'
import { eachNode } from './each-node.ts'
import { FolderSurvey } from './folder-survey.ts'
import { listWithRelatives } from './list-snapshots.ts'
import { trimLocalCopies } from './local-copies.ts'
import { recordLostSnapshots } from './lost-snapshots.ts'
import { recordOtherWriter } from './other-writer.ts'
import { removeDamage } from './repair.ts'
import { changeRepository, requireRepository } from './repository.ts'
import type { RUN_STEPS } from './run-steps.ts'
import { removeStaleLocks } from './stale-locks.ts'
import type { StepContext } from './step-context.ts'
import { VolumePasses } from './volume-passes.ts'

export interface RunOptions extends Omit<StepContext, 'repository' | 'run' | 'signal'> {
  readonly surveyor: Pick<Surveyor, 'catchUp'>
  readonly keeper: Pick<VolumeKeeper, 'isBusy'>
  readonly steps: typeof RUN_STEPS
}

const MAX_INTERRUPTIONS = 5
const INTERRUPTION_MS = { first: 1_000, max: 16_000 }
/** These errors say nothing about the volume or the repository, so the work is repeated within the run. */
const INTERRUPTIONS: ReadonlySet<string> = new Set([
  'NODE_UNREACHABLE',
  'STREAM_LOST',
  'STREAM_TIMEOUT',
  'STREAMS_EXHAUSTED',
  'ENGINE_UNAVAILABLE',
  'WRITERS_CHANGED',
  'REPOSITORY_LOCKED',
  'NOT_LEADER',
  'NO_LEADER',
  'PROPOSAL_DROPPED',
  'PROPOSAL_UNKNOWN',
])

export class Run {
  readonly #options: RunOptions
  readonly #signal: AbortSignal
  /** by the id of a volume, or the name of a step */
  readonly #interruptions = new Map<string, number>()
  readonly #volumes: VolumePasses
  readonly #folders: FolderSurvey

  /** @param signal must abort when the repository's record is removed, or its access changes */
  constructor(options: RunOptions, signal: AbortSignal) {
    this.#options = options
    this.#signal = signal
    this.#volumes = new VolumePasses({
      keeper: options.keeper,
      context: () => this.#context(),
      change: (change) => this.#change(change),
      isRepeated: (key, error) => this.#isRepeated(key, error),
      workAhead: () => this.#uploadImages(),
    })
    this.#folders = new FolderSurvey({
      context: () => this.#context(),
      isRepeated: (key, error) => this.#isRepeated(key, error),
      signal,
    })
  }

  /** @throws if a result cannot be stored, or the signal aborts */
  async finish(): Promise<void> {
    const { log } = this.#options
    try {
      await this.#work()
    } finally {
      await this.#folders.close()
    }
    const { number, hasFailed, error } = this.#context().run
    if (hasFailed) log.warn({ number, err: error }, 'backup failed')
    else log.info({ number }, 'backup completed')
  }

  async #work(): Promise<void> {
    for (let { run } = this.#context(); run.endedAt === ''; { run } = this.#context()) {
      const step = STEP_NAMES.find((name) => !run.steps[name])
      if (run.number === 0) await this.#begin()
      else if (step === undefined) await this.#end()
      // Nothing is awaited between this check and the step `state`, so that the state belongs to the volumes' snapshots.
      else if (!run.steps.state && this.#volumes.hasOpenVolumes()) {
        this.#folders.measureRest()
        await this.#volumes.pass()
      } else await this.#step(step)
    }
  }

  #context(): StepContext {
    this.#signal.throwIfAborted()
    const repository = requireRepository(this.#options.view)
    assert(repository.run, 'only a change of the repository removes a run')
    return { ...this.#options, repository, run: repository.run, signal: this.#signal }
  }

  /** Reads the repository first, so that no container is paused for a store that does not work. */
  async #begin(): Promise<void> {
    const context = this.#context()
    const { view, surveyor } = this.#options
    let listed: Awaited<ReturnType<typeof listWithRelatives>>
    try {
      listed = await listWithRelatives(context, context.repository)
      await removeStaleLocks(context)
      if (context.run.repair) await removeDamage(context)
    } catch (error) {
      if (!(await this.#isRepeated('begin', error))) await this.#end(errorMessage(error))
      return
    }
    await recordLostSnapshots(context, listed)
    await recordOtherWriter(context, listed)
    // The volumes of a stack that was deployed a moment ago are not reported yet.
    await eachNode(view.list('node'), ({ id }) => surveyor.catchUp(id, this.#signal))
    await this.#folders.measureBriefly()
    await trimLocalCopies(context)
    const anonymous = await findAnonymousData(context)
    const number = Math.max(listed.own.at(-1)?.number ?? 0, context.repository.stateRun ?? 0) + 1
    await changeRepository(this.#options, () => ({ anonymous, run: { ...this.#context().run, number } }))
  }

  async #end(error?: string): Promise<void> {
    const endedAt = formatTime(this.#options.clock.wallMs())
    await changeRepository(this.#options, () => {
      const { run } = this.#context()
      const hasFailed = run.hasFailed || error !== undefined
      return {
        run: { ...run, endedAt, hasFailed, ...(error && { error }) },
        ...(!hasFailed && { succeededAt: endedAt }),
        ...(run.steps.state?.hasFailed === false && { stateStoredAt: endedAt, stateRun: run.number }),
        failure: failureOf(run, error, endedAt),
      }
    })
  }

  /** The step itself follows later. It then uploads only the images of newer releases, and reports what fails. */
  async #uploadImages(): Promise<void> {
    const context = this.#context()
    if (!context.run.steps.images) await this.#options.steps.images?.(context).catch(() => {})
  }

  async #step(name: StepName): Promise<void> {
    const stacks = name === 'state' ? this.#options.view.list('stack') : []
    const copies = stacks.flatMap((stack) => (stack.copy ? stack.name : []))
    let result: StepResult
    try {
      result = { hasFailed: false, message: (await this.#options.steps[name]?.(this.#context())) ?? '' }
    } catch (error) {
      if (await this.#isRepeated(name, error)) return
      // The check keeps its own record, which ends when the same part can be read again.
      if (name !== 'check') await recordDamage(this.#options, this.#context().repository, error)
      result = { hasFailed: true, message: errorMessage(error) }
      this.#options.log.warn({ step: name, err: result.message }, 'a step of a backup failed')
    }
    await this.#change((run) => ({
      steps: { ...run.steps, [name]: result },
      hasFailed: run.hasFailed || result.hasFailed,
      ...(copies.length > 0 && { copies }),
    }))
  }

  /** Whether the work gets another attempt in this run. If so, waits for it. */
  async #isRepeated(key: string, error: unknown): Promise<boolean> {
    this.#signal.throwIfAborted()
    const count = this.#interruptions.get(key) ?? 0
    if (!INTERRUPTIONS.has(errorCode(error) ?? '') || count >= MAX_INTERRUPTIONS) return false
    this.#interruptions.set(key, count + 1)
    await sleep(this.#options.clock, backoffMs(INTERRUPTION_MS, count), this.#signal)
    return true
  }

  #change(change: (run: BackupRun) => Partial<BackupRun>): Promise<void> {
    return changeRepository(this.#options, () => {
      const { run } = this.#context()
      return { run: { ...run, ...change(run) } }
    })
  }
}

function failureOf({ steps }: BackupRun, error: string | undefined, at: string): RunFailure | undefined {
  if (error !== undefined) return { step: 'begin', message: error, at }
  const step = (['state', 'images', 'check', 'prune'] as const).find((name) => steps[name]?.hasFailed)
  return step && { step, message: steps[step]?.message ?? '', at }
}
