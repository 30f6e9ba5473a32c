// Decides what a run does next about a volume, from the store alone, so that a new leader continues where the last one has stopped.

import type { BackupRun } from '../../api/backups/records.ts'
import type { Volume } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { folderObstacle } from '../tasks/stored-folders.ts'
import { waysBackTexts } from '../volumes/advice/way-texts.ts'
import { sourceObstacle } from '../volumes/moves/targets.ts'
import { nodesInDoubt } from '../volumes/records/history.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { groupOf, type VolumeGroup } from '../volumes/records/volume-users.ts'
import { coverageOf } from './coverage.ts'
import { migratedSince } from './migrated-since.ts'
import { backupOf } from './repository.ts'
import { resticObstacle } from './repository-nodes.ts'

export type VolumeTurn =
  /** The run has its result, or does not include it. */
  | { readonly kind: 'done' }
  | { readonly kind: 'skip' | 'wait' | 'fail'; readonly reason: string }
  /** These volumes are read at one moment. */
  | { readonly kind: 'store'; readonly group: VolumeGroup }

const DONE: VolumeTurn = { kind: 'done' }

/** @param mayWait false once the run has waited long enough; a volume then fails instead */
export function volumeTurn(view: StoreView, run: BackupRun, volume: Volume, mayWait: boolean): VolumeTurn {
  const coverage = coverageOf(view, volume)
  if (coverage.kind === 'ignored') return DONE
  if (coverage.kind === 'uncovered') return { kind: 'skip', reason: coverage.reason }
  const { stored, failure } = backupOf(view, volume) ?? {}
  if (failure?.runId === run.id) return DONE
  if (volume.restore) return { kind: 'skip', reason: 'it is being restored' }
  const isFresh = stored !== undefined && !failure && stored.index >= run.fromIndex
  const migration = migratedSince(view, volume, isFresh ? stored.index : Infinity)
  if (isFresh && !migration) return DONE
  // A migration that never ends must not prevent all snapshots. So the run takes one, and then says that it is not good enough.
  if (migration && !mayWait && stored?.runId === run.id)
    return { kind: 'fail', reason: `its snapshot may lack changes of the migration ${migration}` }
  const obstacle = obstacleOf(view, volume)
  if (obstacle) return { kind: 'fail', reason: obstacle }
  const awaited = awaitedBy(view, volume)
  if (awaited) return { kind: mayWait ? 'wait' : 'fail', reason: awaited }
  const running = mayWait && migratedSince(view, volume, Infinity)
  if (running) return { kind: 'wait', reason: `the migration ${running} has not ended` }
  const group = groupOf(view, volume).filter((other) => other === volume || isReadable(view, other)) as [Volume]
  const tooMany = sourceObstacle(view, group, 'backup')
  return tooMany ? { kind: 'fail', reason: tooMany } : { kind: 'store', group }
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
