// Proposers that enforce a caller's rights. Every write of the API goes through one, so a handler cannot forget a rule.

import type { StoreObject } from '../../api/objects.ts'
import type { Caller } from '../../api/rbac/caller.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { Proposer, StoreView, Transaction } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { authorizeChange } from './authorize-change.ts'
import { rightsOf } from './rights-of.ts'

/**
 * Checks each transaction against the caller's rights at that moment. It also adds version checks, so that the store refuses the
 * transaction if the caller's rights, the stack's exceptions or an object that it removes have changed in the meantime.
 * @param view the whole store
 */
export function guardedProposer(proposer: Proposer, view: StoreView, caller: Caller, clock: Clock): Proposer {
  return {
    propose: async (transaction: Transaction): Promise<number> => {
      const rights = rightsOf(view, caller, clock.wallMs())
      const stacks = new Set(transaction.flatMap((change) => authorizeChange(view, { caller, rights }, change) ?? []))
      const authorizedBy = [
        ...sourcesOfRights(view, caller),
        ...[...stacks].map((stack) => view.byName('stack', stack)),
        ...transaction.map((change) => (change.kind === 'remove' ? view.get(change.objectKind, change.id) : undefined)),
      ]
      return proposer.propose([
        ...authorizedBy.flatMap((object) => (object ? [unchanged(object)] : [])),
        ...transaction,
      ])
    },
  }
}

/** No rules apply to an admin. But if the admin is a stored user, the write is refused if that user changes before it is applied. */
export function adminProposer(proposer: Proposer, view: StoreView, caller: Caller, clock: Clock): Proposer {
  const { identity } = caller
  if (identity.kind !== 'user') return proposer
  return {
    propose: async (transaction: Transaction): Promise<number> => {
      if (rightsOf(view, caller, clock.wallMs()).role !== 'admin')
        throw new CodedError('FORBIDDEN', `user "${identity.name}" is no admin any more`)
      const user = view.byName('user', identity.name)
      return proposer.propose(user ? [unchanged(user), ...transaction] : transaction)
    },
  }
}

function sourcesOfRights(view: StoreView, { identity, as }: Caller): readonly (StoreObject | undefined)[] {
  return [
    identity.kind === 'user' ? view.byName('user', identity.name) : undefined,
    identity.kind === 'service' ? view.get('service', identity.serviceId) : undefined,
    as === undefined ? undefined : view.byName('user', as),
  ]
}
