// Executes a run: first the volumes, then the steps. Each result goes into the store at once, so a new leader repeats only the work that
// was under way. A part that fails is recorded, and the run goes on; next-run.ts then plans a retry.

import {
  type BackupRun,
  type RunFailure,
  STEP_NAMES,
  type StackRead,
  type StepName,
  type StepResult,
} from '../../api/backups/records.ts'
import type { Volume } from '../../api/objects.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import { assert, errorCode, errorMessage } from '../../lib/errors.ts'
import { formatTime, sleep } from '../../lib/time/clock.ts'
import { recordDamage } from '../store/record-damage.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import type { Surveyor } from '../volumes/survey/surveyor.ts'
import type { VolumeKeeper } from '../volumes/volume-keeper.ts'
import { findAnonymousData } from './anonymous-volumes.ts'
import { eachNode } from './each-node.ts'
import { listWithRelatives } from './list-snapshots.ts'
import { trimLocalCopies } from './local-copies.ts'
import { recordLostSnapshots } from './lost-snapshots.ts'
import { migratedSince } from './migrated-since.ts'
import { onFreeNodes } from './on-free-nodes.ts'
import { recordOtherWriter } from './other-writer.ts'
import { removeDamage } from './repair.ts'
import { changeRepository, requireRepository } from './repository.ts'
import type { RUN_STEPS } from './run-steps.ts'
import { awaitedRead, type Batch, batchesOf, begunRead, readOf, stackOf } from './stack-reads.ts'
import { removeStaleLocks } from './stale-locks.ts'
import type { StepContext } from './step-context.ts'
import { failVolumes, storeVolumes } from './store-volumes.ts'
import { spoiledText, type VolumeTurn, volumeTurn } from './volume-turn.ts'

export interface RunOptions extends Omit<StepContext, 'repository' | 'run' | 'signal'> {
  readonly surveyor: Pick<Surveyor, 'catchUp'>
  readonly keeper: Pick<VolumeKeeper, 'isBusy'>
  readonly steps: typeof RUN_STEPS
}

/** Each node stores one group of volumes at a time. */
const NODES_AT_ONCE = 4
/** How long a run waits for a migration, and for moves and copies after it has stored all that it could store at once. */
const MAX_WAIT_MS = 30 * 60_000
const POLL_MS = 500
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
/** A record has changed or gone since it was read. */
const OUTDATED: ReadonlySet<string> = new Set(['OUT_OF_SEQUENCE', 'NOT_FOUND'])

export class Run {
  readonly #options: RunOptions
  readonly #signal: AbortSignal
  /** by the id of a volume, or the name of a step */
  readonly #interruptions = new Map<string, number>()
  /** by the name of a stack whose migration is awaited: the monotonic time at which that wait ends */
  readonly #migrationWaits = new Map<string, number>()
  /** monotonic time; Infinity until the first pass over the volumes has ended */
  #waitsUntilMs = Infinity

  /** @param signal must abort when the repository's record is removed, or its access changes */
  constructor(options: RunOptions, signal: AbortSignal) {
    this.#options = options
    this.#signal = signal
  }

  /** @throws if a result cannot be stored, or the signal aborts */
  async finish(): Promise<void> {
    const { log } = this.#options
    for (let { run } = this.#context(); run.endedAt === ''; { run } = this.#context()) {
      const step = STEP_NAMES.find((name) => !run.steps[name])
      if (run.number === 0) await this.#begin()
      else if (step === undefined) await this.#end()
      // Nothing is awaited between this check and the step `state`, so that the state belongs to the volumes' snapshots.
      else if (!run.steps.state && this.#hasOpenVolumes()) await this.#passOverVolumes()
      else await this.#step(step)
    }
    const { number, hasFailed, error } = this.#context().run
    if (hasFailed) log.warn({ number, err: error }, 'backup failed')
    else log.info({ number }, 'backup completed')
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

  #turnOf(volume: Volume): VolumeTurn {
    const { view, clock } = this.#options
    const nowMs = clock.nowMs()
    return volumeTurn(view, this.#context().run, volume, {
      forNodes: nowMs < this.#waitsUntilMs,
      forMigration: nowMs < (this.#migrationWaits.get(stackOf(view, volume)) ?? Infinity),
    })
  }

  #hasOpenVolumes(): boolean {
    return this.#options.view.list('volume').some((volume) => isOpen(this.#turnOf(volume)))
  }

  async #passOverVolumes(): Promise<void> {
    const { view, clock } = this.#options
    const open = batchesOf(view, view.list('volume')).filter(({ volumes }) =>
      volumes.some((volume) => isOpen(this.#turnOf(volume))),
    )
    // A stack that is read again holds its releases back until the state is stored, so it comes last.
    const unread = open.filter(({ volumes }) => !volumes.some((volume) => isOutdated(this.#turnOf(volume))))
    await onFreeNodes(unread.length > 0 ? unread : open, NODES_AT_ONCE, (batch) => this.#read(batch))
    this.#waitsUntilMs = Math.min(this.#waitsUntilMs, clock.nowMs() + MAX_WAIT_MS)
    if (this.#hasOpenVolumes()) await sleep(clock, POLL_MS, this.#signal)
  }

  async #read(batch: Batch): Promise<void> {
    const mayStore = batch.stack === '' || (await this.#prepare(batch))
    await eachNode(
      batch.nodeIds,
      async (id) => {
        for (const volume of batch.volumes) if (volume.nodeId === id) await this.#serve(volume, mayStore)
      },
      NODES_AT_ONCE,
    )
  }

  /** Holds back the stack's migrations if that is due. Returns whether its volumes may be read now. */
  async #prepare(batch: Batch): Promise<boolean> {
    const { view, clock, run } = this.#context()
    const { stack } = batch
    const volumes = batch.volumes.flatMap(({ id }) => view.get('volume', id) ?? [])
    if (!volumes.some((volume) => migratedSince(view, volume, Infinity))) this.#migrationWaits.delete(stack)
    else if (!this.#migrationWaits.has(stack)) this.#migrationWaits.set(stack, clock.nowMs() + MAX_WAIT_MS)
    const turns = volumes.map((volume) => this.#turnOf(volume))
    const waits = turns.filter((turn) => turn.kind === 'wait')
    if (waits.length > 0) {
      const read = waits.every(({ isForMigration }) => isForMigration) && awaitedRead(run, batch, clock.wallMs())
      if (read) await this.#note(read)
      return false
    }
    if (readOf(run, stack)?.count && !turns.some(isOutdated)) return true
    if (!turns.some((turn) => this.#canStore(turn))) return false
    await this.#note(begunRead(view, run, batch, clock.wallMs()))
    return true
  }

  #note(read: StackRead): Promise<void> {
    return this.#change(({ reads = [] }) => ({ reads: [...reads.filter(({ stack }) => stack !== read.stack), read] }))
  }

  async #serve({ id, nodeId }: Volume, mayStore: boolean): Promise<void> {
    const volume = this.#options.view.get('volume', id)
    if (volume?.nodeId !== nodeId) return
    const turn = this.#turnOf(volume)
    if (turn.kind === 'fail') await failVolumes(this.#context(), [volume], turn.reason)
    // An outdated volume is left to the next read of its whole stack.
    if (turn.kind === 'store' && mayStore && !turn.outdatedBy && this.#canStore(turn)) await this.#store(turn)
  }

  /** A copy that is under way goes first, so that its pause and this one do not add up. One that never rests cannot block the run. */
  #canStore(turn: VolumeTurn): boolean {
    const { keeper, clock } = this.#options
    if (turn.kind !== 'store') return false
    return clock.nowMs() >= this.#waitsUntilMs || !turn.group.some(({ id }) => keeper.isBusy(id))
  }

  async #store({ group, despite }: VolumeTurn & { readonly kind: 'store' }): Promise<void> {
    const [{ id, nodeId }] = group
    try {
      await storeVolumes(this.#context(), group)
      // The job of a `pre_start` step may be gone by the next look.
      if (despite) await failVolumes(this.#context(), group, spoiledText(despite))
    } catch (error) {
      if (OUTDATED.has(errorCode(error) ?? '') || (await this.#isRepeated(id, error))) return
      const message = `node ${nodeName(this.#options.view, nodeId)} could not store it: ${errorMessage(error)}`
      await failVolumes(this.#context(), group, message)
    }
  }

  async #step(name: StepName): Promise<void> {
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

function isOpen({ kind }: VolumeTurn): boolean {
  return kind !== 'done' && kind !== 'skip'
}

function isOutdated(turn: VolumeTurn): boolean {
  return (turn.kind === 'store' || turn.kind === 'wait') && turn.outdatedBy !== undefined
}
