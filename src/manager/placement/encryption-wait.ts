// Keeps tasks off a node that has joined a cluster which wants encryption, until it takes part (membership/encryption-joiners.ts).

import type { Node } from '../../api/objects.ts'
import { countText } from '../../lib/text/count-text.ts'
import type { SharedFilter } from './filter.ts'

export const encryptionWait: SharedFilter = {
  asks: null,
  check: ({ node }) => !node.awaitsEncryptionSince,
  what: 'encryption not ready',
  explain: (nodes) => `encryption not ready on ${countText(nodes, 'node')}`,
  reason: ({ node }) => causeOf(node),
  dependsOnTasks: false,
}

/** For the node's own status; empty if it does not wait. */
export function encryptionWaitTexts(node: Node): readonly string[] {
  return node.awaitsEncryptionSince
    ? [`it gets no tasks and opens no published port until it encrypts its traffic: ${causeOf(node)}`]
    : []
}

function causeOf({ dataPath }: Node): string {
  return dataPath?.encryptionProblem || 'its WireGuard tunnels have not passed their test yet'
}
