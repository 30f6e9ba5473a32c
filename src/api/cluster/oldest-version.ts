// What users are told about a node that is older than `OLDEST_LEVEL`, the floor for nodes that run beside this version.

import { FINISH_COMMAND } from './rollout.ts'

/** The release that has `OLDEST_LEVEL`. */
export const OLDEST_VERSION = '0.9.0'

/** For the older node's log. A WebSocket close frame carries it, so it has at most 123 bytes. */
export const UPGRADE_THIS_NODE = `swarmd on this node is too old for the cluster: upgrade it to ${OLDEST_VERSION} or later; its containers keep running`

/** For a node of this version in a cluster that is still older. */
export const TWO_WAYS = `Either install ${OLDEST_VERSION} on every node and run "${FINISH_COMMAND}" before you go on, or stop swarmd on all nodes, upgrade them all, and start it again.`
