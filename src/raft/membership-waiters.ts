// Callers of `RaftNode.changeMembership` that wait until their change is active.

import type { CodedError } from '../lib/errors.ts'
import { isJoint } from './conf-change.ts'
import { dropped, unknown } from './proposal-tracker.ts'
import type { ConfState, Entry } from './types.ts'

interface Waiter {
  readonly index: number
  readonly term: number
  readonly deadlineMs: number
  readonly resolve: () => void
  readonly reject: (error: CodedError) => void
  applied: boolean
}

export class MembershipWaiters {
  #waiters: Waiter[] = []
  #joint = false

  add(index: number, term: number, deadlineMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiters.push({ index, term, deadlineMs, resolve, reject, applied: false })
    })
  }

  /** Call this when the active configuration has changed. */
  conf(conf: ConfState): void {
    this.#joint = isJoint(conf)
    this.#settle()
  }

  applied(entry: Entry): void {
    if (this.#waiters.length === 0) return
    for (const waiter of this.#waiters) {
      if (waiter.index !== entry.index) continue
      if (waiter.term === entry.term) waiter.applied = true
      else waiter.reject(dropped())
    }
    this.#settle()
  }

  leadershipLost(): void {
    this.#reject(() => true, unknown('this manager is no longer the leader'))
  }

  expire(nowMs: number): void {
    // Returns early, because `expire` runs at each tick, and creating the error below with its stack trace is expensive.
    if (this.#waiters.length === 0) return
    this.#reject((waiter) => waiter.deadlineMs <= nowMs, unknown('no quorum of managers answered in time'))
  }

  close(error: CodedError): void {
    this.#reject(() => true, error)
  }

  /** Resolves the callers whose change is complete. In a joint configuration, no change is complete yet. */
  #settle(): void {
    if (this.#joint) return
    for (const waiter of this.#waiters) if (waiter.applied) waiter.resolve()
    this.#waiters = this.#waiters.filter((waiter) => !waiter.applied)
  }

  #reject(which: (waiter: Waiter) => boolean, error: CodedError): void {
    for (const waiter of this.#waiters) if (which(waiter)) waiter.reject(error)
    this.#waiters = this.#waiters.filter((waiter) => !which(waiter))
  }
}
