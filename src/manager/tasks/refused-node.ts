// A node that the leader has refused for its old swarmd. It is down, but its containers are known to run on, and nobody can stop them. So
// its tasks with data get no successor. As in missing-node.ts, the status message is the only record: a leader of 0.9.0 replaces that too
// when the node gets a session, but would not clear a new field.

import { OLDEST_VERSION } from '../../api/cluster/oldest-version.ts'
import type { Node } from '../../api/objects.ts'

export const REFUSED = `its swarmd is older than ${OLDEST_VERSION}, and is refused`

export function isRefused(node: Node | undefined): boolean {
  return node?.status.message === REFUSED
}
