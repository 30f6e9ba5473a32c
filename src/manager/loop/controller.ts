// The interface between KeyedLoop and its controllers. A controller decides about one key at a time, for example the id of a service: it
// says which keys an event concerns, and which transactions to propose for a key. All functions are synchronous and use only the view and
// the context, so that tests can repeat each decision.

import type { Random } from '../../lib/random.ts'
import type { Stall } from '../../lib/time/awake-clock.ts'
import type { StoreEvent, StoreView, Transaction } from '../store/types.ts'

export interface ReconcileContext {
  /** wall time in milliseconds, not monotonic time, because controllers store times that the next leader must understand */
  readonly nowMs: number
  readonly random: Random
  /** periods in which this manager's process did not run; see `endOfWatch` */
  readonly stalls?: readonly Stall[]
  /** wall time since which this manager has been the leader and its clock has not been set; see `startOfWatch` */
  readonly steadySinceMs?: number | undefined
}

export interface Decision {
  /**
   * The loop proposes all transactions at once, and each is applied or refused on its own. The key is not reconciled
   * again until all are answered.
   */
  readonly transactions: readonly Transaction[]
  /** wall time at which the key is reconciled again, even without an event */
  readonly requeueAtMs?: number | undefined
  /** The log message that the loop writes once all transactions are applied. */
  readonly done?: { readonly message: string; readonly fields: Readonly<Record<string, unknown>> }
}

export const NOTHING: Decision = { transactions: [] }

export interface Problem {
  readonly code: string
  readonly message: string
}

export interface Controller {
  readonly name: string
  /** true: `affected` also gets the events of audit records, which are half of all events while users write */
  readonly watchesAudit?: boolean
  /**
   * Yields all keys that a new leader has to reconcile, and undefined where the loop may pause. It must also reset the state that the
   * controller has kept from an earlier term.
   */
  start(view: StoreView): Iterable<string | undefined>
  /**
   * Gives the controller the function `wake`, which makes the loop reconcile a key. A controller needs it if its work can end without a
   * store event.
   */
  attach?(wake: (key: string) => void): void
  /** Returns the keys that an event concerns. Called while the store applies an entry, so it must be fast and must not throw. */
  affected(event: StoreEvent, view: StoreView): Iterable<string>
  reconcile(view: StoreView, key: string, context: ReconcileContext): Decision
  /**
   * Called when all proposals of the key's last decision are answered. `view` then contains the changes of the applied
   * ones.
   */
  settled?(key: string, view: StoreView): void
  /** Returns the transaction that shows `problem` to the user or, if `problem` is undefined, removes the problem that was shown. */
  report?(
    view: StoreView,
    key: string,
    problem: Problem | undefined,
    context: ReconcileContext,
  ): Transaction | undefined
}
