// Routes below /swarmd for functions that Docker's API lacks: testing the cluster's networks, and the state and keys of their encryption.

import type { ProbeAnswer } from '../../../../api/networks/network-check.ts'
import { errorCode, errorMessage } from '../../../../lib/errors.ts'
import { sleep } from '../../../../lib/time/clock.ts'
import { checkResult, planCheck } from '../../../../manager/control/networks/network-check.ts'
import { encryptionStatus } from '../../../../manager/membership/encryption-stage.ts'
import type { NetworkAccess } from '../../cluster-access.ts'
import { type Call, parameter, sendEmpty, sendJson } from '../../http/call.ts'
import { leaderRoute, nodeRoute, type Route } from '../../http/router.ts'
import { type ManagerState, requireManager } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'

type Server = ServerContext<NetworkAccess>

/** Time limit for the nodes' answers. It is long, because a node that tests many unreachable peers answers late. */
const ANSWER_WITHIN_MS = 60_000

export function networkCheckRoutes(server: Server): readonly Route[] {
  return [
    leaderRoute(
      'GET',
      '/swarmd/network-check',
      {
        action: 'administer',
        object: 'network',
        purpose: 'Tests the connections between the nodes, on all networks or on `network`.',
        answer: 'NetworkCheckJson',
      },
      (call, state) => check(server, call, state),
    ),
    leaderRoute(
      'GET',
      '/swarmd/encryption',
      {
        action: 'administer',
        object: 'network',
        purpose: "Returns the stage of the cluster's encryption, and what it waits for.",
        answer: 'EncryptionJson',
      },
      async (call, state) => sendJson(call, 200, encryptionStatus(state.view)),
    ),
    nodeRoute(
      'GET',
      '/swarmd/encryption/node',
      {
        action: 'administer',
        object: 'network',
        purpose: "Returns this node's stage of encryption, and why it cannot encrypt.",
        answer: 'NodeEncryptionJson',
      },
      async (call) => sendJson(call, 200, await server.cluster.nodeEncryption()),
    ),
    nodeRoute(
      'POST',
      '/swarmd/network-keys/rotate',
      { action: 'administer', object: 'network', purpose: 'Has every node replace its key for encrypted traffic.' },
      (call) => rotate(server, call),
    ),
  ]
}

/**
 * `?network=` is a name or id; without it, all networks are tested. The answer, a NetworkCheckJson, is sent when all nodes have answered or
 * the time limit is over.
 */
async function check(server: Server, call: Call, state: ManagerState): Promise<void> {
  const { request, nodes } = planCheck(state.view, parameter(call, 'network'))
  const late = new AbortController()
  const signal = AbortSignal.any([call.signal, late.signal])
  const finished = new AbortController()
  void sleep(server.clock, ANSWER_WITHIN_MS, finished.signal).then(() => late.abort())
  const checked = await Promise.all(
    nodes.map(async (node) => {
      try {
        const answer: ProbeAnswer = await server.cluster.probe(node.id, request, signal)
        return { node, answer }
      } catch (error) {
        return {
          node,
          answer: {
            error: errorMessage(error),
            isTimeout: errorCode(error) === 'STREAM_TIMEOUT',
          },
        }
      }
    }),
  )
  finished.abort()
  sendJson(call, 200, checkResult(state.view, checked))
}

async function rotate(server: Server, call: Call): Promise<void> {
  requireManager(call.state())
  await server.cluster.rotateNetworkKeys()
  sendEmpty(call, 204)
}
