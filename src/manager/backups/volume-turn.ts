// Decides what a run does next about a volume, from the store alone, so that a new leader continues where the last one has stopped.

import type { BackupRun } from '../../api/backups/records.ts'
import type { Volume } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { isDefaultFolder } from '../tasks/default-folders.ts'
import { folderObstacle } from '../tasks/stored-folders.ts'
import { waysBackTexts } from '../volumes/advice/way-texts.ts'
import { sourceObstacle } from '../volumes/moves/targets.ts'
import { nodesInDoubt } from '../volumes/records/history.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import type { VolumeGroup } from '../volumes/records/volume-users.ts'
import { lacksDisk } from '../volumes/restores/folder-targets.ts'
import { coverageOf } from './coverage.ts'
import { awaitsLook, defaultObstacle } from './default-looks.ts'
import { migratedSince } from './migrated-since.ts'
import { momentGroup } from './moment-group.ts'
import { backupOf } from './repository.ts'
import { resticObstacle } from './repository-nodes.ts'
import { readOf, stackOf } from './stack-reads.ts'

export type VolumeTurn =
  /** The run has its result, or does not include it. */
  | { readonly kind: 'done' }
  | { readonly kind: 'skip' | 'fail'; readonly reason: string }
  | ({ readonly kind: 'wait'; readonly reason: string; readonly isForMigration: boolean } & Outdated)
  /** These volumes are read at one moment. `despite` names a migration for which the run can wait no longer. */
  | ({ readonly kind: 'store'; readonly group: VolumeGroup; readonly despite?: string | undefined } & Outdated)

interface Outdated {
  /** the migration that has run since the volume's snapshot, which would otherwise do */
  readonly outdatedBy: string | undefined
}

/** What the run still waits for. After that, a volume fails instead. */
export interface Patience {
  readonly forNodes: boolean
  readonly forMigration: boolean
}

const DONE: VolumeTurn = { kind: 'done' }
/** A migration that keeps failing would make each snapshot outdated, and each snapshot pauses containers. */
const MAX_READS = 3

export function volumeTurn(view: StoreView, run: BackupRun, volume: Volume, patience: Patience): VolumeTurn {
  if (awaitsLook(view, run, volume))
    return patience.forNodes
      ? { kind: 'wait', reason: 'it is being measured', isForMigration: false, outdatedBy: undefined }
      : { kind: 'fail', reason: `node ${nodeName(view, volume.nodeId)} has not measured it` }
  const coverage = coverageOf(view, volume)
  if (coverage.kind === 'ignored') return DONE
  if (coverage.kind === 'uncovered') return { kind: 'skip', reason: coverage.reason }
  const { stored, failure } = backupOf(view, volume) ?? {}
  if (failure?.runId === run.id) return DONE
  if (volume.restore) return { kind: 'skip', reason: 'it is being restored' }
  const { count = 0, index = 0 } = readOf(run, stackOf(view, volume)) ?? {}
  const isFresh = stored !== undefined && !failure && stored.index >= Math.max(run.fromIndex, index)
  const outdatedBy = isFresh ? migratedSince(view, volume, stored.index) : undefined
  if (isFresh && !outdatedBy) return DONE
  const running = migratedSince(view, volume, Infinity)
  // A migration that never ends must not prevent all snapshots. So the run takes one, and then says that it is not good enough.
  const spoiler = (count >= MAX_READS && outdatedBy) || (!patience.forMigration && running)
  if (spoiler && stored?.runId === run.id) return { kind: 'fail', reason: spoiledText(spoiler) }
  const obstacle = obstacleOf(view, volume)
  if (obstacle) return { kind: 'fail', reason: obstacle }
  const awaited = awaitedBy(view, volume)
  if (awaited && !patience.forNodes) return { kind: 'fail', reason: awaited }
  if (awaited) return { kind: 'wait', reason: awaited, isForMigration: false, outdatedBy }
  if (running && patience.forMigration)
    return { kind: 'wait', reason: `the migration ${running} has not ended`, isForMigration: true, outdatedBy }
  // A folder that the last run has stored will hardly be too large now, so its replica's volumes are not read without it.
  const isRead = (other: Volume): boolean =>
    isReadable(view, other) && (!awaitsLook(view, run, other) || (patience.forNodes && isStored(view, other)))
  const group = groupToStore(view, volume, isRead)
  const measured = group.find((other) => awaitsLook(view, run, other))
  if (measured)
    return { kind: 'wait', reason: `${measured.spec.Name} is being measured`, isForMigration: false, outdatedBy }
  const tooMany = sourceObstacle(view, group, 'backup')
  return tooMany ? { kind: 'fail', reason: tooMany } : { kind: 'store', group, despite: running, outdatedBy }
}

export function spoiledText(migration: string): string {
  return `its snapshot may lack changes of the migration ${migration}`
}

/** The default must not make a group so large that volumes lose their backup. */
function groupToStore(view: StoreView, volume: Volume, isRead: (volume: Volume) => boolean): VolumeGroup {
  const whole = momentGroup(view, volume, isRead)
  if (isDefaultFolder(view, volume) || !sourceObstacle(view, whole, 'backup')) return whole
  return momentGroup(view, volume, (other) => isRead(other) && !isDefaultFolder(view, other))
}

function isStored(view: StoreView, volume: Volume): boolean {
  const { stored, failure } = backupOf(view, volume) ?? {}
  return stored !== undefined && !failure
}

function isReadable(view: StoreView, volume: Volume): boolean {
  return coverageOf(view, volume).kind === 'due' && !obstacleOf(view, volume) && !awaitedBy(view, volume)
}

/** Why the volume cannot be backed up until somebody acts; empty if there is no such reason. */
function obstacleOf(view: StoreView, volume: Volume): string {
  // A move may be a failover, which brings the volume of a lost node back.
  if (volume.move) return ''
  const node = view.get('node', volume.nodeId)
  const obstacle = resticObstacle(node) || folderObstacle(node, volume.spec.Name)
  const wayOut = node ? '' : `; ${waysBackTexts(view, [volume]).join('; ')}`
  if (obstacle) return `node ${nodeName(view, volume.nodeId)} cannot store it: ${obstacle}${wayOut}`
  if (lacksDisk(node, volume.spec.Name))
    return `its disk is missing on node ${nodeName(view, volume.nodeId)}: mount it again`
  const ofDefault = defaultObstacle(view, volume)
  if (ofDefault) return ofDefault
  const hasReports = nodesInDoubt(view, volume).every((id) => !resticObstacle(view.get('node', id)))
  return hasReports && nodesInDoubt(view, volume).length > 0 ? '' : sourceObstacle(view, [volume], 'backup')
}

/** What ends by itself, and must end first; empty if there is nothing. */
function awaitedBy(view: StoreView, volume: Volume): string {
  const { move, nodeId } = volume
  if (move) return `its move to node ${nodeName(view, move.toNodeId)} has not ended`
  if (view.get('node', nodeId)?.status.state !== 'ready') return `node ${nodeName(view, nodeId)} has not connected`
  return nodesInDoubt(view, volume).length > 0 ? sourceObstacle(view, [volume], 'backup') : ''
}
