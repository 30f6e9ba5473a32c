// Writes the records of nodes in the background. The writes of one node run in order, because each is based on the previous result.

import { isDeepStrictEqual } from 'node:util'
import type { Node } from '../../api/objects.ts'
import type { Scope } from '../../lib/async/scope.ts'
import { errorCode } from '../../lib/errors.ts'
import type { LoopOptions } from '../loop/loop-options.ts'
import { updateNode } from '../store/node-writer.ts'
import { type RenamedNode, renamedNode } from './renamed-node.ts'

/** Computes a node's new record; returns undefined if the record stays as it is. */
export type NodeChange = (node: Node) => Node | undefined

type NodeWritesOptions = Pick<LoopOptions, 'view' | 'proposer' | 'log'>

export class NodeWrites {
  readonly #options: NodeWritesOptions
  /** For each node id, the most recently queued write that has not finished. */
  readonly #last = new Map<string, Promise<void>>()

  constructor(options: NodeWritesOptions) {
    this.#options = options
  }

  /**
   * Queues a write of the node's record, and calls `failed` if it fails. Writes nothing if the record stays the same. Never rejects.
   * @param scope ends when this manager stops being the leader
   */
  add(scope: Scope, nodeId: string, change: NodeChange, failed: () => void): Promise<void> {
    const { log } = this.#options
    const before = this.#last.get(nodeId) ?? Promise.resolve()
    const mine = before.then(async () => {
      try {
        // If the leadership has ended while this write waited, what this manager saw may be outdated.
        if (!scope.signal.aborted) await this.#write(nodeId, change)
      } catch (error) {
        log.warn({ nodeId, code: errorCode(error) }, 'could not write the node record')
        if (!scope.signal.aborted) failed()
      }
      if (this.#last.get(nodeId) === mine) this.#last.delete(nodeId)
    })
    this.#last.set(nodeId, mine)
    scope.spawn('node update', () => mine)
    return mine
  }

  #write(nodeId: string, change: NodeChange): Promise<void> {
    const { view, proposer } = this.#options
    let renamed: RenamedNode | undefined
    const changed = (node: Node): Node | undefined => {
      const next = change(node)
      renamed = next && !isDeepStrictEqual(node, next) ? renamedNode(view, node, next) : undefined
      return renamed?.node
    }
    return updateNode(view, proposer, nodeId, changed, () => renamed?.others ?? [])
  }
}
