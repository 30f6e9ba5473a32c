// Executes the steps of a restore that send commands to nodes, and stores their results.

import { REPOSITORY_ID } from '../../../api/backups/records.ts'
import type { BackupCommandOf, Download } from '../../../api/messages/backup-commands.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Inventory, SourceVolume } from '../../../api/volumes/commands.ts'
import type { TransferJson } from '../../../api/volumes/json.ts'
import { type Lineage, parseLineage } from '../../../api/volumes/lineage.ts'
import type { VolumeMove } from '../../../api/volumes/record.ts'
import { DOWNLOAD_GENERATION, downloadId, type VolumeRestore } from '../../../api/volumes/restore.ts'
import { CodedError, errorCode, errorMessage } from '../../../lib/errors.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { BackupCommands } from '../../links/backup-commands.ts'
import type { Links } from '../../links/links.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { isRepairedSince, recordDamage } from '../../store/record-damage.ts'
import type { Transaction } from '../../store/types.ts'
import { updated } from '../claims/binding.ts'
import { historyOf } from '../records/history.ts'
import { nodeName } from '../records/volume-texts.ts'
import { lineageOf } from '../records/volume-users.ts'
import type { Surveyor, VolumeLoopOptions } from '../survey/surveyor.ts'
import { comesWithOuter, keptPlace, lacksDisk, outerFirst, outerFolder } from './folder-targets.ts'
import { keepFoundFiles } from './found-files.ts'
import { readSources } from './read-sources.ts'
import { dataOf, replaceable, storeReplaced } from './restore-in-place.ts'
import { completeRestore, failFill, failRestore, isRestoring, type Restoring, replacedName } from './restores.ts'

/**
 * `read` is the download of all volumes of a copy from its source, also of those on other nodes. `check` confirms that the switch will
 * work, while the restore can still be given up.
 */
export interface RestoreJob {
  readonly kind: 'restore'
  readonly step: 'download' | 'read' | 'check' | 'install'
  readonly nodeId: string
  readonly volumes: readonly [Restoring, ...Restoring[]]
}

interface RestoreContext extends Omit<VolumeLoopOptions, 'subscribe'> {
  readonly surveyor: Pick<Surveyor, 'survey'>
  readonly links: Links
  readonly onProgress: (transfer: TransferJson, volumeId: string) => void
  readonly signal: AbortSignal
}

/** Failures that another node may not have. */
const NODE_FAULTS: ReadonlySet<string> = new Set(['VOLUME_DISK_FULL', 'RESTIC_MISSING', 'CONFLICT'])

/** @param generation higher than that of every existing copy of the volumes */
export async function runRestoreJob(job: RestoreJob, generation: number, context: RestoreContext): Promise<void> {
  /** what the step has found out, by the id of the volume */
  const found = new Map<string, Partial<VolumeRestore>>()
  const reach = (reached: 'downloaded' | 'stopped'): Promise<void> =>
    store(job, context, (current) =>
      current.map((volume) =>
        updated(volume, { restore: { ...volume.restore, ...found.get(volume.id), reached }, problem: undefined }),
      ),
    )
  switch (job.step) {
    case 'download':
      await surveyTarget(job, context)
      for (const volume of job.volumes) {
        const done = await downloadUnlessSpared(job, volume, context)
        if (!done) return
        const { needsRoom, path, hasFiles } = done
        found.set(volume.id, {
          path,
          // The files of an inner folder go with the outer one.
          hasFiles: outerFolder(volume, job.volumes) ? undefined : hasFiles,
          isInPlace: needsRoom || undefined,
          replacesData: undefined,
          replacedId: undefined,
        })
      }
      return reach('downloaded')
    case 'read': {
      const takenAt = await readSources(job.volumes, generation, context)
      for (const { id } of job.volumes) found.set(id, { takenAt, generation })
      return reach('downloaded')
    }
    case 'check': {
      const inventory = await surveyTarget(job, context)
      await check(job, context)
      const folders = await checkFolders(job, context)
      for (const volume of job.volumes) {
        const hasData =
          folders.includes(volume.spec.Name) ||
          inventory.volumes.some(({ name, isEmpty }) => name === volume.spec.Name && !isEmpty)
        const replacedId = hasData && volume.restore.isInPlace ? await storeReplaced(volume, context) : undefined
        found.set(volume.id, { replacesData: hasData && !replacedId, replacedId })
      }
      return reach('stopped')
    }
    case 'install':
      return install(job, generation, context)
  }
}

export function storeRestoreFailure(job: RestoreJob, error: unknown, context: RestoreContext): Promise<void> {
  const { view, clock } = context
  const { nodeId, volumes } = job
  const names = volumes.map(({ spec }) => spec.Name).join(' and ')
  const message =
    job.step === 'read'
      ? errorMessage(error)
      : `node ${nodeName(view, nodeId)} could not restore ${names}: ${errorMessage(error)}`
  // The moment of the other volumes has passed.
  if (volumes[0].restore.from && errorCode(error) === 'COPY_MISSING')
    return store(job, context, (current) => failFill(view, current, message, clock.wallMs()))
  const problem = { action: 'restore', nodeId, message, at: formatTime(clock.wallMs()) } as const
  return store(job, context, ([first]) =>
    failRestore(view, first!, problem, NODE_FAULTS.has(errorCode(error) ?? ''), clock.wallMs()),
  )
}

/** Whether the job still fits the records. */
export function isCurrent({ view }: Pick<RestoreContext, 'view'>, { volumes }: RestoreJob): boolean {
  return volumes.every(({ id, nodeId, restore, move }) => {
    const now = view.get('volume', id)
    return (
      now?.nodeId === nodeId &&
      now.restore?.id === restore.id &&
      now.restore.toNodeId === restore.toNodeId &&
      now.move?.id === move?.id &&
      now.move?.phase === move?.phase
    )
  })
}

/** Brings the target's records up to date, because the node may have data under the names that the cluster does not know yet. */
async function surveyTarget({ nodeId, volumes }: RestoreJob, { surveyor, signal }: RestoreContext): Promise<Inventory> {
  const inventory = await surveyor.survey(nodeId, Number.MAX_SAFE_INTEGER, signal)
  if (!inventory) throw new CodedError('NODE_UNREACHABLE', 'the node is not connected')
  const foreign = inventory.volumes.find(
    ({ name, storage }) => storage !== 'plain' && !isFolder(name) && volumes.some(({ spec }) => spec.Name === name),
  )
  if (foreign) throw new CodedError('CONFLICT', `its volume ${foreign.name} has a driver or options`)
  return inventory
}

/** undefined if the node keeps its own files, which is then stored. */
async function downloadUnlessSpared(
  job: RestoreJob,
  volume: Restoring,
  context: RestoreContext,
): Promise<Download | undefined> {
  const { view, clock } = context
  const { spares, forCopy } = volume.restore
  // A copy's former data must not go into the backups to make room.
  if (forCopy) return download(volume, {}, context)
  try {
    return await download(volume, spares ? { spares } : { mayReplace: replaceable(view, volume) }, context)
  } catch (error) {
    if (!spares || errorCode(error) !== 'FOLDER_FIXED') throw error
    await store(job, context, (current) =>
      keepFoundFiles(view, current.find(({ id }) => id === volume.id)!, errorMessage(error), clock.wallMs()),
    )
    return undefined
  }
}

/** Returns at once if the node has the download already. */
async function download(
  volume: Restoring,
  room: Pick<BackupCommandOf<'download-volume'>, 'mayReplace' | 'deletes' | 'spares'>,
  context: RestoreContext,
): Promise<Download> {
  const { view, commands, clock, onProgress, signal } = context
  const { id, spec, restore } = volume
  const { snapshotId, sizeBytes = 0, toNodeId } = restore
  const repository = view.get('repository', REPOSITORY_ID)
  if (!repository) throw new CodedError('REPOSITORY_MISSING', 'the cluster has no repository any more')
  const startMs = clock.nowMs()
  const fields = {
    repository: repository.access,
    snapshotId,
    sizeBytes,
    id: downloadId(id, restore),
    generation: DOWNLOAD_GENERATION,
    ...(isFolder(spec.Name)
      ? { folder: spec.Name, ...(restore.isFile && { isFile: true }), ...(room.spares && { spares: room.spares }) }
      : room),
  }
  const attempt = (more: { readonly isPartial?: true }): Promise<Download> =>
    new BackupCommands(commands, toNodeId, signal).download({ ...fields, ...more }, ({ bytes, percent }) =>
      onProgress({ Bytes: bytes, Percent: percent, ElapsedMs: clock.nowMs() - startMs }, id),
    )
  try {
    return await attempt({})
  } catch (error) {
    if (!(await recordDamage(context, repository, error))) throw error
    if (isRepairedSince(view, repository)) return download(volume, room, context)
    if (restore.isPartial) return attempt({ isPartial: true })
    const advice = 'A restore with --partial takes what is readable'
    throw new CodedError('REPOSITORY_DAMAGED', `${errorMessage(error)}. ${advice}`, { cause: error })
  }
}

async function check(job: RestoreJob, context: RestoreContext): Promise<void> {
  const volumes = job.volumes
    .flatMap(({ id }) => context.view.get('volume', id) ?? [])
    .filter(({ nodeId, presence, spec }) => nodeId === job.nodeId && presence === 'present' && !isFolder(spec.Name))
    .map(({ id, spec, stamp }) => ({ id, name: spec.Name, stamp }))
  if (volumes.length > 0) await freeze(job.nodeId, volumes, context)
}

/** Returns the names of the folders that exist. A node's inventory does not list folders. */
async function checkFolders({ nodeId, volumes }: RestoreJob, context: RestoreContext): Promise<readonly string[]> {
  const found: string[] = []
  const node = context.view.get('node', nodeId)
  // A node reads no folder whose disk is missing, but a restore is how its data comes to a new disk.
  for (const { id, spec } of volumes.filter(({ spec: { Name } }) => isFolder(Name) && !lacksDisk(node, Name))) {
    try {
      await freeze(nodeId, [{ id, name: spec.Name, stamp: '' }], context)
      found.push(spec.Name)
    } catch (error) {
      if (errorCode(error) !== 'VOLUME_MISSING') throw error
    }
  }
  return found
}

/** The node refuses to freeze a volume without a pause while a container outside the cluster writes to it. */
async function freeze(
  nodeId: string,
  volumes: readonly SourceVolume[],
  { commands, signal }: RestoreContext,
): Promise<void> {
  await commands.during(nodeId, { kind: 'hold', volumes, maxPauseMs: 0 }, signal, async ({ tunnel, expect }) => {
    await expect('held')
    tunnel.sendNote({ kind: 'release' })
    await expect('done')
  })
}

async function install(job: RestoreJob, generation: number, context: RestoreContext): Promise<void> {
  const { view, commands, clock, random, log, signal } = context
  const { id: stamp } = job.volumes[0].move as VolumeMove
  const lineages = new Map<string, Lineage | undefined>()
  // The download of an inner folder lies in the outer one, and would stay among its former contents.
  for (const { id, restore } of job.volumes.filter((volume) => outerFolder(volume, job.volumes)))
    await commands.call(job.nodeId, { kind: 'drop', id: downloadId(id, restore) }, signal)
  for (const volume of outerFirst(job.volumes)) {
    if (comesWithOuter(volume, job.volumes)) continue
    const lineage = await installOne(volume, stamp, context).catch(async (error: unknown) => {
      if (errorCode(error) !== 'COPY_MISSING' || volume.restore.from) throw error
      await download(volume, volume.restore.replacedId ? { deletes: dataOf(volume) } : {}, context)
      return installOne(volume, stamp, context)
    })
    lineages.set(volume.id, lineage)
  }
  await store(job, context, (current) =>
    current.flatMap((volume) =>
      completeRestore(
        view,
        volume,
        { stamp, lineage: lineages.get(volume.id), generation, keptAs: keptPlace(volume, job.volumes) },
        { nowMs: clock.wallMs(), random },
      ),
    ),
  )
  for (const { id, spec, restore } of job.volumes)
    if (view.get('volume', id)?.restored?.id === restore.id)
      log.info({ volume: spec.Name, nodeId: job.nodeId, snapshotId: restore.snapshotId }, 'volume restored')
}

async function installOne(
  volume: Restoring,
  stamp: string,
  { view, commands, signal }: RestoreContext,
): Promise<Lineage | undefined> {
  const { id, spec, restore } = volume
  const replaced = lineageOf(volume)
  const command = {
    kind: 'install',
    volume: { id: downloadId(id, restore), name: spec.Name, stamp },
    generation: restore.generation ?? DOWNLOAD_GENERATION,
    labels: spec.Labels,
    keepAs: replacedName(volume),
    replaces: replaced ? [replaced] : [],
    history: historyOf(view),
  } as const
  return parseLineage(await commands.call(restore.toNodeId, command, signal))
}

async function store(
  job: RestoreJob,
  context: RestoreContext,
  build: (current: readonly Restoring[]) => Transaction,
): Promise<void> {
  await proposeCurrent(context, (view) =>
    context.signal.aborted || !isCurrent(context, job)
      ? undefined
      : build(job.volumes.flatMap(({ id }) => view.get('volume', id) ?? []).filter(isRestoring)),
  )
}
