// Creates, changes and removes users.

import { LIMITS } from '../../../api/limits.ts'
import type { Caller } from '../../../api/rbac/caller.ts'
import { nameProblem } from '../../../api/rbac/remote-access.ts'
import { ACTIONS, type Action, hasRole, may, type Rights, sees } from '../../../api/rbac/rights.ts'
import {
  rightsFromJson,
  rightsJson,
  type UserJson,
  type UserSpecJson,
  type WhoamiJson,
} from '../../../api/rbac/user-json.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { CodedError, errorCode } from '../../../lib/errors.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { endOfAccess, forbidden } from '../../rbac/rights-of.ts'
import { certificateState, dropUser, type KnownUser, storeUser, userNamed } from '../../rbac/users.ts'
import { outOfSequence, proposeCurrent } from '../../store/propose-current.ts'
import type { StoreView } from '../../store/types.ts'
import { requireCluster } from '../cluster/cluster.ts'
import type { ControlContext } from '../context.ts'

export async function createUser(context: ControlContext, spec: UserSpecJson): Promise<void> {
  const { Name: name = '' } = spec
  const problem = nameProblem('user', name)
  if (problem !== undefined) throw refusal(problem)
  const rights = rightsFromJson(spec)
  await proposeCurrent(context, (view) => {
    // An earlier attempt was applied, but its response was lost.
    if (view.get('user', context.objectId)) return undefined
    const cluster = requireCluster(view)
    if (userNamed(view, name)) throw new CodedError('CONFLICT', `user ${name} already exists`)
    requireRoomForUser(view)
    return storeUser(view, cluster, { name, rights }, context.objectId, context.clock.wallMs())
  })
}

/** Replaces the user's rights. The certificate stays valid. */
export async function updateUser(
  context: ControlContext,
  caller: Caller,
  { name, version }: { readonly name: string; readonly version: number },
  spec: UserSpecJson,
): Promise<void> {
  if (spec.Name && spec.Name !== name) throw refusal('a user cannot be renamed, because his certificate has his name')
  const rights = rightsFromJson(spec)
  await proposeCurrent(context, (view) => {
    const cluster = requireCluster(view)
    const user = requireUser(view, name)
    if (user.meta.version !== version) throw outOfSequence()
    if (user.rights.role === 'admin' && rights.stacks?.length === 0) {
      throw refusal(
        `${name} is an admin: name his stacks with --stack, or give --all-stacks (in the API: Stacks or AllStacks)`,
      )
    }
    const wallMs = context.clock.wallMs()
    const { certificate } = user
    const ownEnd = endOfAccess(view, caller)
    const isValid = certificate !== undefined && certificateState(cluster, certificate, wallMs) === 'valid'
    if (isValid && ownEnd && parseTime(certificate.until) > parseTime(ownEnd) && exceeds(rights, user.rights)) {
      throw forbidden(
        'outlasts-grantor',
        `the certificate of "${name}" lasts until ${certificate.until}, longer than yours, so you cannot give it more rights: replace it first with "swarmctl context export --renew ${name}", or run this command on a manager`,
      )
    }
    return storeUser(view, cluster, { ...user, rights }, context.objectId, wallMs)
  })
}

export async function removeUser(context: ControlContext, name: string): Promise<void> {
  const { removal } = context
  let meant: string | undefined
  try {
    await proposeCurrent(context, (view) => {
      // A repeated request must not remove a newer user of the same name.
      if (removal?.id !== undefined && !view.get('user', removal.id)) return undefined
      requireUser(view, name)
      meant = view.byName('user', name)?.id
      return dropUser(view, requireCluster(view), name)
    })
  } catch (error) {
    if (removal && errorCode(error) === 'PROPOSAL_UNKNOWN') removal.id = meant
    throw error
  }
}

/** @throws {CodedError} NO_SUCH_OBJECT */
export function requireUser(view: StoreView, name: string): KnownUser {
  const user = userNamed(view, name)
  if (!user) throw new CodedError('NO_SUCH_OBJECT', `user ${name} not found`)
  return user
}

export function requireRoomForUser(view: StoreView): void {
  if (view.count('user') >= LIMITS.users) {
    throw refusal(`the cluster has ${LIMITS.users} users, which is the limit: remove one with "swarmctl user rm"`)
  }
}

export function userJson(view: StoreView, { name, rights, certificate, meta }: KnownUser, wallMs: number): UserJson {
  return {
    Version: { Index: meta.version },
    CreatedAt: meta.createdAt,
    UpdatedAt: meta.updatedAt,
    // Show `AllStacks` as false for an admin. Otherwise a client that only lowers the role would grant all stacks by accident.
    Spec: { Name: name, ...rightsJson(rights), ...(rights.role === 'admin' && { AllStacks: false }) },
    ...(certificate && {
      Certificate: {
        Until: certificate.until,
        State: certificateState(requireCluster(view), certificate, wallMs),
        Addresses: certificate.addresses,
      },
    }),
  }
}

export function whoamiJson({ identity, as }: Caller, rights: Rights, until: string | undefined): WhoamiJson {
  return {
    Kind: identity.kind,
    Name: identity.name,
    ...(as !== undefined && { As: as }),
    ...rightsJson(rights),
    Actions: (Object.keys(ACTIONS) as Action[]).filter((action) => may(rights, action)),
    ...(until !== undefined && { Until: until }),
  }
}

/** Whether `wanted` allows anything that `held` does not. */
function exceeds(wanted: Rights, held: Rights): boolean {
  const hasMoreStacks = wanted.stacks?.some((stack) => !sees(held, stack)) ?? held.stacks !== undefined
  return !hasRole(held, wanted.role) || hasMoreStacks || (may(wanted, 'logs') && !may(held, 'logs'))
}
