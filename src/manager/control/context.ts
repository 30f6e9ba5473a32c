// The context of all control API handlers, and the functions through which they write.

import type { Rights } from '../../api/people/rights.ts'
import { managerRefusal } from '../../api/validation/refusal.ts'
import type { Clock } from '../../lib/clock.ts'
import { errorCode } from '../../lib/errors.ts'
import type { Random } from '../../lib/random.ts'
import type { Proposer, StoreView, Transaction } from '../store/types.ts'
import { type Findable, type Found, find } from './lookup.ts'

export interface ControlContext {
  readonly view: StoreView
  readonly proposer: Proposer
  readonly clock: Clock
  readonly random: Random
  /**
   * id for the object that this request creates: the same in every attempt, so that repeated requests create one object
   */
  readonly objectId: string
  /** shared by all attempts of a removal; undefined if there is only one attempt */
  readonly removal?: Removal
  /** the caller's; undefined: an admin's. The proposer enforces them. */
  readonly rights?: Rights
}

export interface Removal {
  /**
   * Id of the object that an earlier attempt tried to remove, with unknown outcome. Later attempts remove only this
   * object.
   */
  id: string | undefined
}

const MAX_ATTEMPTS = 20

/** Refusals that only mean that the store has changed since the transaction was built. */
const STALE = new Set([
  'OUT_OF_SEQUENCE',
  'NOT_FOUND',
  'EXISTS',
  'IN_USE',
  'NAME_CONFLICT',
  'PORT_CONFLICT',
  'ADDRESS_CONFLICT',
  'VNI_CONFLICT',
])

/**
 * Proposes the transaction that `build` makes from the current state. If the store refuses it because the state has
 * changed in the meantime, calls `build` again, which then throws Docker's error or makes a new transaction. `build`
 * returns undefined if nothing is left to do, because an earlier attempt with unknown outcome was applied.
 * @returns the log index from which on the store contains the change
 */
export async function proposeCurrent(
  context: Pick<ControlContext, 'view' | 'proposer'>,
  build: (view: StoreView) => Transaction | undefined,
): Promise<number> {
  for (let attempt = 1; ; attempt++) {
    try {
      const transaction = build(context.view)
      return transaction === undefined ? context.view.index : await context.proposer.propose(transaction)
    } catch (error) {
      const stale = STALE.has(errorCode(error) ?? '') && !isHandlers(error)
      if (!stale) throw error
      if (attempt >= MAX_ATTEMPTS) throw outOfSequence()
    }
  }
}

/**
 * Removes the object that `input` names. If the outcome is unknown, `context.removal` keeps the object's id, so that a
 * repeated request never removes a newer object of the same name.
 * @param build throws if the object cannot be removed
 */
export async function proposeRemoval<K extends Findable>(
  context: ControlContext,
  kind: K,
  input: string,
  build: (object: Found<K>, view: StoreView) => Transaction,
): Promise<void> {
  const { removal } = context
  let meant: string | undefined
  try {
    await proposeCurrent(context, (view) => {
      const { id } = removal ?? {}
      if (id !== undefined && view.get(kind, id) === undefined) return undefined
      const object = find(view, kind, id ?? input)
      meant = object.id
      return build(object, view)
    })
  } catch (error) {
    if (removal && errorCode(error) === 'PROPOSAL_UNKNOWN') removal.id = meant
    throw error
  }
}

/** Whether a handler threw the error, not the store: only errors of handlers begin with Docker's prefix. */
function isHandlers(error: unknown): boolean {
  return error instanceof Error && error.message.startsWith('rpc error:')
}

export function outOfSequence(): Error {
  return managerRefusal('UNKNOWN', 'update out of sequence')
}
