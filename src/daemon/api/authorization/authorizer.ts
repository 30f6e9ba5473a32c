// The API's only entry point. All requests pass here, also upgraded and hijacked ones, whether a route, an engine or another node answers.

import type { Rights } from '../../../api/rbac/rights.ts'
import { httpStatus } from '../../../api/responses/error-status.ts'
import { CodedError, errorCode, errorMessage } from '../../../lib/errors.ts'
import type { Log } from '../../../lib/log.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import { adminProposer, guardedProposer } from '../../../manager/rbac/guarded-proposer.ts'
import { requireAction } from '../../../manager/rbac/require-action.ts'
import { scopedView, visibleView } from '../../../manager/rbac/scoped-view.ts'
import type { StateAccess } from '../cluster-access.ts'
import type { AuthorizedRequest, IncomingRequest } from '../http/authorized-request.ts'
import type { RoutedRequest } from '../http/router.ts'
import type { ManagerState } from '../node-state.ts'
import { requireRightsUnchanged, rightsFor, skipsRoleCheck } from './admission.ts'
import { CURRENT_MS, cutOff, isCurrent } from './is-current.ts'
import { OpenRequests } from './open-requests.ts'
import type { RequestTable } from './request-table.ts'
import { type Outcome, Trail, type TrailOptions } from './trail.ts'

export interface AuthorizerOptions extends TrailOptions {
  readonly table: RequestTable
  readonly cluster: StateAccess
  readonly log: Log
}

type Entered = Omit<RoutedRequest, 'rights' | 'state' | 'confirm' | 'require'> & { readonly trail: Trail }

/**
 * How long an admin's request waits for this manager's store to be up to date. After that, it is authorized from the possibly stale store,
 * so that admins can repair a cluster that has no quorum.
 */
const ADMIN_WAIT_MS = 1_000

export class Authorizer {
  readonly #options: AuthorizerOptions
  readonly #open: OpenRequests

  constructor(options: AuthorizerOptions) {
    this.#options = options
    this.#open = new OpenRequests(options)
  }

  /**
   * Looks up the request in the request table, checks its caller's role, and calls `serve`.
   * @param serve resolves with the status of the response: when the response has ended, or when the connection has become a raw stream
   * @param options.isRaw the request lasts as long as its connection
   * @throws {CodedError} FORBIDDEN, NO_LEADER, NOT_MANAGER, TOO_MANY_REQUESTS, and the errors of `serve`
   */
  async enter(
    incoming: IncomingRequest,
    serve: (authorized: RoutedRequest) => Promise<number>,
    { isRaw = false } = {},
  ): Promise<void> {
    // The spread comes last for speed: if an object literal begins with a spread, V8 creates new hidden classes for the fields after it.
    const { name, id, route } = this.#options.table.find(incoming.method, incoming.target.path)
    const named = { name, id, route, ...incoming }
    const request: Entered = { trail: new Trail(named, this.#options), ...named }
    try {
      if (needsCurrentStore(request)) await this.#awaitCurrentStore(request)
      const authorized = this.#admit(request)
      const status = await (needsRightsWatch(authorized)
        ? this.#open.during(authorized, () => serve(authorized), isRaw)
        : serve(authorized))
      this.#ended(request, { kind: 'answered', status })
    } catch (error) {
      this.#ended(request, { kind: 'thrown', error })
      throw error
    }
  }

  /** Call this when this node's role may have changed. */
  refresh(): void {
    this.#open.refresh()
  }

  close(): void {
    this.#open.close()
  }

  async #awaitCurrentStore(request: Entered): Promise<void> {
    const { cluster, clock } = this.#options
    if (cluster.state().kind !== 'manager' || (await isCurrent(cluster, clock, ADMIN_WAIT_MS))) return
    if (this.#rights(request).role === 'admin') return
    if (!(await isCurrent(cluster, clock, CURRENT_MS - ADMIN_WAIT_MS))) throw cutOff()
  }

  #rights(request: Entered): Rights {
    const { cluster, clock } = this.#options
    return rightsFor(request, cluster.state(), clock.wallMs())
  }

  #admit(request: Entered): RoutedRequest {
    const rights = this.#rights(request)
    requireAction(request.caller, rights, request.name.action, { path: request.name.path })
    const checks = skipsRoleCheck(request) ? [] : [() => requireRightsUnchanged(request, rights, this.#rights(request))]
    const authorized: RoutedRequest = {
      rights,
      state: () => {
        const state = this.#options.cluster.state()
        return state.kind === 'manager' ? requestState(state, authorized, this.#options.clock) : state
      },
      confirm: () => {
        for (const check of checks) check()
      },
      require: (check) => {
        check()
        checks.push(check)
      },
      ...request,
    }
    return authorized
  }

  /** Records and logs the outcome of a request. Called exactly once for each request. */
  #ended({ method, target, caller, trail }: Entered, outcome: Outcome): void {
    trail.end(outcome)
    if (outcome.kind === 'answered') return
    const { log } = this.#options
    const { error } = outcome
    const fields = { method, path: target.path, caller, code: errorCode(error), error: errorMessage(error) }
    if (httpStatus(error) === 500 && !(error instanceof CodedError)) {
      log.error({ ...fields, stack: error instanceof Error ? error.stack : undefined }, 'API request failed')
    } else log.debug(fields, 'API request refused')
  }
}

/**
 * Whether this manager's store must be up to date before the request is authorized. A forwarded request need not wait, because the follower
 * has waited already. A ping need not wait, because it requires no rights.
 */
function needsCurrentStore(request: Entered): boolean {
  const { via, name, caller } = request
  return via === 'client' && !skipsRoleCheck(request) && (name.object !== 'api' || caller.as !== undefined)
}

/**
 * Whether the request must be watched, so that it ends when its caller loses a right. Writes for the leader are not watched: they are
 * checked again just before they run, and admins who lower their own role must still get the answer.
 */
function needsRightsWatch(authorized: RoutedRequest): boolean {
  return !skipsRoleCheck(authorized) && (authorized.route?.place !== 'leader' || authorized.method === 'GET')
}

/** Builds the state through which a request reads and changes the cluster. Handlers have no other access to the store. */
function requestState(state: ManagerState, request: AuthorizedRequest, clock: Clock): ManagerState {
  const view = (['read', 'logs'].includes(request.name.action) ? scopedView : visibleView)(state.view, request.rights)
  const subscribe = state.subscribe
  const proposer = request.trail.proposer(state, (audited) =>
    (request.rights.role === 'admin' ? adminProposer : guardedProposer)(audited, state.view, request.caller, clock),
  )
  return { ...state, view, subscribe, proposer }
}
