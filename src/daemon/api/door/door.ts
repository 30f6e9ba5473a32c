// The one way into the API. Plain, upgraded and hijacked requests pass here, whoever answers them: a route, an engine or another node.

import { httpStatus } from '../../../api/error-status.ts'
import { ADMIN } from '../../../api/people/rights.ts'
import { CodedError, errorCode, errorMessage } from '../../../lib/errors.ts'
import type { Log } from '../../../lib/log.ts'
import type { StateAccess } from '../access/state-access.ts'
import type { Arrival } from './arrival.ts'
import type { RequestTable } from './request-table.ts'
import { type Outcome, Trail, type TrailOptions } from './trail.ts'
import type { Visit } from './visit.ts'
import { visitState } from './visit-state.ts'

export interface DoorOptions extends TrailOptions {
  readonly table: RequestTable
  readonly cluster: StateAccess
  readonly log: Log
}

type Entered = Omit<Visit, 'rights' | 'state'>

export class Door {
  readonly #options: DoorOptions

  constructor(options: DoorOptions) {
    this.#options = options
  }

  /**
   * Names the request and has it served.
   * @param serve resolves with the status of the response: when that has ended, or when the connection has become a raw stream
   * @throws the errors of `serve`
   */
  async enter(arrival: Arrival, serve: (visit: Visit) => Promise<number>): Promise<void> {
    const named = { ...arrival, ...this.#options.table.find(arrival.method, arrival.target.path) }
    const request: Entered = { ...named, trail: new Trail(named, this.#options) }
    try {
      const status = await serve(this.#admit(request))
      this.#ended(request, { kind: 'answered', status })
    } catch (error) {
      this.#ended(request, { kind: 'thrown', error })
      throw error
    }
  }

  #admit(request: Entered): Visit {
    const { cluster } = this.#options
    const visit: Visit = {
      ...request,
      rights: ADMIN,
      state: () => {
        const state = cluster.state()
        return state.kind === 'manager' ? visitState(state, visit) : state
      },
    }
    return visit
  }

  /** Every request ends here, once. */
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
