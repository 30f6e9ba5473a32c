// Removes the engine networks ("parts") of removed cluster networks at once. A worker would keep them for some seconds, and Docker Compose
// cannot start a project while one of them has the name of its network.

import { refusal } from '../../../../api/validation/refusal.ts'
import { poll } from '../../../../lib/async/poll.ts'
import type { StateAccess, StreamAccess } from '../../cluster-access.ts'
import { type Call, parameter, sendEmpty } from '../../http/call.ts'
import { managerRoute, nodeRoute, type Route } from '../../http/router.ts'
import { requireManager } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { ClusterEngines, readyNodes } from '../../view/cluster-engines.ts'

type Server = ServerContext<StateAccess & StreamAccess>

const NETWORKS_MAX = 500
/** The engine may disconnect a container a moment after its task has ended. */
const RETRY = { everyMs: 100, withinMs: 3_000 }
/** A node that has just died still counts as ready. */
const ANSWER_MS = 5_000

/** Both routes take the full ids of cluster networks, as `?ids=A,B`. */
export function leftoverRoutes(server: Server): readonly Route[] {
  const options = { object: 'network', recorded: false } as const
  return [
    managerRoute(
      'DELETE',
      '/swarmd/network-leftovers',
      {
        ...options,
        action: 'deploy',
        purpose: 'Removes from every engine what is left of the removed networks `ids=A,B`.',
      },
      (call) => removeEverywhere(server, call),
    ),
    nodeRoute(
      'DELETE',
      '/swarmd/network-parts',
      {
        ...options,
        action: 'administer',
        purpose: 'Internal: removes from this engine its parts of the networks `ids=A,B`.',
      },
      (call) => removeHere(server, call),
    ),
  ]
}

/** Ignores silent nodes: their own sweep removes the parts later. */
async function removeEverywhere({ cluster, clock }: Server, call: Call): Promise<void> {
  // In the caller's view, the networks of other stacks would look removed.
  const { view } = requireManager(cluster.state())
  const removed = networkIds(call).filter((id) => view.get('network', id) === undefined)
  if (removed.length > 0) {
    const path = `/swarmd/network-parts?${new URLSearchParams({ ids: removed.join(',') })}`
    await new ClusterEngines(cluster, clock).ask(readyNodes(view), path, ANSWER_MS, 'DELETE')
  }
  sendEmpty(call, 204)
}

/** A part stays if a container keeps running on it. */
async function removeHere({ parts, clock }: Server, call: Call): Promise<void> {
  const ids = networkIds(call)
  await poll(clock, RETRY, async () => {
    const left = (await parts.list()).filter(({ clusterId, hidden }) => !hidden && ids.includes(clusterId))
    await Promise.all(left.map((part) => parts.remove(part)))
    return left.length === 0
  })
  sendEmpty(call, 204)
}

function networkIds(call: Call): readonly string[] {
  const ids = parameter(call, 'ids').split(',').filter(Boolean)
  if (ids.length > NETWORKS_MAX) throw refusal(`ids may name at most ${NETWORKS_MAX} networks`)
  return ids
}
