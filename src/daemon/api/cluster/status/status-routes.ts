// `GET /swarmd/status`: what is wrong now. It is the one request about the cluster that a manager answers without a leader.
// `GET /swarmd/node-status`: what any node knows about its own tasks.
// `GET /swarmd/unresumed`: what would stay down after a boot without a leader.

import { inSlices } from '../../../../lib/async/slices.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { printable } from '../../../../lib/text/escape-units.ts'
import { unresumedServices } from '../../../../manager/control/services/unresumed.ts'
import { clusterStatus } from '../../../../manager/problems/find-problems.ts'
import { Onsets } from '../../../../manager/problems/onsets.ts'
import type { ProblemFacts } from '../../../../manager/problems/problem.ts'
import { wholeView } from '../../../../manager/rbac/scoped-view.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { isCurrent } from '../../authorization/is-current.ts'
import type { WorkerAccess } from '../../cluster-access.ts'
import { type Call, parameter, sendJson } from '../../http/call.ts'
import { leaderRoute, nodeRoute, type Route } from '../../http/router.ts'
import { type ManagerState, requireManager } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'

/** How long one attempt to reach the leader may take. This is longer than a typical election. */
const LEADER_WAIT_MS = 3_000
const WAITS_FOR_A_SLOW_LEADER = 3

export function statusRoutes(server: ServerContext<WorkerAccess>): readonly Route[] {
  return [
    nodeRoute(
      'GET',
      '/swarmd/status',
      {
        action: 'read',
        object: 'service',
        purpose: 'Lists what is wrong now, in the cluster or in `stacks=A,B`. A manager answers even without a leader.',
        answer: 'StatusJson',
      },
      (call) => answer(server, call),
    ),
    nodeRoute(
      'GET',
      '/swarmd/node-status',
      {
        action: 'administer',
        object: 'machine',
        recorded: false,
        purpose: 'Returns what this node knows about its leader and its own tasks.',
        answer: 'NodeStatusJson',
      },
      async (call) => sendJson(call, 200, server.cluster.nodeStatus()),
    ),
    leaderRoute(
      'GET',
      '/swarmd/unresumed',
      {
        action: 'administer',
        object: 'cluster',
        recorded: false,
        purpose:
          'Lists the services that would stay down after a boot, although the cluster has `io.swarmctl.resume=true`.',
        answer: 'UnresumedJson[]',
      },
      async (call, state) => sendJson(call, 200, unresumedServices(state.view)),
    ),
  ]
}

/** The facts for `findProblems`, as this manager knows them. */
export function problemFacts({ view, isLeader, leader, reachability }: ManagerState, nowMs: number): ProblemFacts {
  return { nowMs, hasLeader: isLeader || leader !== undefined, reachability, onsets: Onsets.of(wholeView(view)) }
}

/** `?stacks=a,b` restricts the answer to these stacks. */
async function answer(server: ServerContext, call: Call): Promise<void> {
  const { clock } = server
  requireManager(call.state())
  const hasLeader = await reachesLeader(server, call)
  if (hasLeader) await server.untilOwnReport()
  const send = async (state: ManagerState): Promise<void> => {
    const facts = { ...problemFacts(state, clock.wallMs()), hasLeader, lostAddress: state.lostAddress }
    const stacks = hasLeader ? namedStacks(call, state.view) : undefined
    sendJson(call, 200, await inSlices(clusterStatus(state.view, facts, stacks), clock))
  }
  const state = requireManager(call.state())
  // The request goes to the leader, because only the leader knows which managers are reachable.
  if (hasLeader && !state.isLeader) await server.onLeader(call, send)
  else await send(state)
}

async function reachesLeader({ cluster, clock }: ServerContext, call: Call): Promise<boolean> {
  for (let waits = 0; waits < WAITS_FOR_A_SLOW_LEADER; waits++) {
    if (await isCurrent(cluster, clock, LEADER_WAIT_MS, call.signal)) return true
    const { isLeader, leader } = requireManager(call.state())
    if (!isLeader && leader === undefined) break
  }
  return false
}

/** The stacks in `?stacks=`; undefined without that parameter. An unknown name is refused, because a misspelt stack would look healthy. */
function namedStacks(call: Call, view: StoreView): readonly string[] | undefined {
  if (!call.query.has('stacks')) return undefined
  const stacks = [...new Set(parameter(call, 'stacks').split(','))]
  const unknown = stacks.find((stack) => view.servicesOfStack(stack).length === 0)
  if (unknown !== undefined) throw new CodedError('NO_SUCH_OBJECT', `nothing found in stack: ${printable(unknown)}`)
  return stacks
}
