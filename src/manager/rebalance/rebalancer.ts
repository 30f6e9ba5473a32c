// Applies rebalancings: starts moves up to the limit of simultaneous moves, and ends a rebalancing when no move improves the distribution
// or a move has failed. A move only asks a task to leave for another node, and the orchestrator replaces it in its turn. All state is in
// the store. The controller has a single key, because one pass handles all rebalancings.

import type { Rebalance, Service, Task } from '../../api/objects.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { type Controller, type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import { packChanges } from '../loop/pack-changes.ts'
import { endOfWatch } from '../loop/waits.ts'
import {
  isRebalancing,
  type MoveUnderWay,
  moveOrder,
  type RebalanceProgress,
  rebalanceProgress,
} from '../orchestrator/rebalance-run.ts'
import { ClusterMap } from '../placement/cluster-map.ts'
import { sharedFilters } from '../placement/filters.ts'
import { type Change, type StoreEvent, type StoreView, updateTo } from '../store/types.ts'
import { askToLeave } from '../tasks/leaving.ts'
import { updateSettings } from '../tasks/service-settings.ts'
import { withMove } from '../volumes/moves/moves.ts'
import { Balance, type Move } from './rebalance-moves.ts'
import { movableTasks, obstacleOf } from './rebalance-rules.ts'
import { carriedVolumes, movingVolume, volumeFailure } from './rebalance-volumes.ts'

const KEY = 'cluster'
/**
 * A rebalancing ends if one of its moves takes longer than this. It also ends if the service is not ready for moves for longer than this,
 * for example because a replica does not run. Otherwise it could block other rebalancings forever.
 */
const NO_PROGRESS_MS = 300_000
/**
 * A rebalancing normally moves each task at most once. If it has made more than two moves per task plus this number, something else is
 * moving the tasks back, and the rebalancing ends.
 */
const SPARE_MOVES = 10

type Rebalanced = Service & { readonly rebalance: Rebalance }

export class Rebalancer implements Controller {
  readonly name = 'rebalancer'
  readonly #active = new Set<string>()
  /** The distribution of tasks over the nodes. It is built when a rebalancing needs it, and then kept up to date with events. */
  #map: ClusterMap | undefined;

  *start(view: StoreView): Iterable<string | undefined> {
    this.#active.clear()
    this.#map = undefined
    for (const [at, service] of view.list('service').entries()) {
      if (isRebalancing(service)) this.#active.add(service.id)
      else if (at % 100 === 0) yield undefined
    }
    yield KEY
  }

  *affected(event: StoreEvent, view: StoreView): Iterable<string> {
    const { objectKind, id, new: next, old } = event
    this.#map?.observe(event, view)
    if (objectKind === 'service') {
      const isActive = next?.kind === 'service' && isRebalancing(next)
      if (isActive) this.#active.add(id)
      if (isActive || this.#active.delete(id)) yield KEY
    } else if (this.#active.size === 0) return
    else if (objectKind === 'node' || objectKind === 'volume') yield KEY
    else if (objectKind === 'task') {
      const task = next ?? old
      if (task?.kind === 'task' && this.#active.has(task.serviceId)) yield KEY
    }
  }

  reconcile(view: StoreView, _key: string, context: ReconcileContext): Decision {
    const services = [...this.#active].flatMap((id) => view.get('service', id) ?? []).filter(isRebalancing)
    if (services.length === 0) {
      this.#map = undefined
      return NOTHING
    }
    const pass = new Pass(view, context, () => {
      this.#map ??= ClusterMap.of(view)
      return this.#map
    })
    for (const service of services.toSorted(byTurn)) pass.look(service)
    return pass.decision()
  }
}

function byTurn(a: Rebalanced, b: Rebalanced): number {
  return compareText(a.rebalance.startedAt, b.rebalance.startedAt) || compareText(a.id, b.id)
}

/** One pass over all rebalancings, which handles the oldest rebalancing first. */
class Pass {
  readonly #view: StoreView
  readonly #context: ReconcileContext
  readonly #map: () => ClusterMap
  readonly #waiting: { readonly service: Rebalanced; readonly account: RebalanceProgress }[] = []
  readonly #units: (readonly Change[])[] = []
  readonly #underWay: MoveUnderWay[] = []
  #places = 0
  #requeueAtMs = Number.POSITIVE_INFINITY

  constructor(view: StoreView, context: ReconcileContext, map: () => ClusterMap) {
    this.#view = view
    this.#context = context
    this.#map = map
  }

  look(service: Rebalanced): void {
    const run = service.rebalance
    const account = rebalanceProgress(this.#view, service, run, this.#context)
    const { underWay, failure, nextCheckMs } = account
    const message = failure ?? volumeFailure(this.#view, service, run) ?? this.#stuck(run, account)
    if (message !== undefined) {
      this.#end(service, 'stopped', message)
      return
    }
    this.#places += underWay.length
    this.#underWay.push(...underWay)
    if (nextCheckMs !== undefined) this.#requeueAt(nextCheckMs)
    // While a volume of the service moves, only count that as a move in progress. The volume's move replaces the task by itself, and has no
    // time limit.
    if (movingVolume(this.#view, service)) this.#places++
    else this.#waiting.push({ service, account })
  }

  decision(): Decision {
    let balance: Balance | undefined
    try {
      this.#beginMoves(() => {
        balance ??= new Balance(this.#map(), this.#underWay)
        return balance
      })
    } finally {
      balance?.release()
    }
    const requeueAtMs = Number.isFinite(this.#requeueAtMs) ? this.#requeueAtMs : undefined
    return { transactions: this.#units.flatMap((unit) => packChanges([unit])), requeueAtMs }
  }

  #beginMoves(balance: () => Balance): void {
    for (const { service, account } of this.#waiting) {
      if (this.#places >= service.rebalance.atOnce) continue
      const moving = account.underWay.map(({ task }) => task.slot)
      const obstacle = obstacleOf(this.#view, service, service.rebalance.volumes, moving)
      if (obstacle?.kind === 'never') this.#end(service, 'stopped', obstacle.reason)
      else if (obstacle) this.#wait(service, obstacle.reason)
      else this.#begin(service, account, balance())
    }
  }

  #requeueAt(atMs: number): void {
    this.#requeueAtMs = Math.min(this.#requeueAtMs, atMs)
  }

  /**
   * If a move takes too long, returns a text that says so, and the rebalancing has to end. Otherwise returns undefined.
   */
  #stuck(run: Rebalance, { underWay }: RebalanceProgress): string | undefined {
    const slow = underWay.find(({ stage }) => stage !== 'watching')
    if (!slow) return undefined
    const endMs = endOfWatch(parseTime(run.steppedAt), NO_PROGRESS_MS, this.#context)
    if (endMs > this.#context.nowMs) {
      this.#requeueAt(endMs)
      return undefined
    }
    const { task, stage } = slow
    const what = stage === 'starting' ? `is still ${task.status.state}` : 'waits for the previous task to stop'
    return `task ${task.id} (${task.serviceName}.${task.slot}) ${what} after ${NO_PROGRESS_MS / 60_000} minutes`
  }

  #wait(service: Rebalanced, reason: string): void {
    const { nowMs } = this.#context
    const { waitsSince } = service.rebalance
    if (waitsSince === '') {
      this.#write(service, { waitsSince: formatTime(nowMs) })
      this.#requeueAt(nowMs + NO_PROGRESS_MS)
      return
    }
    const endMs = endOfWatch(parseTime(waitsSince), NO_PROGRESS_MS, this.#context)
    if (endMs <= nowMs) this.#end(service, 'stopped', `${reason}, for ${NO_PROGRESS_MS / 60_000} minutes`)
    else this.#requeueAt(endMs)
  }

  #begin(service: Rebalanced, { underWay }: RebalanceProgress, balance: Balance): void {
    const { rebalance: run } = service
    const { nowMs, random } = this.#context
    const filtersOf = (task: Task) => sharedFilters(this.#view, task)
    let tasks = movableTasks(this.#view, service)
    if (run.begun > 2 * tasks.length + SPARE_MOVES) {
      this.#end(service, 'stopped', `${run.begun} moves have not spread it evenly: something moves its tasks back`)
      return
    }
    const changes: Change[] = []
    let begun = 0
    // Start no more moves than can run: a waiting move would count against the limit that all services share.
    const parallelism =
      moveOrder(service) === 'stop-first' ? updateSettings(service.spec.UpdateConfig).parallelism : Infinity
    const turns = parallelism - underWay.filter(({ stage }) => stage === 'starting').length
    while (this.#places < run.atOnce && begun < turns) {
      const move = balance.next({ tasks, onto: run.onto, filtersOf, nowMs })
      if (!move) break
      const carried = carriedVolumes(this.#view, move.task, move.toNodeId)
      balance.begin(move)
      tasks = tasks.filter((task) => task.id !== move.task.id)
      changes.push(
        ...(carried
          ? withMove(carried, { id: random.id(), toNodeId: move.toNodeId, cause: 'rebalance', phase: 'copying' })
          : [this.#asked(service, move)]),
      )
      begun++
      this.#places++
      if (carried) break
    }
    if (begun > 0) {
      this.#write(service, { begun: run.begun + begun, steppedAt: formatTime(nowMs), waitsSince: '' }, ...changes)
    } else if (underWay.length === 0) this.#end(service, 'completed', '')
  }

  #asked({ rebalance }: Rebalanced, { task, toNodeId, reason: detail }: Move): Change {
    const reason = { kind: 'rebalance', rebalanceId: rebalance.id, toNodeId, detail } as const
    return askToLeave(this.#view.get('task', task.id)!, reason, this.#context.nowMs)
  }

  #end(service: Rebalanced, state: 'completed' | 'stopped', message: string): void {
    this.#write(service, { state, message, waitsSince: '', endedAt: formatTime(this.#context.nowMs) })
  }

  #write(service: Rebalanced, change: Partial<Rebalance>, ...together: readonly Change[]): void {
    this.#units.push([updateTo({ ...service, rebalance: { ...service.rebalance, ...change } }), ...together])
  }
}
