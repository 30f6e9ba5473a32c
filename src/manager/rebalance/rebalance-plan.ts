// Plans the moves of a rebalancing, and creates the record that starts it.

import type { Rebalance, Service } from '../../api/objects.ts'
import type { Random } from '../../lib/random.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { isRebalancing, rebalanceProgress } from '../orchestrator/rebalance-run.ts'
import type { ClusterMap } from '../placement/cluster-map.ts'
import { sharedFilters } from '../placement/filters.ts'
import type { StoreView } from '../store/types.ts'
import { Balance, type Move } from './rebalance-moves.ts'
import { movableTasks, obstacleOf } from './rebalance-rules.ts'

/** Maximum number of moves for one service: each move takes seconds, and nobody reads a longer plan. */
const MAX_MOVES = 1_000

export interface PlanRequest {
  /** The services to rebalance, sorted by id, because their moves are applied in that order. */
  readonly services: readonly Service[]
  /** ids of the target nodes; empty: any node */
  readonly onto: readonly string[]
  readonly volumes: boolean
  readonly nowMs: number
}

export interface ServiceMoves {
  readonly service: Service
  readonly moves: readonly Move[]
  /** why the service cannot be rebalanced now; undefined if it can */
  readonly excluded: string | undefined
}

/**
 * Yields the planned moves service by service, and undefined where the caller may pause the computation.
 * @param map the current distribution of tasks over the nodes. The planned moves are added to it.
 */
export function* planMoves(
  view: StoreView,
  map: ClusterMap,
  { services, onto, volumes, nowMs }: PlanRequest,
): Generator<ServiceMoves | undefined, void> {
  const running = view.list('service').filter(isRebalancing)
  const underWay = running.flatMap((service) => rebalanceProgress(view, service, service.rebalance, { nowMs }).underWay)
  const balance = new Balance(map, underWay)
  for (const service of services) {
    const excluded = isRebalancing(service)
      ? 'it is being rebalanced already'
      : obstacleOf(view, service, volumes)?.reason
    const moves: Move[] = []
    let tasks = excluded === undefined ? movableTasks(view, service) : []
    while (moves.length < MAX_MOVES) {
      const move = balance.next({ tasks, onto, filtersOf: (task) => sharedFilters(view, task), nowMs })
      if (!move) break
      balance.begin(move)
      tasks = tasks.filter((task) => task.id !== move.task.id)
      moves.push(move)
      yield undefined
    }
    yield { service, moves, excluded }
  }
}

export function newRebalance(
  run: Pick<Rebalance, 'cause' | 'atOnce' | 'onto' | 'volumes' | 'planned'>,
  nowMs: number,
  random: Random,
): Rebalance {
  const startedAt = formatTime(nowMs)
  const state = 'running'
  return {
    id: random.id(),
    state,
    ...run,
    startedAt,
    steppedAt: startedAt,
    waitsSince: '',
    endedAt: '',
    begun: 0,
    message: '',
  }
}
