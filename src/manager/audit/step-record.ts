// The leader changes the services of a release after the request has ended, and may not get to all of them. So each of these writes gets
// its own audit record, in the name of the user who requested the release.

import { storedRecord } from '../../api/cluster/audit.ts'
import type { Release } from '../../api/objects.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import type { StoreView, Transaction } from '../store/types.ts'
import { changedObjects } from './audited-objects.ts'
import { creationOf, doneRecord } from './audited-proposer.ts'

/** Appends an audit record to the transaction with which a release changes one service. */
export function withStepRecord(
  view: StoreView,
  { stack, number, cause, asker }: Release,
  transaction: Transaction,
  { nowMs, random }: Pick<ReconcileContext, 'nowMs' | 'random'>,
): Transaction {
  if (!asker) return transaction
  const isRollback = cause === 'rollback'
  const request = {
    caller: asker.caller,
    action: isRollback ? 'operate' : 'deploy',
    request: `POST /swarmd/stacks/${encodeURIComponent(stack)}/${isRollback ? 'rollback' : 'releases'}`,
  } as const
  const record = {
    ...doneRecord(request, changedObjects(view, transaction), nowMs),
    Release: { Number: number, Cause: cause },
  }
  return [...transaction, creationOf({ id: random.id(), ...storedRecord(record) })]
}
