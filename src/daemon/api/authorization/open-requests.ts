// Watches open requests: streams of logs and events, execs, uploads. Limits their number, and ends those of callers who have lost a right.

import { isDeepStrictEqual } from 'node:util'
import { LIMITS } from '../../../api/limits.ts'
import { holderOf } from '../../../api/rbac/caller.ts'
import { CodedError, errorMessage } from '../../../lib/errors.ts'
import type { Log } from '../../../lib/log.ts'
import { type Clock, sleep } from '../../../lib/time/clock.ts'
import type { StoreEvent, StoreView } from '../../../manager/store/types.ts'
import type { StateAccess } from '../cluster-access.ts'
import type { AuthorizedRequest } from '../http/authorized-request.ts'
import { CURRENT_MS, cutOff, isCurrent } from './is-current.ts'

export interface OpenRequestsOptions {
  readonly cluster: StateAccess
  readonly clock: Clock
  readonly log: Log
}

/** Open requests are also checked at this interval, because a certificate's expiry or a network partition causes no store event. */
const LOOK_MS = 2_000

export class OpenRequests {
  readonly #options: OpenRequestsOptions
  readonly #open = new Set<AuthorizedRequest>()
  readonly #closed = new AbortController()
  #source: { readonly view: StoreView; readonly stop: () => void } | undefined
  #isWatching = false

  constructor(options: OpenRequestsOptions) {
    this.#options = options
  }

  /**
   * Watches the request while it is served.
   * @param isRaw keeps watching after `serve` has resolved, until the connection closes
   * @throws {CodedError} TOO_MANY_REQUESTS
   */
  async during<T>(
    request: AuthorizedRequest,
    serve: (request: AuthorizedRequest) => Promise<T>,
    isRaw: boolean,
  ): Promise<T> {
    this.#requireRoom(request)
    this.#open.add(request)
    this.#follow()
    if (!this.#isWatching) void this.#watch()
    try {
      return await serve(request)
    } finally {
      if (!isRaw) this.#open.delete(request)
    }
  }

  /** Call this when this node's role may have changed. */
  refresh(): void {
    this.#follow()
    this.#end((request) => request.confirm())
  }

  close(): void {
    this.#closed.abort()
    this.#source?.stop()
  }

  #requireRoom({ caller, rights }: AuthorizedRequest): void {
    if (rights.role === 'admin' || this.#open.size < LIMITS.userRequests) return
    const holder = holderOf(caller)
    const held = [...this.#open].filter((each) => !each.connection.destroyed && holderOf(each.caller) === holder)
    if (held.length < LIMITS.userRequests) return
    throw new CodedError(
      'TOO_MANY_REQUESTS',
      `${holder} has ${LIMITS.userRequests} open requests at this manager, which is the limit: end some streams of logs, events, stats or exec`,
    )
  }

  #follow(): void {
    const state = this.#options.cluster.state()
    if (state.kind !== 'manager' || state.view === this.#source?.view || this.#closed.signal.aborted) return
    this.#source?.stop()
    const stop = state.subscribe((events) => {
      if (events.some(mayChangeRights)) this.#end((request) => request.confirm())
    })
    this.#source = { view: state.view, stop }
  }

  async #watch(): Promise<void> {
    const { cluster, clock } = this.#options
    const { signal } = this.#closed
    this.#isWatching = true
    while (this.#open.size > 0 && !signal.aborted) {
      await sleep(clock, LOOK_MS, signal)
      const hasRestricted = [...this.#open].some(({ rights }) => rights.role !== 'admin')
      const isCutOff = hasRestricted && !(await isCurrent(cluster, clock, CURRENT_MS, signal))
      this.#end((request) => {
        if (isCutOff && request.rights.role !== 'admin') throw cutOff()
        request.confirm()
      })
    }
    this.#isWatching = false
  }

  /** Closes the connection of each request for which `check` throws, and forgets the requests of closed connections. */
  #end(check: (request: AuthorizedRequest) => void): void {
    for (const request of this.#open) {
      const { connection } = request
      try {
        if (!connection.destroyed) check(request)
      } catch (error) {
        const fields = { caller: request.caller, path: request.target.path, reason: errorMessage(error) }
        this.#options.log.info(fields, 'ended a request, because its caller lost a right')
        connection.destroy()
      }
      if (connection.destroyed) this.#open.delete(request)
    }
  }
}

/**
 * Whether the event may change a caller's rights. For a service, only its removal and its labels count: the labels set its stack and the
 * role of its Docker socket. The periodic check notices all other changes.
 */
function mayChangeRights({ objectKind, old, new: next }: StoreEvent): boolean {
  if (old?.kind === 'service') return next?.kind !== 'service' || !isDeepStrictEqual(old.spec.Labels, next.spec.Labels)
  return objectKind === 'user' || objectKind === 'stack' || objectKind === 'cluster'
}
