// Changes node records. Users change the same records (availability, labels), so after a version conflict, this code reads the record again
// and computes the change again.

import type { Node } from '../../api/objects.ts'
import { errorCode } from '../../lib/errors.ts'
import type { Proposer, StoreView, Transaction } from './types.ts'

const ATTEMPTS = 5

/**
 * Writes the node that `change` returns. Does nothing if `change` returns undefined or the node no longer exists.
 * @param conditions returns the checks that go into the same transaction; it is called for each attempt
 * @throws {CodedError} the proposer's errors; a version conflict only after several attempts
 */
export async function updateNode(
  view: StoreView,
  proposer: Proposer,
  nodeId: string,
  change: (node: Node) => Node | undefined,
  conditions: () => Transaction = () => [],
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const node = view.get('node', nodeId)
    const next = node && change(node)
    if (!node || !next) return
    try {
      await proposer.propose([{ kind: 'update', object: next, expectedVersion: node.meta.version }, ...conditions()])
      return
    } catch (error) {
      if (errorCode(error) === 'NOT_FOUND') return
      if (errorCode(error) !== 'OUT_OF_SEQUENCE' || attempt === ATTEMPTS) throw error
    }
  }
}
