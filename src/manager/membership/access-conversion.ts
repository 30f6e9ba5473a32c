// Turns the access labels that versions without users have stored into admin users.

import { ACCESS_LABEL_PREFIX, labelledUsers } from '../../api/rbac/remote-access.ts'
import { type Controller, type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import { newUser, relabelled } from '../rbac/users.ts'
import type { Change, StoreEvent, StoreView } from '../store/types.ts'

/** The most users that one transaction creates; well below the limit of changes in a transaction. */
const USERS_AT_ONCE = 100

export class AccessConversion implements Controller {
  readonly name = 'access conversion'

  start(view: StoreView): readonly string[] {
    return dueLabels(view).length > 0 ? ['cluster'] : []
  }

  affected({ objectKind }: StoreEvent, view: StoreView): readonly string[] {
    return objectKind === 'cluster' ? this.start(view) : []
  }

  /** A label is removed in the same transaction that creates its user, so that access is never interrupted. */
  reconcile(view: StoreView, _key: string, { nowMs, random }: ReconcileContext): Decision {
    const cluster = view.cluster()
    const due = new Set(dueLabels(view).slice(0, USERS_AT_ONCE))
    if (!cluster || due.size === 0) return NOTHING
    const labels = Object.entries(cluster.spec.Labels ?? {})
    const users = labelledUsers(Object.fromEntries(labels.filter(([label]) => due.has(label))))
    const created = users
      .filter(({ name }) => !view.byName('user', name))
      .map((user): Change => ({ kind: 'create', object: newUser(user, random.id(), nowMs) }))
    return {
      transactions: [
        [...created, relabelled(cluster, Object.fromEntries(labels.filter(([label]) => !due.has(label))))],
      ],
      done: { message: 'turned accesses into admin users', fields: { users: users.map(({ name }) => name) } },
    }
  }
}

function dueLabels(view: StoreView): readonly string[] {
  return Object.keys(view.cluster()?.spec.Labels ?? {})
    .filter((label) => label.startsWith(ACCESS_LABEL_PREFIX))
    .sort()
}
