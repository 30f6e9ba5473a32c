// The routes about users and their rights: users (/swarmd/users, /swarmd/whoami), remote access to the API (/swarmd/access), and the
// exceptions of each stack, which say what its deployers may use outside that stack (/swarmd/stacks).

import { LIMITS } from '../../../../api/limits.ts'
import { hostOf } from '../../../../api/rbac/api-address.ts'
import { exceptionsDecoder, exceptionsOf, stackJson } from '../../../../api/rbac/exceptions-json.ts'
import { accessRequestDecoder } from '../../../../api/rbac/remote-access.ts'
import { userSpecDecoder } from '../../../../api/rbac/user-json.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { allow, disallow } from '../../../../manager/control/users/change-exceptions.ts'
import {
  grantAccess,
  listAccess,
  managerApiAddresses,
  revokeAccess,
} from '../../../../manager/control/users/remote-access.ts'
import {
  createUser,
  removeUser,
  requireUser,
  updateUser,
  userJson,
  whoamiJson,
} from '../../../../manager/control/users/users.ts'
import { EXCEPTION_KINDS } from '../../../../manager/rbac/exceptions.ts'
import { endOfAccess } from '../../../../manager/rbac/rights-of.ts'
import { wholeView } from '../../../../manager/rbac/scoped-view.ts'
import { allUsers } from '../../../../manager/rbac/users.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { type Call, decodeJson, parameter, sendEmpty, sendJson, versionParameter } from '../../http/call.ts'
import { leaderRoute, managerRoute, nodeRoute, type Route } from '../../http/router.ts'
import { requireManager } from '../../node-state.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'

const FOR_ADMINS = { action: 'administer', object: 'user' } as const

export function userRoutes(server: ServerContext): readonly Route[] {
  const { clock } = server
  return [
    managerRoute(
      'GET',
      '/swarmd/users',
      { ...FOR_ADMINS, purpose: 'Lists the users.', answer: 'UserJson[]' },
      async (call, { view }) =>
        sendJson(
          call,
          200,
          allUsers(view).map((user) => userJson(view, user, clock.wallMs())),
        ),
    ),
    leaderRoute(
      'POST',
      '/swarmd/users/create',
      { ...FOR_ADMINS, purpose: 'Creates a user.', body: 'UserSpecJson', answer: '{ Name }' },
      async (call, state) => {
        const spec = decodeJson(call, userSpecDecoder)
        await createUser(controlOf(server, state, call), spec)
        sendJson(call, 201, { Name: spec.Name })
      },
    ),
    managerRoute(
      'GET',
      '/swarmd/users/{id}',
      { ...FOR_ADMINS, purpose: 'Returns a user.', answer: 'UserJson' },
      async (call, { view }) => sendJson(call, 200, userJson(view, requireUser(view, call.id), clock.wallMs())),
    ),
    leaderRoute(
      'POST',
      '/swarmd/users/{id}/update',
      { ...FOR_ADMINS, purpose: "Replaces a user's rights. Needs the `version` that was read.", body: 'UserSpecJson' },
      async (call, state) => {
        const user = { name: call.id, version: versionParameter(call, 'user') }
        await updateUser(controlOf(server, state, call), call.caller, user, decodeJson(call, userSpecDecoder))
        sendEmpty(call, 200)
      },
    ),
    leaderRoute(
      'DELETE',
      '/swarmd/users/{id}',
      { ...FOR_ADMINS, purpose: "Removes a user, and ends the user's certificate." },
      async (call, state) => {
        await removeUser(controlOf(server, state, call), call.id)
        sendEmpty(call, 204)
      },
    ),
    nodeRoute(
      'GET',
      '/swarmd/whoami',
      { action: 'read', object: 'user', purpose: "Returns the caller's name and rights.", answer: 'WhoamiJson' },
      async (call) => {
        const state = call.state()
        const until = state.kind === 'manager' ? endOfAccess(wholeView(state.view), call.caller) : undefined
        sendJson(call, 200, whoamiJson(call.caller, call.rights, until))
      },
    ),
  ]
}

const ACCESS_PATH = '/swarmd/access'

export function accessRoutes(server: ServerContext): readonly Route[] {
  return [
    managerRoute(
      'GET',
      ACCESS_PATH,
      { ...FOR_ADMINS, purpose: 'Lists the certificates of users.', answer: 'AccessJson[]' },
      async (call, { view }) => sendJson(call, 200, listAccess(view, server.clock.wallMs())),
    ),
    nodeRoute(
      'POST',
      ACCESS_PATH,
      {
        ...FOR_ADMINS,
        purpose: "Issues a user's certificate. A user who does not exist yet is created as an admin.",
        body: 'AccessRequestJson',
        answer: 'GrantedAccessJson',
      },
      (call) => grant(server, call),
    ),
    leaderRoute(
      'DELETE',
      '/swarmd/access/{id}',
      { ...FOR_ADMINS, purpose: "Revokes a user's certificate, and keeps the user." },
      async (call, state) => {
        await revokeAccess(controlOf(server, state, call), call.id)
        sendEmpty(call, 204)
      },
    ),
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
    `${ACCESS_PATH}?address=${encodeURIComponent(address)}`,
  )
}

/** The managers' API addresses, except loopback addresses, which would lead a remote client to the wrong machine. */
function reachableManagers(view: StoreView): readonly string[] {
  return managerApiAddresses(view).filter((address) => !/^(?:127\.|::1$|localhost$)/.test(hostOf(address) ?? ''))
}

export function exceptionRoutes(server: ServerContext): readonly Route[] {
  const change = (path: string, apply: typeof allow, purpose: string): Route =>
    leaderRoute(
      'POST',
      path,
      { action: 'administer', object: 'stack', purpose, body: 'ExceptionsJson', answer: 'ChangedExceptionsJson' },
      async (call, state) => {
        const given = exceptionsOf(decodeJson(call, exceptionsDecoder))
        sendJson(call, 200, await apply(controlOf(server, state, call), call.id, given))
      },
    )
  return [
    managerRoute(
      'GET',
      '/swarmd/stacks',
      {
        action: 'read',
        object: 'stack',
        purpose: 'Lists the exceptions of stacks: what their deployers may use outside of them.',
        answer: 'StackJson[]',
      },
      async (call, { view }) =>
        sendJson(
          call,
          200,
          view
            .list('stack')
            .flatMap(({ name, exceptions }) =>
              EXCEPTION_KINDS.some((kind) => exceptions[kind].length > 0) ? stackJson(name, exceptions) : [],
            ),
        ),
    ),
    change('/swarmd/stacks/{id}/allow', allow, 'Adds exceptions to a stack, which need not exist yet.'),
    change(
      '/swarmd/stacks/{id}/disallow',
      disallow,
      'Revokes exceptions, and warns about each service that still uses one.',
    ),
  ]
}
