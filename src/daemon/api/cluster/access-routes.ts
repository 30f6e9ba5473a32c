// /swarmd/access: lists, grants and revokes remote access to the API.

import { accessRequestDecoder } from '../../../api/remote-access.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { requireCluster } from '../../../manager/control/cluster.ts'
import { grantAccess, listAccess, revokeAccess } from '../../../manager/control/remote-access.ts'
import { type Call, decodeJson, parameter, sendEmpty, sendJson } from '../http/call.ts'
import type { Route } from '../http/router.ts'
import { requireManager } from '../node-state.ts'
import { controlOf, type ServerContext } from '../server-context.ts'

const PATH = '/swarmd/access'

export function accessRoutes(server: ServerContext): readonly Route[] {
  return [
    {
      place: 'manager',
      method: 'GET',
      path: PATH,
      action: 'administer',
      object: 'user',
      handle: async (call, { view }) => sendJson(call, 200, listAccess(requireCluster(view), server.clock.wallMs())),
    },
    {
      place: 'node',
      method: 'POST',
      path: PATH,
      action: 'administer',
      object: 'user',
      handle: (call) => grant(server, call),
    },
    {
      place: 'leader',
      method: 'DELETE',
      path: '/swarmd/access/{id}',
      action: 'administer',
      object: 'user',
      handle: async (call, state) => {
        await revokeAccess(controlOf(server, state, call), call.id)
        sendEmpty(call, 204)
      },
    },
  ]
}

/**
 * Creates a certificate for a client that will connect to the address in the request. Without an address, the client
 * will connect to this manager, so this manager adds its own address before it forwards the request to the leader.
 */
async function grant(server: ServerContext, call: Call): Promise<void> {
  const request = decodeJson(call, accessRequestDecoder)
  const manager = requireManager(call.state())
  const address = parameter(call, 'address') || request.Address || server.remoteAddress(manager.nodeAddress)
  if (address === undefined) {
    throw refusal(
      'this manager serves no API with certificates of the cluster: start swarmd with --tlsverify -H tcp://0.0.0.0:2376, or give the --address of a manager that does',
    )
  }
  await server.onLeader(
    call,
    async (state) => sendJson(call, 201, await grantAccess(controlOf(server, state, call), request, address)),
    `${PATH}?address=${encodeURIComponent(address)}`,
  )
}
