// Chooses the node that runs restic for a command about the repository itself, such as a listing.

import type { Node } from '../../api/objects.ts'
import { CodedError, errorCode } from '../../lib/errors.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { isDown } from '../tasks/slots.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'

/** A store that is down costs each node its whole timeout. */
const MAX_NODES = 3
/** After these errors another node may succeed, because nodes differ in their networks and mounts. */
const OF_ONE_NODE: ReadonlySet<string> = new Set([
  'NODE_UNREACHABLE',
  'STREAM_LOST',
  'STREAM_TIMEOUT',
  'STREAMS_EXHAUSTED',
  'RESTIC_MISSING',
  'REPOSITORY_MISSING',
  'REPOSITORY_OTHER',
  'REPOSITORY_UNREACHABLE',
])

/** Why the node cannot run restic; empty if it can. A node whose state is unknown passes, because it is about to connect. */
export function resticObstacle(node: Node | undefined): string {
  if (!node) return 'it was removed from the cluster'
  if (isDown(node)) return 'it is down'
  return node.description.ResticProblem ?? 'it has not reported on restic yet'
}

/**
 * The nodes that can run restic: connected ones first, and among them the managers. The order does not depend on the leader, so a folder
 * that only one manager has keeps working after an election.
 */
export function resticNodes(view: StoreView): readonly Node[] {
  const rank = ({ status, role }: Node): number => 2 * Number(status.state !== 'ready') + Number(role !== 'manager')
  return view
    .list('node')
    .filter((node) => !resticObstacle(node))
    .sort((a, b) => rank(a) - rank(b) || compareText(a.id, b.id))
}

export function noRestic(view: StoreView, who: 'node' | 'manager'): CodedError {
  const manager = view.list('node').find((node) => node.role === 'manager' && !isDown(node))
  const why = manager ? ` (${nodeName(view, manager.id)}: ${resticObstacle(manager)})` : ''
  return new CodedError('RESTIC_MISSING', `no ${who} can run restic${why}`)
}

/**
 * Calls `work` on one node after another, while the failure may be specific to the node.
 * @throws the first node's error if all fail
 */
export async function onRepositoryNode<T>(
  { view, signal }: { readonly view: StoreView; readonly signal: AbortSignal },
  work: (nodeId: string) => Promise<T>,
): Promise<T> {
  let first: unknown
  for (const { id } of resticNodes(view).slice(0, MAX_NODES)) {
    try {
      return await work(id)
    } catch (error) {
      if (signal.aborted || !OF_ONE_NODE.has(errorCode(error) ?? '')) throw error
      first ??= error
    }
  }
  throw first ?? noRestic(view, 'node')
}
