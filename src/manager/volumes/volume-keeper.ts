// Copies, moves and restores volumes. As a controller, it asks next-step.ts about each changed volume, and the loop proposes the writes.
// Steps that send commands to nodes take long, so they run as background jobs, one for each group of volumes. The keys are ids of volumes,
// and RESTORES.

import { setMaxListeners } from 'node:events'
import { repositoryError } from '../../api/backups/repository-errors.ts'
import { dataMounts } from '../../api/mounts/data-mounts.ts'
import type { Repository } from '../../api/objects.ts'
import type { TransferJson } from '../../api/volumes/json.ts'
import { KEPT_LABEL } from '../../api/volumes/labels.ts'
import { Scope, untilAborted } from '../../lib/async/scope.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { sleep } from '../../lib/time/clock.ts'
import { type Controller, type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import { recordDamage } from '../store/record-damage.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { hasEnded, isDown, isLive } from '../tasks/slots.ts'
import { usesFolder } from '../tasks/stored-folders.ts'
import { type JobContext, runJob, storeFailure } from './jobs.ts'
import { waitsForVolume } from './moves/gathering.ts'
import { copiedPart } from './moves/moving-folders.ts'
import { nextVolumeStep, type VolumeJob, type VolumeStep } from './next-step.ts'
import { relativesOf } from './records/lines.ts'
import { groupOf, isKept, namesOf, settingsOf, type VolumeGroup } from './records/volume-users.ts'
import { endedFills } from './restores/copy-fills.ts'
import { isCurrent } from './restores/restore-jobs.ts'
import { advanceRestores } from './restores/restore-step.ts'
import type { VolumeLoopOptions } from './survey/surveyor.ts'

/**
 * Limits parallel transfers, because all their bytes may have to pass through the leader. Copies and moves are counted separately. A move
 * that is already stopping its tasks does not wait for this limit.
 */
const TRANSFERS_AT_ONCE = 4
const RETRY_MS = 1_000
/** The key for the decisions that concern several groups (restores/restore-step.ts). */
const RESTORES = '/restores'
/** How often a waiting restore looks again, because no event says that a node has room or that a job has ended. */
const RESTORES_EVERY_MS = 5_000
const MAX_INTERRUPTIONS = 5
/**
 * Temporary errors, after which a job is retried without recording a failure. A node without a session will soon reconnect or be marked
 * down, and a changed record is read again.
 */
const PASSING = new Set([
  'NODE_UNREACHABLE',
  'OUT_OF_SEQUENCE',
  'NOT_FOUND',
  'NOT_LEADER',
  'NO_LEADER',
  'PROPOSAL_DROPPED',
  'PROPOSAL_UNKNOWN',
])
const INTERRUPTIONS = new Set([
  'STREAM_LOST',
  'STREAM_TIMEOUT',
  'STREAMS_EXHAUSTED',
  'ENGINE_UNAVAILABLE',
  'WRITERS_CHANGED',
  'COPY_DROPPED',
])

type KeeperOptions = VolumeLoopOptions & Pick<JobContext, 'surveyor' | 'links'>

interface Running {
  readonly job: VolumeJob
  readonly scope: Scope
  /** by the volume's id, or under the empty text if it holds for all volumes of the job */
  readonly transfers: Map<string, TransferJson>
}

export class VolumeKeeper implements Controller {
  readonly name = 'volumes'
  readonly #options: KeeperOptions
  readonly #leadsSinceMs: number
  readonly #scope = new Scope()
  /** The running jobs by volume id. A job is listed under each volume of its group. */
  readonly #running = new Map<string, Running>()
  /** Ids of the volumes whose transfer waits for its turn (see TRANSFERS_AT_ONCE), in the order of their arrival. */
  readonly #queued = { copy: new Set<string>(), move: new Set<string>() }
  /** Ids of the volumes that must be reconciled whenever any node changes. */
  readonly #watched = new Set<string>()
  /** Ids of the volumes that are related to another volume of the same name, so that records/lines.ts must decide which is valid. */
  readonly #related = new Set<string>()
  readonly #interruptions = new Map<string, number>()
  #hasRestores = false
  #wake: (key: string) => void = () => {}

  constructor(options: KeeperOptions) {
    this.#options = options
    this.#leadsSinceMs = options.clock.wallMs()
    setMaxListeners(0, this.#scope.signal)
  }

  /** Ends all jobs when `signal` aborts. */
  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    await untilAborted(signal)
    await this.#scope.close()
  }

  isBusy(volumeId: string): boolean {
    return this.#running.has(volumeId)
  }

  /** For a request that has met damage. Its caller may have no right to change the repository's record. */
  async reportDamage(before: Repository, message: string): Promise<void> {
    await recordDamage(this.#options, before, repositoryError('REPOSITORY_DAMAGED', message))
  }

  transferOf(volumeId: string): TransferJson | undefined {
    const { transfers } = this.#running.get(volumeId) ?? {}
    return transfers?.get(volumeId) ?? transfers?.get('')
  }

  attach(wake: (key: string) => void): void {
    this.#wake = wake
  }

  *start(view: StoreView): Iterable<string> {
    for (const { id } of view.list('volume')) yield id
    yield RESTORES
  }

  *affected({ old, new: next }: StoreEvent, view: StoreView): Iterable<string> {
    const object = next ?? old
    if ((object?.kind === 'node' && this.#hasRestores) || (next?.kind === 'stack' && next.copy)) yield RESTORES
    if (object?.kind === 'volume') {
      yield object.id
      if (object.restore || (old?.kind === 'volume' && old.restore)) yield RESTORES
      yield* idsOf(relativesOf(view, object).map(({ other }) => other))
      const namesakes = view.volumesNamed(object.spec.Labels[KEPT_LABEL] ?? object.spec.Name)
      yield* idsOf(isKept(object) ? namesakes : namesakes.filter(({ id }) => this.#related.has(id)))
      for (const { service, slot } of object.slots) yield* idsOf(view.volumesOfSlot(service, slot))
    } else if (object?.kind === 'cluster') yield* this.start(view)
    else if (object?.kind === 'node') yield* [...idsOf(view.volumesOfNode(object.id)), ...this.#watched]
    else if (object?.kind === 'service') yield* idsOf(view.volumesOfService(object.spec.Name ?? ''))
    else if (object?.kind === 'task') {
      const hasSettled =
        old?.kind === 'task' && old.status.state !== object.status.state && object.status.state === 'running'
      const isStopped = old?.kind === 'task' && isLive(old) && !isLive(object)
      const isScaledAway =
        old?.kind === 'task' && old.desiredState !== object.desiredState && object.desiredState === 'remove'
      const moveId = isStopped && object.leaving?.kind === 'volume' ? object.leaving.moveId : undefined
      if (moveId) yield* idsOf(view.list('volume').filter(({ move }) => move?.id === moveId))
      // The move or restore of a folder also waits for the tasks that bind it under another path.
      if (!next || hasEnded(object))
        yield* idsOf(view.movingVolumes().filter(({ move, spec }) => move && usesFolder(object, spec.Name)))
      // It may now be the turn of a replica that borrows a folder to return (claims/misplaced-tasks.ts).
      if (hasSettled && view.tasksOfService(object.serviceId).some((task) => isLive(task) && task.volumeNotice))
        yield* idsOf(view.volumesOfService(object.serviceName))
      for (const { name, writes } of dataMounts(object)) {
        const namesakes = view.volumesNamed(name)
        if (!next || hasEnded(object)) yield* idsOf(namesakes).filter((id) => this.#watched.has(id))
        // A writer was scaled away or a reader has started, so another task may have to move to its data (claims/misplaced-tasks.ts).
        if (writes ? isScaledAway : hasSettled) yield* idsOf(namesakes)
        // The task may wait for volumes that are on different nodes (moves/gathering.ts).
        else if (next && waitsForVolume(object)) yield* idsOf(namesakes)
      }
    }
  }

  reconcile(view: StoreView, id: string, context: ReconcileContext): Decision {
    if (id === RESTORES) {
      this.#hasRestores = view.list('volume').some(({ restore }) => restore)
      const transactions = [...endedFills(view), ...(this.#hasRestores ? advanceRestores(view, context) : [])]
      return { transactions, requeueAtMs: this.#hasRestores ? context.nowMs + RESTORES_EVERY_MS : undefined }
    }
    const volume = view.get('volume', id)
    const group = volume && groupOf(view, volume)
    this.#watched.delete(id)
    this.#related.delete(id)
    if (!volume) this.#interruptions.delete(id)
    if (volume && relativesOf(view, volume).length > 0) this.#related.add(id)
    if (group?.[0].id !== id) {
      // A group is reconciled under the id of its first volume.
      if (group) this.#wake(group[0].id)
      else void this.#running.get(id)?.scope.close()
      if (group) this.#watched.add(id)
      this.#dequeue(id)
      return NOTHING
    }
    const step = nextVolumeStep(view, group, { ...context, leadsSinceMs: this.#leadsSinceMs })
    if (this.#related.has(id) || involvesOtherNodes(view, group)) this.#watched.add(id)
    const own = group.map((one) => this.#running.get(one.id)).find(Boolean)
    if (own && isOvertaken(view, group, own.job, step)) void own.scope.close()
    const running = involvedIn(group, step).some((one) => this.#running.has(one))
    this.#dequeue(id, running ? undefined : queueOf(step))
    if (step.kind === 'write') return { transactions: [step.transaction], requeueAtMs: context.nowMs }
    if (step.kind === 'rest') return { transactions: [], requeueAtMs: step.untilMs }
    if (!running && this.#hasTurn(id, step)) this.#begin(step.kind === 'copy' ? copiedPart(group) : group, step)
    return NOTHING
  }

  #hasTurn(id: string, job: VolumeJob): boolean {
    const queue = queueOf(job)
    if (!queue) return true
    const [first] = this.#queued[queue].add(id)
    const active = [...new Set(this.#running.values())].filter((other) => queueOf(other.job) === queue)
    if (first !== id || active.length >= TRANSFERS_AT_ONCE) return false
    this.#dequeue(id)
    return true
  }

  #dequeue(id: string, except?: 'copy' | 'move'): void {
    for (const queue of ['copy', 'move'] as const)
      if (queue !== except && this.#queued[queue].delete(id)) this.#wakeQueued()
  }

  #wakeQueued(): void {
    for (const [first] of Object.values(this.#queued)) if (first) this.#wake(first)
  }

  #begin(group: VolumeGroup, job: VolumeJob): void {
    const running: Running = { job, scope: new Scope(this.#scope.signal), transfers: new Map() }
    const { signal } = running.scope
    setMaxListeners(0, signal)
    const onProgress = (transfer: TransferJson, volumeId = ''): void => void running.transfers.set(volumeId, transfer)
    const ids = involvedIn(group, job)
    for (const id of ids) this.#running.set(id, running)
    this.#scope.spawn('volume job', async () => {
      await this.#attempt(job, { ...this.#options, group, onProgress, signal })
      await running.scope.close()
      for (const id of ids) {
        this.#running.delete(id)
        this.#wake(id)
      }
      this.#wakeQueued()
    })
  }

  /** Runs the job, and records a failure on its volumes unless the error is temporary. Never throws. */
  async #attempt(job: VolumeJob, context: JobContext): Promise<void> {
    const { group, clock, log, signal } = context
    const [{ id }] = group
    const interruptions = this.#interruptions.get(id) ?? 0
    this.#interruptions.delete(id)
    try {
      await runJob(job, context)
    } catch (error) {
      const code = errorCode(error) ?? ''
      if (signal.aborted || code === 'OUT_OF_SEQUENCE') return
      if (INTERRUPTIONS.has(code) && interruptions < MAX_INTERRUPTIONS) this.#interruptions.set(id, interruptions + 1)
      else if (!PASSING.has(code)) {
        log.warn(
          { volumes: namesOf(group), nodeId: job.nodeId, err: errorMessage(error) },
          `could not ${job.kind} volumes`,
        )
        await storeFailure(job, error, context).catch(() => {}) // the job then runs again
      }
      await sleep(clock, RETRY_MS, signal)
    }
  }
}

function idsOf(volumes: readonly { readonly id: string }[]): readonly string[] {
  return volumes.map(({ id }) => id)
}

/** The ids of the volumes that the step occupies. A copy of a stack reads several groups together. */
function involvedIn(group: VolumeGroup, step: VolumeStep): readonly string[] {
  return [...new Set(idsOf(step.kind === 'restore' ? [...group, ...step.volumes] : group))]
}

function queueOf(step: VolumeStep): 'copy' | 'move' | undefined {
  if (step.kind === 'restore') return step.step === 'download' || step.step === 'read' ? 'move' : undefined
  return step.kind === 'copy' || (step.kind === 'move' && step.move.phase === 'copying') ? step.kind : undefined
}

function involvesOtherNodes(view: StoreView, group: VolumeGroup): boolean {
  const hasRelations = group.some(
    (one) =>
      one.move || one.restore || one.problem || one.copies.length + one.copyRequests.length + one.leftBehind.length > 0,
  )
  return hasRelations || settingsOf(view, group).copies > 0
}

/** Whether a running job must be aborted, because one of its nodes is down, its move was abandoned, or a move supersedes its copy. */
function isOvertaken(
  view: StoreView,
  [{ move, stamp, nodeId }]: VolumeGroup,
  job: VolumeJob,
  step: VolumeStep,
): boolean {
  if (isDown(view.get('node', job.nodeId))) return true
  if (job.kind === 'restore') return !isCurrent({ view }, job) && stamp !== job.volumes[0].move?.id
  if (job.kind === 'move') return move?.id !== job.move.id && nodeId !== job.move.toNodeId
  return job.kind === 'copy' && (step.kind === 'move' || step.kind === 'restore' || isDown(view.get('node', nodeId)))
}
