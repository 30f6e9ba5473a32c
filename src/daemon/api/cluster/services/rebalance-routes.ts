// `/swarmd/rebalance`: moves tasks of services to the nodes where the scheduler would place them now.

import { rebalanceRequestDecoder } from '../../../../api/responses/rebalance.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { type Clock, sleep } from '../../../../lib/time/clock.ts'
import {
  beginRebalance,
  planRebalance,
  rebalanceOptions,
  rebalancePlanJson,
  rebalanceStatus,
  stopRebalance,
} from '../../../../manager/control/services/rebalance.ts'
import { ClusterMap } from '../../../../manager/placement/cluster-map.ts'
import { redactedText, wholeView } from '../../../../manager/rbac/scoped-view.ts'
import type { ServiceMoves } from '../../../../manager/rebalance/rebalance-plan.ts'
import { find } from '../../../../manager/store/lookup.ts'
import { type Call, decodeJson, sendEmpty, sendJson } from '../../http/call.ts'
import { leaderRoute, managerRoute, type Route } from '../../http/router.ts'
import type { ManagerState } from '../../node-state.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'

const SLICE_MS = 8
const PATH = '/swarmd/rebalance'

export function rebalanceRoutes(server: ServerContext): readonly Route[] {
  return [
    managerRoute(
      'GET',
      PATH,
      {
        action: 'read',
        object: 'service',
        purpose: 'Returns the progress or result of the last rebalancing of each `service`, or of all services.',
        answer: 'RebalanceStatusJson[]',
      },
      async (call, { view }) => {
        const named = call.query.getAll('service').map((input) => find(view, 'service', input))
        const services = named.length > 0 ? named : view.list('service')
        sendJson(call, 200, rebalanceStatus(view, services, server.clock.wallMs()))
      },
    ),
    leaderRoute(
      'POST',
      PATH,
      {
        action: 'operate',
        object: 'service',
        purpose:
          'Plans which tasks move to other nodes, and begins the moves unless it is a dry run. `Volumes` is for admins.',
        body: 'RebalanceRequestJson',
        answer: 'RebalancePlanJson',
      },
      (call, state) => begin(server, call, state),
    ),
    leaderRoute(
      'POST',
      `${PATH}/stop`,
      {
        action: 'operate',
        object: 'service',
        purpose: 'Stops the rebalancing of services. Running tasks stay where they are.',
        body: '{ Services }',
      },
      async (call, state) => {
        const { Services = [] } = decodeJson(call, rebalanceRequestDecoder)
        for (const service of Services) await stopRebalance(controlOf(server, state, call), service)
        sendEmpty(call, 204)
      },
    ),
  ]
}

/** Answers with a RebalancePlanJson and, unless it is a dry run, starts the moves. */
async function begin(server: ServerContext, call: Call, state: ManagerState): Promise<void> {
  const { subscribe } = state
  const request = decodeJson(call, rebalanceRequestDecoder)
  if (request.Volumes && call.rights.role !== 'admin')
    throw new CodedError('FORBIDDEN', 'only an admin may move volumes', { details: { rule: 'role' } })
  const options = rebalanceOptions(state.view, request)
  // The plan uses the unrestricted view, because the free capacity of a node depends on the tasks of all stacks.
  const view = wholeView(state.view)
  const map = new ClusterMap()
  const unsubscribe = subscribe((events) => {
    for (const event of events) map.observe(event, view)
  })
  const planned: ServiceMoves[] = []
  try {
    const slices = new Slices(server.clock, call.signal)
    for (const _ of map.build(view)) await slices.rest()
    for (const one of planRebalance(view, map, options, server.clock.wallMs())) {
      if (one) planned.push(one)
      await slices.rest()
    }
  } finally {
    unsubscribe()
  }
  if (call.signal.aborted) return
  const begun = request.DryRun ? [] : await beginRebalance(controlOf(server, state, call), options, planned)
  const plan = rebalancePlanJson(view, planned, options, begun)
  const shown = <T extends { readonly Reason: string }>(one: T): T => ({
    ...one,
    Reason: redactedText(state.view, one.Reason),
  })
  sendJson(call, 200, { ...plan, Moves: plan.Moves.map(shown), Excluded: plan.Excluded.map(shown) })
}

/** Interrupts a long computation every few milliseconds, so that other requests are served meanwhile. */
class Slices {
  readonly #clock: Clock
  readonly #signal: AbortSignal
  #startMs: number

  constructor(clock: Clock, signal: AbortSignal) {
    this.#clock = clock
    this.#signal = signal
    this.#startMs = clock.nowMs()
  }

  async rest(): Promise<void> {
    if (this.#clock.nowMs() - this.#startMs <= SLICE_MS) return
    await sleep(this.#clock, 0, this.#signal)
    this.#startMs = this.#clock.nowMs()
  }
}
