// Issues and revokes the certificates of users.

import { LIMITS } from '../../../api/limits.ts'
import type { Cluster } from '../../../api/objects.ts'
import { hostOf, isApiAddress } from '../../../api/rbac/api-address.ts'
import type { Caller } from '../../../api/rbac/caller.ts'
import type { UserCertificate, UserRecord } from '../../../api/rbac/records.ts'
import {
  type AccessJson,
  type AccessRequestJson,
  type GrantedAccessJson,
  nameProblem,
} from '../../../api/rbac/remote-access.ts'
import { ADMIN } from '../../../api/rbac/rights.ts'
import { rightsJson } from '../../../api/rbac/user-json.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { CodedError } from '../../../lib/errors.ts'
import { formatTime, parseTime } from '../../../lib/time/clock.ts'
import { createClientCertificate } from '../../ca/access-certificates.ts'
import { certLifeMs } from '../../ca/create-cluster.ts'
import { endOfAccess, forbidden } from '../../rbac/rights-of.ts'
import { allUsers, certificateState, storeUser, userNamed } from '../../rbac/users.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import type { StoreView } from '../../store/types.ts'
import { rootDigest } from '../../trust/join-token.ts'
import { trustOf } from '../../trust/trusted-roots.ts'
import { requireCluster } from '../cluster/cluster.ts'
import type { ControlContext } from '../context.ts'
import { requireRoomForUser } from './users.ts'

const MIN_LIFE_MS = 60_000
const MAX_LIFE_MS = 10 * 365 * 24 * 3_600_000

/**
 * Issues a user's certificate. If no user has this name yet, one is created as an admin.
 * @param addresses the `tcp://host:port` addresses at which the client reaches the API
 */
export async function grantAccess(
  context: ControlContext,
  caller: Caller,
  { Name: name = '', Request: requestPem = '', Expiry = 0, Renew = false }: AccessRequestJson,
  addresses: readonly string[],
): Promise<GrantedAccessJson> {
  const problem = nameProblem('context', name)
  if (problem !== undefined) throw refusal(problem)
  if (caller.identity.kind === 'user' && caller.identity.name === name) {
    throw forbidden(
      'own-certificate',
      'you cannot replace your own certificate, because it would end before the new one arrives: ask another admin, or run this command on a manager',
    )
  }
  checkAddresses(context.view, name, addresses)
  const wallMs = context.clock.wallMs()
  const cluster = requireCluster(context.view)
  const { lifeMs, isShortened } = lifeOf(cluster, Expiry, endOfAccess(context.view, caller), wallMs)
  const { random } = context
  const { certPem, serial } = createClientCertificate({ cluster, name, requestPem, wallMs, lifeMs, random })
  const { issuerPem, rootsPem } = trustOf(cluster)
  const certificate = { serial, root: rootDigest(issuerPem), until: formatTime(wallMs + lifeMs), addresses }
  let before: UserRecord | undefined
  await proposeCurrent(context, (view) => {
    const current = requireCluster(view)
    before = userNamed(view, name)
    if (!before) requireRoomForUser(view)
    if (before?.certificate && !Renew && certificateState(current, before.certificate, wallMs) === 'valid') {
      throw new CodedError(
        'CONFLICT',
        `context "${name}" has access until ${before.certificate.until}: --renew replaces its certificate, which ends at once; for somebody else choose another name`,
      )
    }
    return storeUser(view, current, { name, rights: before?.rights ?? ADMIN, certificate }, context.objectId, wallMs)
  })
  return {
    ...accessJson(cluster, before ?? { name, rights: ADMIN }, certificate, wallMs),
    Certificate: certPem,
    RootCertificates: rootsPem.map((pem) => `${pem.trimEnd()}\n`).join(''),
    NewUser: before === undefined,
    Shortened: isShortened,
  }
}

/**
 * Revokes a user's certificate but keeps the user with their rights. If the user were removed, a later certificate for the same name would
 * create an admin.
 * @throws {CodedError} NO_SUCH_OBJECT
 */
export async function revokeAccess(context: ControlContext, name: string): Promise<void> {
  await proposeCurrent(context, (view) => {
    const user = userNamed(view, name)
    if (!user?.certificate) throw new CodedError('NO_SUCH_OBJECT', `context "${name}" has no access to this cluster`)
    return storeUser(
      view,
      requireCluster(view),
      { name, rights: user.rights },
      context.objectId,
      context.clock.wallMs(),
    )
  })
}

export function listAccess(view: StoreView, wallMs: number): readonly AccessJson[] {
  const cluster = requireCluster(view)
  return allUsers(view).flatMap((user) =>
    user.certificate ? [accessJson(cluster, user, user.certificate, wallMs)] : [],
  )
}

/** The hosts that these users connect to. The certificates of managers must name them. */
export function contextHosts(users: readonly UserRecord[]): ReadonlySet<string> {
  return new Set(users.flatMap(({ certificate }) => certificate?.addresses ?? []).flatMap((one) => hostOf(one) ?? []))
}

/** The API addresses that the managers have reported, at which they accept users' certificates. */
export function managerApiAddresses(view: StoreView): readonly string[] {
  return view
    .list('node')
    .filter(({ manager, spec }) => manager !== undefined && spec.Role === 'manager')
    .flatMap(({ description: { ApiAddress = '' }, status: { address } }) => {
      const host = address.includes(':') ? `[${address}]` : address
      return ApiAddress.replace(/^tcp:\/\/(?:0\.0\.0\.0|\[::\]):/, `tcp://${host}:`)
    })
    .filter(isApiAddress)
    .sort()
}

/** @param ownEnd when the caller's own certificate expires */
function lifeOf(
  cluster: Cluster,
  expiryNs: number,
  ownEnd: string | undefined,
  wallMs: number,
): { readonly lifeMs: number; readonly isShortened: boolean } {
  const wantedMs = expiryNs === 0 ? certLifeMs(cluster) : expiryNs / 1e6
  if (wantedMs < MIN_LIFE_MS || wantedMs > MAX_LIFE_MS) throw refusal('invalid expiry: it must be from 1m to 10 years')
  const leftMs = ownEnd === undefined ? Number.POSITIVE_INFINITY : parseTime(ownEnd) - wallMs
  if (wantedMs <= leftMs) return { lifeMs: wantedMs, isShortened: false }
  if (expiryNs === 0) return { lifeMs: leftMs, isShortened: true }
  throw forbidden(
    'outlasts-grantor',
    `your own certificate ends at ${ownEnd}, and you cannot issue one that lasts longer: choose a shorter --expiry or none, or run this command on a manager`,
  )
}

function accessJson(cluster: Cluster, user: UserRecord, certificate: UserCertificate, wallMs: number): AccessJson {
  const { addresses, until } = certificate
  return {
    Name: user.name,
    Address: addresses[0] ?? '',
    Addresses: addresses,
    Until: until,
    State: certificateState(cluster, certificate, wallMs),
    Rights: rightsJson(user.rights),
  }
}

function checkAddresses(view: StoreView, name: string, addresses: readonly string[]): void {
  const { contextAddresses, contextHosts: mostHosts } = LIMITS
  if (addresses.length > contextAddresses) throw refusal(`a context may have at most ${contextAddresses} addresses`)
  const invalid = addresses.find((address) => !isApiAddress(address))
  if (invalid !== undefined) throw refusal(`invalid address ${JSON.stringify(invalid)}: expected tcp://HOST:PORT`)
  const known = contextHosts(allUsers(view).filter((user) => user.name !== name))
  const all = new Set([...known, ...addresses.map(hostOf)])
  if (all.size > Math.max(known.size, mostHosts)) {
    throw refusal(`all contexts together may name at most ${mostHosts} hosts: revoke those that nobody uses`)
  }
}
