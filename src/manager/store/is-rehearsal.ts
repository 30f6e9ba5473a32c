// A rehearsal is a recovered cluster that runs beside the original, and so must not act in its name.

import { REPOSITORY_ID } from '../../api/backups/records.ts'
import type { StoreView } from './types.ts'

/** It never changes while the cluster exists. */
export function isRehearsal(view: StoreView): boolean {
  return view.get('repository', REPOSITORY_ID)?.recovery?.isRehearsal === true
}
