// Reminds of an upgrade that holds the feature level. It is no problem, because a user may keep the way back open for days.

import type { HintJson } from '../../api/observe/problems.ts'
import { FINISH_COMMAND, holdsLevel } from '../../api/rollout.ts'
import type { StoreView } from '../store/types.ts'

export function heldLevelHints(view: StoreView): readonly HintJson[] {
  const cluster = view.cluster()
  if (!cluster || !holdsLevel(cluster.spec)) return []
  const hint: HintJson = {
    Summary: `an upgrade holds the feature level at ${cluster.featureLevel}`,
    Advice: 'When all nodes are upgraded and work, finish it. That turns the new features on, and ends --rollback.',
    Command: FINISH_COMMAND,
  }
  return [hint]
}
