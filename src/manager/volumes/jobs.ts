// Executes the steps that send commands to nodes (copy, move, rename, restore), and stores their results. A volume's record may change
// during such a job, so each result is checked against the current records before it is stored.

import { successorImage } from '../../api/images/next-image.ts'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { Volume } from '../../api/objects.ts'
import { keptName } from '../../api/volumes/commands.ts'
import { arrivalId } from '../../api/volumes/folder-moves.ts'
import type { TransferJson } from '../../api/volumes/json.ts'
import { contains, type Lineage, parseLineage } from '../../api/volumes/lineage.ts'
import type { VolumeMove } from '../../api/volumes/record.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { LoopOptions } from '../loop/loop-options.ts'
import { proposeCurrent } from '../store/propose-current.ts'
import type { Transaction } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { isOfGlobalService } from '../tasks/service-settings.ts'
import { hasClients } from '../tasks/serving.ts'
import { updated } from './claims/binding.ts'
import { checkFolders } from './moves/folder-checks.ts'
import { abandonMove, completeMove, isFromCopy, withMove } from './moves/moves.ts'
import { tasksOnGroup, transferred } from './moves/moving-folders.ts'
import { Transfer, type TransferOptions } from './moves/transfer.ts'
import { failedCopy, type VolumeJob } from './next-step.ts'
import { historyOf } from './records/history.ts'
import { rivalsOf } from './records/lines.ts'
import { nodeName } from './records/volume-texts.ts'
import { lineageOf, namesOf, settingsOf, storedAs, type VolumeGroup } from './records/volume-users.ts'
import { runRestoreJob, storeRestoreFailure } from './restores/restore-jobs.ts'
import type { Surveyor } from './survey/surveyor.ts'

export interface JobContext
  extends Omit<LoopOptions, 'subscribe'>,
    Omit<TransferOptions, 'toNodeId' | 'history' | 'folders'> {
  /** @param volumeId undefined: the progress is that of all volumes of the job */
  readonly onProgress: (transfer: TransferJson, volumeId?: string) => void
  readonly surveyor: Pick<Surveyor, 'survey' | 'catchUp'>
}

const SOURCE_FAULTS: ReadonlySet<string> = new Set([
  'HOOK_FAILED',
  'PAUSE_TOO_LONG',
  'CONFLICT',
  'WRITERS_CHANGED',
  'VOLUME_MISSING',
])

export async function runJob(job: VolumeJob, context: JobContext): Promise<void> {
  // Propose a transaction that changes nothing. Its success proves that this manager still leads, and its Raft index is a unique number
  // (the generation) for the copy that this job makes.
  const index = await context.proposer.propose(context.group.map(unchanged))
  // After a restore, Raft indexes may be lower than the generations of existing copies.
  const generation = Math.max(index, ...context.group.flatMap(({ copies }) => copies.map((one) => one.generation + 1)))
  switch (job.kind) {
    case 'copy':
      return copy(await transferTo(job.nodeId, context), generation, context)
    case 'move':
      return advanceMove(job.move, generation, context)
    case 'rename':
      return rename(job, context)
    case 'restore':
      return runRestoreJob(job, generation, context)
  }
}

async function transferTo(toNodeId: string, context: JobContext): Promise<Transfer> {
  const { view, group } = context
  const folders = await checkFolders(context, group, toNodeId)
  return new Transfer({ ...context, group: transferred(group), toNodeId, history: historyOf(view), folders })
}

async function copy(transfer: Transfer, generation: number, context: JobContext): Promise<void> {
  const { group, view, commands, surveyor, signal } = context
  // A node may have returned with an older disk.
  await surveyor.catchUp(group[0].nodeId, signal)
  if (group.some(({ id }) => view.get('volume', id)?.presence === 'missing')) return
  for (const volume of group) {
    const { hook: command } = settingsOf(view, [volume])
    if (command) await commands.call(volume.nodeId, { kind: 'hook', name: volume.spec.Name, command }, signal)
  }
  await transfer.approach()
  const made = await transfer.finish(generation, settingsOf(view, group).maxPauseMs)
  // A request that arrived during this copy needs newer data, so this copy does not satisfy it.
  const served = group.some(({ copyRequests }) => copyRequests.includes(made.nodeId)) ? made.nodeId : ''
  const withCopy = (volume: Volume): Transaction[number] =>
    updated(volume, {
      copies: [made, ...volume.copies.filter(({ nodeId }) => nodeId !== made.nodeId)],
      copyRequests: volume.copyRequests.filter((nodeId) => nodeId !== served),
      lineage: later(volume, transfer.lineageOf(volume.id)),
      ...(volume.problem?.action === 'copy' && volume.problem.nodeId !== '' && { problem: undefined }),
    })
  await store(context, (current) => current.map(withCopy))
  // If this fails, the next regular survey finds the kept volume.
  if (transfer.hasKept) await surveyor.survey(made.nodeId, Number.MAX_SAFE_INTEGER, signal).catch(() => {})
}

/** The volume's lineage after a copy: the volume has reached at least the state of its copy. */
function later(volume: Volume, copied: Lineage | undefined): Lineage | undefined {
  const known = lineageOf(volume)
  return copied?.stamp === volume.stamp && known && contains(copied, known) ? copied : volume.lineage
}

async function advanceMove(move: VolumeMove, generation: number, context: JobContext): Promise<void> {
  const { group, view } = context
  switch (move.phase) {
    case 'copying':
      // Ask the target for its volumes first: a node that has just joined may have newer data than this volume.
      await context.surveyor.survey(move.toNodeId, Number.MAX_SAFE_INTEGER, context.signal)
      await fetchImages(move.toNodeId, context)
      if (tasksOnGroup(view, group[0].nodeId, group).length > 0)
        await (await transferTo(move.toNodeId, context)).approach()
      return store(context, (current) => withMove(current, { ...move, phase: 'stopping' }))
    case 'stopping': {
      const made = await (await transferTo(move.toNodeId, context)).finish(generation, 0)
      return store(context, (current) => withMove(current, { ...move, phase: 'installing', copy: made }))
    }
    case 'installing':
      return install(move, context)
  }
}

/** Pulls the images on the target while the tasks still run, so that a missing image ends the move before it stops them. */
async function fetchImages(toNodeId: string, { group, view, commands, signal }: JobContext): Promise<void> {
  const following = tasksOnGroup(view, group[0].nodeId, group).filter(
    (task) => hasClients(task) && !isOfGlobalService(view, task),
  )
  for (const task of new Map(following.map((one) => [one.serviceId, one])).values()) {
    const service = view.get('service', task.serviceId)
    // A job's task gets no successor.
    if (service && !service.jobStatus)
      await commands.call(toNodeId, { kind: 'fetch-image', image: successorImage(service, task) }, signal)
  }
}

async function install(move: VolumeMove, context: JobContext): Promise<void> {
  const { group, view, commands, clock, random, log, signal } = context
  const { toNodeId, cause, copy: { generation = 0, takenAt = '' } = {} } = move
  const lineages = new Map<string, Lineage | undefined>()
  const idOf = (volume: Volume): string =>
    isFolder(volume.spec.Name)
      ? arrivalId(volume.spec.Name, move.id)
      : storedAs(
          volume,
          volume.copies.find((one) => one.nodeId === toNodeId && one.generation === generation),
        )
  for (const record of transferred(group)) {
    const { Name: name, Labels: labels } = record.spec
    const volume = { id: idOf(record), name, stamp: move.id }
    const keepAs = record.movedFolder?.replacedAs ?? keptName(name, 'replaced', formatTime(clock.wallMs()))
    // A user who recovers from one of several diverged volumes has chosen it, so it replaces the others.
    const replaces = [record, ...(cause === 'recovery' ? rivalsOf(view, record) : [])].flatMap(
      (one) => lineageOf(one) ?? [],
    )
    const command = { kind: 'install', volume, generation, labels, keepAs, replaces, history: historyOf(view) } as const
    lineages.set(record.id, parseLineage(await commands.call(toNodeId, command, signal)))
  }
  // The target has renamed its own volume of this name. Ask the target for its volumes, so that the renamed data gets a record before the
  // move removes the old record. Otherwise the slot that owns that data could start without it.
  if (group.some(({ spec }) => view.volumeAt(toNodeId, spec.Name)))
    await context.surveyor.survey(toNodeId, Number.MAX_SAFE_INTEGER, signal)
  await store(context, (current) => completeMove(view, current, move, lineages, { nowMs: clock.wallMs(), random }))
  if (view.get('volume', group[0].id)?.nodeId !== toNodeId) return
  const fields = { volumes: namesOf(group), from: group[0].nodeId, to: toNodeId, cause }
  if (isFromCopy(move)) log.warn({ ...fields, takenAt }, 'volumes replaced by their copies')
  else log.info(fields, 'volumes moved')
  for (const volume of transferred(group))
    await commands.call(toNodeId, { kind: 'drop', id: idOf(volume), coveredBy: lineages.get(volume.id) }, signal)
}

async function rename({ nodeId, volume, left }: VolumeJob & { kind: 'rename' }, context: JobContext): Promise<void> {
  const { stamp, keepAs } = left
  await context.commands.call(
    nodeId,
    { kind: 'rename', volume: { name: volume.spec.Name, stamp }, keepAs },
    context.signal,
  )
  await store({ ...context, group: [volume] }, ([current]) => {
    const leftBehind = current.leftBehind.filter((other) => other.nodeId !== nodeId || other.stamp !== stamp)
    return [updated(current, { leftBehind, ...(current.problem?.action === 'rename' && { problem: undefined }) })]
  })
}

/**
 * Stores the job's failure in the volumes' records. A failed move is abandoned, unless it recovers a volume from a copy that still exists.
 */
export function storeFailure(job: VolumeJob, error: unknown, context: JobContext): Promise<void> {
  if (job.kind === 'restore') return storeRestoreFailure(job, error, context)
  const { view, clock } = context
  const reason = errorMessage(error)
  const nowMs = clock.wallMs()
  return store(context, (group) => {
    if (job.kind === 'copy') {
      const { maxPauseMs } = settingsOf(view, group)
      const overrun = { count: (group[0].problem?.overrun?.count ?? 0) + 1, maxPauseMs }
      const isOfSource = SOURCE_FAULTS.has(errorCode(error) ?? '')
      return failedCopy(view, group, job.nodeId, reason, nowMs, {
        isOfSource,
        ...(errorCode(error) === 'PAUSE_TOO_LONG' && { overrun }),
      })
    }
    // A failed recovery is retried as long as its copy exists, because that copy may be the last one.
    if (job.kind === 'move' && (!isFromCopy(job.move) || errorCode(error) === 'COPY_MISSING'))
      return abandonMove(view, group, job.move, reason, nowMs)
    const message = `node ${nodeName(view, job.nodeId)} could not ${job.kind === 'move' ? 'use its copy' : 'rename the old volume'}: ${reason}`
    return group.map((volume) =>
      updated(volume, { problem: { action: job.kind, nodeId: job.nodeId, message, at: formatTime(nowMs) } }),
    )
  })
}

/**
 * Stores a job's result, which `build` makes from the current records. Does nothing if the job was aborted, or if a volume's node, stamp or
 * move has changed since the job began.
 */
async function store(context: JobContext, build: (current: VolumeGroup) => Transaction): Promise<void> {
  const { group, signal } = context
  await proposeCurrent(context, (view) => {
    const current = group.flatMap(({ id, nodeId, stamp, move }) => {
      const now = view.get('volume', id)
      return now?.nodeId === nodeId &&
        now.stamp === stamp &&
        now.move?.id === move?.id &&
        now.move?.phase === move?.phase
        ? [now]
        : []
    })
    return signal.aborted || current.length < group.length ? undefined : build(current as [Volume, ...Volume[]])
  })
}
