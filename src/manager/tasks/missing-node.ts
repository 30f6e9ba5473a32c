// The status messages of a missing node that the leader still waits for, either because many nodes are silent at once
// (manager/dispatcher/eviction-limiter.ts) or after a restore. The message is the only record of that wait. A new field would not work: a
// leader of 0.9.0 replaces the message when the node returns or goes down, but would not clear such a field.

import type { Node } from '../../api/objects.ts'
import { mayLoseContainers } from '../../api/observe/engine-outage.ts'

export const SPARED = 'many nodes are silent, so the leader waits before it replaces their tasks'
export const SPARED_AND_BYPASSED = `${SPARED}; new connections bypass this node`
export const AWAITED_AND_BYPASSED = 'the node has not returned since the restore; new connections bypass this node'

export function isSpared({ status }: Node): boolean {
  return status.message === SPARED || status.message === SPARED_AND_BYPASSED
}

export function isBypassedAsMissing({ status }: Node): boolean {
  return status.message === SPARED_AND_BYPASSED || status.message === AWAITED_AND_BYPASSED
}

/** Whether new connections prefer the tasks of other nodes. */
export function isBypassed(node: Node): boolean {
  return node.awayUntil !== undefined || isBypassedAsMissing(node) || mayLoseContainers(node.description)
}
