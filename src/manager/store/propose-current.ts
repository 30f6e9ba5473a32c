// Retries a proposal as long as the store refuses it only because the state has changed in the meantime.

import { managerRefusal } from '../../api/validation/refusal.ts'
import { errorCode } from '../../lib/errors.ts'
import type { Proposer, StoreView, Transaction } from './types.ts'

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
  context: { readonly view: StoreView; readonly proposer: Proposer },
  build: (view: StoreView) => Transaction | undefined,
): Promise<number> {
  for (let attempt = 1; ; attempt++) {
    try {
      const transaction = build(context.view)
      return transaction === undefined ? context.view.index : await context.proposer.propose(transaction)
    } catch (error) {
      const stale = STALE.has(errorCode(error) ?? '') && !isApiRefusal(error)
      if (!stale) throw error
      if (attempt >= MAX_ATTEMPTS) throw outOfSequence()
    }
  }
}

/** Whether `build` threw the error, and not the store: only the API's own refusals begin with Docker's prefix `rpc error:`. */
function isApiRefusal(error: unknown): boolean {
  return error instanceof Error && error.message.startsWith('rpc error:')
}

export function outOfSequence(): Error {
  return managerRefusal('UNKNOWN', 'update out of sequence')
}
