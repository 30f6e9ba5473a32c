// /swarmd/access: lists, grants and revokes remote access to the API.

import { LIMITS } from '../../../../api/limits.ts'
import { hostOf } from '../../../../api/rbac/api-address.ts'
import { accessRequestDecoder } from '../../../../api/remote-access.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import {
  grantAccess,
  listAccess,
  managerApiAddresses,
  revokeAccess,
} from '../../../../manager/control/users/remote-access.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { type Call, decodeJson, parameter, sendEmpty, sendJson } from '../../http/call.ts'
import { leaderRoute, managerRoute, nodeRoute, type Route } from '../../http/router.ts'
import { requireManager } from '../../node-state.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'

const PATH = '/swarmd/access'

export function accessRoutes(server: ServerContext): readonly Route[] {
  return [
    managerRoute('GET', PATH, { action: 'administer', object: 'user' }, async (call, { view }) =>
      sendJson(call, 200, listAccess(view, server.clock.wallMs())),
    ),
    nodeRoute('POST', PATH, { action: 'administer', object: 'user' }, (call) => grant(server, call)),
    leaderRoute('DELETE', '/swarmd/access/{id}', { action: 'administer', object: 'user' }, async (call, state) => {
      await revokeAccess(controlOf(server, state, call), call.id)
      sendEmpty(call, 204)
    }),
  ]
}

/** Grants remote access to the API. The default address is that of this manager, so it is added before the request goes to the leader. */
async function grant(server: ServerContext, call: Call): Promise<void> {
  const request = decodeJson(call, accessRequestDecoder)
  const manager = requireManager(call.state())
  const address =
    parameter(call, 'address') ||
    request.Address ||
    server.remoteAddress(manager.nodeAddress) ||
    reachableManagers(manager.view)[0]
  if (address === undefined) {
    throw refusal(
      'this manager serves no API with certificates of the cluster: start swarmd with --tlsverify -H tcp://0.0.0.0:2376, or give the --address of a manager that does',
    )
  }
  const addresses = (view: StoreView): readonly string[] =>
    request.Address
      ? [...new Set([address, ...(request.OtherAddresses ?? [])])]
      : [...new Set([address, ...reachableManagers(view)])].slice(0, LIMITS.contextAddresses)
  await server.onLeader(
    call,
    async (state) =>
      sendJson(
        call,
        201,
        await grantAccess(controlOf(server, state, call), call.caller, request, addresses(state.view)),
      ),
    `${PATH}?address=${encodeURIComponent(address)}`,
  )
}

/** The managers' API addresses, except loopback addresses, which would lead a remote client to the wrong machine. */
function reachableManagers(view: StoreView): readonly string[] {
  return managerApiAddresses(view).filter((address) => !/^(?:127\.|::1$|localhost$)/.test(hostOf(address) ?? ''))
}
