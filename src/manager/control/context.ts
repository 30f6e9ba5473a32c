// The context of all control API handlers, and the functions through which they write.

import type { Rights } from '../../api/rbac/rights.ts'
import { errorCode } from '../../lib/errors.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { type Findable, type Found, find } from '../store/lookup.ts'
import { proposeCurrent } from '../store/propose-current.ts'
import type { Proposer, StoreView, Transaction } from '../store/types.ts'

export interface ControlContext {
  readonly view: StoreView
  readonly proposer: Proposer
  readonly clock: Clock
  readonly random: Random
  /** the id for the object that this request creates; it is the same in every attempt, so that repeated requests create one object */
  readonly objectId: string
  /** what the attempts of one remove request remember between them; undefined if the request is attempted only once */
  readonly removal?: Removal
  /** the caller's rights, which the proposer enforces; undefined means admin rights */
  readonly rights?: Rights
}

export interface Removal {
  /**
   * Id of the object that an earlier attempt tried to remove, with unknown outcome. Later attempts remove only this
   * object.
   */
  id: string | undefined
}

/**
 * Removes the object that `input` names. If it is unknown whether the proposal was applied, `context.removal` keeps the object's id, so
 * that a repeated request never removes a newer object of the same name.
 * @param build returns the transaction that removes the object, or throws if the object cannot be removed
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
