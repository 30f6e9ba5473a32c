// Stores the volumes of a run, in passes until none is open. Each stack is read once; those that a migration has outdated are read again
// when nothing else is left, because their releases are then held back until the state is stored.

import type { BackupRun, StackRead } from '../../api/backups/records.ts'
import type { Volume } from '../../api/objects.ts'
import { Limiter } from '../../lib/async/limiter.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { sleep } from '../../lib/time/clock.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import type { VolumeKeeper } from '../volumes/volume-keeper.ts'
import { eachNode } from './each-node.ts'
import { migratedSince } from './migrated-since.ts'
import {
  awaitedRead,
  type Batch,
  batchesOf,
  begunRead,
  LONG_MS,
  loosenedRead,
  readOf,
  stackOf,
  widenedRead,
} from './stack-reads.ts'
import type { StepContext } from './step-context.ts'
import { failVolumes, storeVolumes } from './store-volumes.ts'
import { spoiledText, type VolumeTurn, volumeTurn } from './volume-turn.ts'

export interface PassOptions {
  readonly keeper: Pick<VolumeKeeper, 'isBusy'>
  readonly context: () => StepContext
  readonly change: (change: (run: BackupRun) => Partial<BackupRun>) => Promise<void>
  /** Whether the work gets another attempt in this run. If so, waits for it. */
  readonly isRepeated: (key: string, error: unknown) => Promise<boolean>
  /** Does the slow work that would otherwise lie between a second read and the state. */
  readonly workAhead: () => Promise<unknown>
}

/** Each node stores one group of volumes at a time. */
const NODES_AT_ONCE = 4
/** How long a run waits for a migration, and for moves and copies after it has stored all that it could store at once. */
const MAX_WAIT_MS = 30 * 60_000
const POLL_MS = 500
/** A record has changed or gone since it was read. */
const OUTDATED: ReadonlySet<string> = new Set(['OUT_OF_SEQUENCE', 'NOT_FOUND'])

export class VolumePasses {
  readonly #options: PassOptions
  /** by the name of a stack whose migration is awaited: the monotonic time at which that wait ends */
  readonly #migrationWaits = new Map<string, number>()
  /** stacks whose read has taken a node longer than releases should wait for another stack */
  readonly #slowStacks = new Set<string>()
  /** by a volume's id and the reason: the monotonic time since which it waits */
  #waits = new Map<string, number>()
  /** monotonic time; Infinity until the first pass has ended */
  #waitsUntilMs = Infinity
  #hasWorkedAhead = false

  constructor(options: PassOptions) {
    this.#options = options
  }

  hasOpenVolumes(): boolean {
    const { view } = this.#options.context()
    return view.list('volume').some((volume) => isOpen(this.#turnOf(volume)))
  }

  async pass(): Promise<void> {
    const { view, clock, signal } = this.#options.context()
    const open = batchesOf(view, view.list('volume')).filter((batch) => this.#turnsOf(batch).some(isOpen))
    const unread = open.filter((batch) => !this.#turnsOf(batch).some(isOutdated))
    if (unread.length === 0 && !this.#hasWorkedAhead) {
      this.#hasWorkedAhead = true
      await this.#options.workAhead()
      return
    }
    await this.#holdWhileWaiting(open, unread.length === 0)
    // No stack is held while a slow one is read, unless it is slow too.
    const slow = open.filter(({ stack }) => this.#slowStacks.has(stack))
    if (unread.length > 0) await this.#read(unread, true)
    else if (this.#waits.size > 0) await this.#read(open, false)
    else await this.#read(slow.length > 0 ? slow : open, true)
    this.#waitsUntilMs = Math.min(this.#waitsUntilMs, clock.nowMs() + MAX_WAIT_MS)
    if (this.hasOpenVolumes()) await sleep(clock, POLL_MS, signal)
  }

  #turnOf(volume: Volume): VolumeTurn {
    const { view, clock, run } = this.#options.context()
    const nowMs = clock.nowMs()
    const forNodes = nowMs < this.#waitsUntilMs
    const forMigration = nowMs < (this.#migrationWaits.get(stackOf(view, volume)) ?? Infinity)
    const turn = volumeTurn(view, run, volume, { forNodes, forMigration })
    // A copy that is under way goes first, so that its pause and this one do not add up. One that never rests cannot block the run.
    if (turn.kind === 'store' && forNodes && turn.group.some(({ id }) => this.#options.keeper.isBusy(id)))
      return { kind: 'wait', reason: 'it is being copied', isForMigration: false, outdatedBy: turn.outdatedBy }
    return turn
  }

  #volumesOf({ volumes }: Batch): readonly Volume[] {
    const { view } = this.#options.context()
    return volumes.flatMap(({ id }) => view.get('volume', id) ?? [])
  }

  #turnsOf(batch: Batch): readonly VolumeTurn[] {
    return this.#volumesOf(batch).map((volume) => this.#turnOf(volume))
  }

  /**
   * During short waits, the stacks that are still to be read begin no further migration, or the run might never find them all at rest.
   * A long wait frees them.
   */
  async #holdWhileWaiting(open: readonly Batch[], areAllOutdated: boolean): Promise<void> {
    const { view, clock, run } = this.#options.context()
    const nowMs = clock.nowMs()
    const earlier = this.#waits
    this.#waits = new Map()
    const stalled = new Set<string>()
    for (const volume of open.flatMap((batch) => this.#volumesOf(batch))) {
      const turn = this.#turnOf(volume)
      if (turn.kind !== 'wait') continue
      const key = `${volume.id} ${turn.reason}`
      const sinceMs = earlier.get(key) ?? nowMs
      this.#waits.set(key, sinceMs)
      // Long migrations of several stacks may overlap for ever, so in the end the backup goes first.
      if (nowMs - sinceMs >= LONG_MS && nowMs < this.#waitsUntilMs + MAX_WAIT_MS) stalled.add(stackOf(view, volume))
    }
    const holdsAll = areAllOutdated && this.#waits.size > 0 && stalled.size === 0
    const held = open.filter((batch) => {
      const migrates = this.#turnsOf(batch).some(awaitsMigration)
      return holdsAll || (migrates && !(stalled.has(batch.stack) && readOf(run, batch.stack)?.holdMs))
    })
    const freed = (stalled.size > 0 && run.reads?.filter(({ stack }) => !held.some((one) => one.stack === stack))) || []
    await this.#note(
      ...held.map((batch) => awaitedRead(view, run, batch, clock.wallMs())),
      ...freed.map((read) => loosenedRead(view, read, clock.wallMs())),
    )
  }

  /** Each node takes the batches in their order, and waits for no other node. */
  async #read(batches: readonly Batch[], mayBegin: boolean): Promise<void> {
    const limiter = new Limiter(NODES_AT_ONCE)
    const prepared = new Map<Batch, Promise<boolean>>()
    const readPart = async (batch: Batch, nodeId: string): Promise<void> => {
      if (!prepared.has(batch)) prepared.set(batch, this.#prepare(batch, mayBegin))
      await this.#readPart(batch, nodeId, (await prepared.get(batch))!)
    }
    const nodeIds = [...new Set(batches.flatMap((batch) => batch.nodeIds))]
    await eachNode(
      nodeIds,
      async (id) => {
        for (const batch of batches)
          if (batch.nodeIds.includes(id)) await limiter.run('begin', () => readPart(batch, id))
      },
      nodeIds.length,
    )
  }

  /** Holds back the stack's migrations if a read begins. Returns whether its volumes may be read now. */
  async #prepare(batch: Batch, mayBegin: boolean): Promise<boolean> {
    const { view, clock, run } = this.#options.context()
    const { stack } = batch
    if (stack === '') return true
    const migrates = this.#volumesOf(batch).some((volume) => migratedSince(view, volume, Infinity))
    if (!migrates) this.#migrationWaits.delete(stack)
    else if (!this.#migrationWaits.has(stack)) this.#migrationWaits.set(stack, clock.nowMs() + MAX_WAIT_MS)
    const turns = this.#turnsOf(batch)
    if (!mayBegin || turns.some(awaitsMigration)) return false
    if (readOf(run, stack)?.count && !turns.some(isOutdated)) return true
    if (!turns.some(({ kind }) => kind === 'store')) return false
    await this.#note(begunRead(view, run, batch, turns.some(isOutdated), clock.wallMs()))
    return true
  }

  async #readPart(batch: Batch, nodeId: string, mayStore: boolean): Promise<void> {
    const { view, clock } = this.#options.context()
    const startMs = clock.nowMs()
    for (const volume of batch.volumes) if (volume.nodeId === nodeId) await this.#serve(volume, mayStore)
    if (clock.nowMs() - startMs > LONG_MS) this.#slowStacks.add(batch.stack)
    const widened = widenedRead(view, this.#options.context().run, batch)
    if (!widened) return
    await this.#note(widened)
    await this.#readPart(batch, nodeId, mayStore)
  }

  async #note(...changed: readonly (StackRead | undefined)[]): Promise<void> {
    const next = changed.filter((read) => read !== undefined)
    if (next.length === 0) return
    await this.#options.change(({ reads = [] }) => ({
      reads: [...reads.filter(({ stack }) => !next.some((read) => read.stack === stack)), ...next],
    }))
  }

  async #serve({ id, nodeId }: Volume, mayStore: boolean): Promise<void> {
    const context = this.#options.context()
    const volume = context.view.get('volume', id)
    if (volume?.nodeId !== nodeId) return
    const turn = this.#turnOf(volume)
    if (turn.kind === 'fail') await failVolumes(context, [volume], turn.reason)
    // An outdated volume is left to the next read of its whole stack.
    if (turn.kind === 'store' && mayStore && !turn.outdatedBy) await this.#store(turn)
  }

  async #store({ group, despite }: VolumeTurn & { readonly kind: 'store' }): Promise<void> {
    const { context, isRepeated } = this.#options
    const [{ id, nodeId }] = group
    try {
      await storeVolumes(context(), group)
      // The job of a `pre_start` step may be gone by the next look.
      if (despite) await failVolumes(context(), group, spoiledText(despite))
    } catch (error) {
      if (OUTDATED.has(errorCode(error) ?? '') || (await isRepeated(id, error))) return
      const message = `node ${nodeName(context().view, nodeId)} could not store it: ${errorMessage(error)}`
      await failVolumes(context(), group, message)
    }
  }
}

function isOpen({ kind }: VolumeTurn): boolean {
  return kind !== 'done' && kind !== 'skip'
}

function isOutdated(turn: VolumeTurn): boolean {
  return (turn.kind === 'store' || turn.kind === 'wait') && turn.outdatedBy !== undefined
}

function awaitsMigration(turn: VolumeTurn): boolean {
  return turn.kind === 'wait' && turn.isForMigration
}
