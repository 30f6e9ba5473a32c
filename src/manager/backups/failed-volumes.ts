// Lists the volumes for which a run has failed, for the notes of restores and recoveries.

import type { BackupRun } from '../../api/backups/records.ts'
import type { FailedInRun } from '../../api/backups/run-outcome.ts'
import type { StoreView } from '../store/types.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { migratedSince } from './migrated-since.ts'
import { backupOf } from './repository.ts'
import { stackOf } from './stack-reads.ts'

export function failedVolumes(view: StoreView, run: BackupRun): readonly FailedInRun[] {
  return view.list('volume').flatMap((volume) => {
    const { stored, failure } = backupOf(view, volume) ?? {}
    if (failure?.runId !== run.id) return []
    const migration = (stored?.runId === run.id && migratedSince(view, volume, stored.index)) || ''
    return { stack: stackOf(view, volume), node: nodeName(view, volume.nodeId), name: volume.spec.Name, migration }
  })
}
