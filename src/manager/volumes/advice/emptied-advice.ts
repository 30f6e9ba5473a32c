// Says how to find an earlier snapshot of a lost volume whose last snapshot is empty. Only the repository knows that snapshot. Pure.

import { REPOSITORY_ID } from '../../../api/backups/records.ts'
import type { Volume } from '../../../api/objects.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { wholeView } from '../../rbac/scoped-view.ts'
import type { StoreView } from '../../store/types.ts'
import { volumeReference } from '../records/volume-texts.ts'
import { backupWay } from './ways-back.ts'

/** One clause, or none. */
export function emptiedAdvice(view: StoreView, volume: Volume): readonly string[] {
  const { backup, spec } = volume
  const repository = wholeView(view).get('repository', REPOSITORY_ID)
  if (!backup?.stored?.isEmptied || backup.repositoryId !== repository?.access.id || backupWay(view, volume)) return []
  const restore = `swarmctl backup restore ${shellText([volumeReference(view, volume)])} --at ID`
  return [
    `the last backup of ${spec.Name} is empty, but an earlier one had data: \`swarmctl backup ls ${shellText([spec.Name])}\` lists the snapshots, and \`${restore}\` starts from one`,
  ]
}
