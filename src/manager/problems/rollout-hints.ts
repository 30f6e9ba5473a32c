// Reminds of a rollout that has not ended, and of an upgrade that pins the feature level. Neither is a problem: the rollout may be
// running, and a user may keep the way back open for days.

import { FINISH_COMMAND, pinsLevel, ROLLOUT_COMMANDS, rolloutOf } from '../../api/cluster/rollout.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import type { StoreView } from '../store/types.ts'

export function rolloutHints(view: StoreView): readonly HintJson[] {
  const cluster = view.cluster()
  if (!cluster) return []
  const rollout = rolloutOf(cluster.spec)
  const hints: HintJson[] = []
  if (rollout) {
    const node = rollout.turn && view.get('node', rollout.turn.nodeId)
    const place = node ? `; it is at node ${node.description.Hostname}` : ''
    hints.push({
      Summary: `the ${rollout.kind} of the nodes has not ended${place}`,
      Advice: 'If its command has stopped, run it again, and it continues.',
      Command: ROLLOUT_COMMANDS[rollout.kind],
    })
  }
  // --finish cannot be undone, so it is not offered in the middle of an upgrade or a rollback.
  if (pinsLevel(cluster.spec) && (!rollout || rollout.kind === 'reboot')) {
    hints.push({
      Summary: `an upgrade pins the feature level at ${cluster.featureLevel}`,
      Advice:
        'When all nodes are upgraded and work, finish it. That turns the new features on; --rollback is then no longer possible.',
      Command: FINISH_COMMAND,
    })
  }
  return hints
}
