// Stores users. A stored cluster may still have users as labels, all of them admins, until the leader has converted them. The functions
// here do not depend on whether that has happened yet.

import type { Cluster, Meta, User } from '../../api/objects.ts'
import type { UserCertificate, UserRecord } from '../../api/rbac/records.ts'
import { labelledUsers, withoutAccess } from '../../api/rbac/remote-access.ts'
import type { AccessState } from '../../api/rbac/user-json.ts'
import type { Labels } from '../../api/spec.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import type { Change, StoreView, Transaction } from '../store/types.ts'
import { trustDigests } from '../trust/trusted-roots.ts'

/** A user who is still stored as a label has the `meta` of the cluster. */
export type KnownUser = UserRecord & { readonly meta: Meta }

export function userNamed(view: StoreView, name: string): KnownUser | undefined {
  return view.byName('user', name) ?? stillLabels(view).find((user) => user.name === name)
}

/** The users in both stored forms, sorted by name. */
export function allUsers(view: StoreView): readonly KnownUser[] {
  const labelled = stillLabels(view).filter(({ name }) => !view.byName('user', name))
  return [...view.list('user'), ...labelled].sort((a, b) => compareText(a.name, b.name))
}

export function certificateState(cluster: Cluster, { root, until }: UserCertificate, wallMs: number): AccessState {
  if (!trustDigests(cluster).roots.includes(root)) return 'root rotated'
  return parseTime(until) > wallMs ? 'valid' : 'expired'
}

/**
 * Creates or replaces a user.
 * @param id the id for the user's object, if one has to be created
 */
export function storeUser(
  view: StoreView,
  cluster: Cluster,
  user: UserRecord,
  id: string,
  wallMs: number,
): Transaction {
  const { name, rights, certificate } = user
  const stored = view.byName('user', name)
  if (!stored) return [{ kind: 'create', object: newUser(user, id, wallMs) }, ...dropLabel(cluster, name)]
  const object: User = { ...stored, rights, certificate }
  return [{ kind: 'update', object, expectedVersion: stored.meta.version }]
}

export function dropUser(view: StoreView, cluster: Cluster, name: string): Transaction {
  const stored = view.byName('user', name)
  if (!stored) return dropLabel(cluster, name)
  return [
    { kind: 'remove', objectKind: 'user', id: stored.id, expectedVersion: stored.meta.version },
    ...dropLabel(cluster, name),
  ]
}

export function newUser({ name, rights, certificate }: UserRecord, id: string, wallMs: number): User {
  const now = formatTime(wallMs)
  return { kind: 'user', id, meta: { version: 0, createdAt: now, updatedAt: now }, name, rights, certificate }
}

export function relabelled(cluster: Cluster, Labels: Labels): Change {
  const object = { ...cluster, spec: { ...cluster.spec, Labels } }
  return { kind: 'update', object, expectedVersion: cluster.meta.version }
}

function dropLabel(cluster: Cluster, name: string): Transaction {
  const labels = withoutAccess(cluster.spec.Labels, name)
  return labels ? [relabelled(cluster, labels)] : []
}

function stillLabels(view: StoreView): readonly KnownUser[] {
  const cluster = view.cluster()
  return cluster ? labelledUsers(cluster.spec.Labels).map((user) => ({ ...user, meta: cluster.meta })) : []
}
