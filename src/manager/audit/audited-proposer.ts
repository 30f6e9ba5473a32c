// Adds an audit record to each transaction of a request. The store applies both or neither, so a change has exactly one record, however
// often the request is repeated and whichever leader commits it.

import {
  type AuditedObject,
  type AuditRecord,
  type IdentifiedRecord,
  storedRecord,
  userName,
} from '../../api/cluster/audit.ts'
import type { Audit } from '../../api/objects.ts'
import type { Caller } from '../../api/rbac/caller.ts'
import type { Action } from '../../api/rbac/rights.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import type { Change, Proposer, StoreView } from '../store/types.ts'
import { changedObjects, isBookkeeping } from './audited-objects.ts'

export interface AuditedRequest {
  /** the request's id, which is the same in every attempt; it consists of letters and digits */
  readonly id: string
  readonly caller: Caller
  readonly action: Action
  /** the request's method and path, with only those parameters that cannot hold a secret */
  readonly request: string
}

export interface AuditedProposerOptions {
  readonly request: AuditedRequest
  /** the whole store, including the objects that the caller may not see */
  readonly view: StoreView
  readonly clock: Pick<Clock, 'wallMs'>
  /** Called after each applied transaction. */
  readonly applied?: () => void
}

const NO_META: Audit['meta'] = { version: 0, createdAt: '', updatedAt: '' }

export function auditedProposer(
  proposer: Proposer,
  { request, view, clock, applied }: AuditedProposerOptions,
): Proposer {
  const taken = new Set<string>()
  const freeId = (): string => {
    let id = request.id
    for (let number = 2; taken.has(id) || view.get('audit', id); number++) id = `${request.id}.${number}`
    taken.add(id)
    return id
  }
  return {
    propose: async (transaction) => {
      if (transaction.some(isBookkeeping) && transaction.every((one) => one.kind === 'check' || isBookkeeping(one)))
        return proposer.propose(transaction)
      const done = doneRecord(request, changedObjects(view, transaction), clock.wallMs())
      const record = { id: freeId(), ...storedRecord(done) }
      try {
        const index = await proposer.propose([...transaction, creationOf(record)])
        applied?.()
        return index
      } catch (error) {
        taken.delete(record.id)
        throw error
      }
    },
  }
}

export function doneRecord(
  { caller, action, request }: Omit<AuditedRequest, 'id'>,
  Objects: readonly AuditedObject[],
  wallMs: number,
): AuditRecord {
  return {
    Time: formatTime(wallMs),
    User: userName(caller.identity),
    As: caller.as,
    From: caller.from,
    Node: caller.node,
    Action: action,
    Request: request,
    Objects,
    Outcome: 'done',
  }
}

export function creationOf({ id, user, topic, json }: IdentifiedRecord): Change {
  return { kind: 'create', object: { kind: 'audit', id, meta: NO_META, user, topic, json } }
}
