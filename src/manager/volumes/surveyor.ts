// Asks nodes for their volumes and mends the records: when a node connects, when a task with a volume starts or ends, and from time to time.

import { setMaxListeners } from 'node:events'
import { compareTaskStates } from '../../api/spec.ts'
import { dataMounts } from '../../api/volumes/mounts.ts'
import type { Inventory } from '../../api/volumes/orders.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import { Scope } from '../../lib/scope.ts'
import { proposeCurrent } from '../control/context.ts'
import type { Subscribe } from '../loop/keyed-loop.ts'
import { packChanges } from '../loop/pack-changes.ts'
import { hasEnded } from '../orchestrator/slots.ts'
import type { Proposer, StoreEvent, StoreView } from '../store/types.ts'
import { bindVolumes } from './binding.ts'
import type { NodeOrders } from './node-orders.ts'
import { parseInventory, surveyNode, unboundTasks } from './survey.ts'
import { hasVolumeRecords, trackedMounts } from './volume-users.ts'

export interface VolumeLoopOptions {
  readonly view: StoreView
  readonly subscribe: Subscribe
  readonly proposer: Proposer
  readonly orders: NodeOrders
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

const EVERY_MS = 600_000
const SIZE_AGE_MS = 3_600_000
/** The events of one moment share a survey. */
const GATHER_MS = 200
const RETRY_MS = 2_000
const AT_ONCE = 8

export class Surveyor {
  readonly #options: VolumeLoopOptions
  readonly #due = new Set<string>()
  readonly #asking = new Set<string>()

  constructor(options: VolumeLoopOptions) {
    this.#options = options
  }

  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { view, subscribe, clock } = this.#options
    const scope = new Scope(signal)
    setMaxListeners(0, scope.signal)
    const unsubscribe = subscribe((events) => {
      for (const event of events) for (const nodeId of concernedNodes(view, event)) this.#due.add(nodeId)
      this.#askDue(scope)
    })
    while (!signal.aborted) {
      for (const { id } of view.list('node')) this.#due.add(id)
      this.#askDue(scope)
      await sleep(clock, EVERY_MS, signal)
    }
    unsubscribe()
    await scope.close()
  }

  /** Brings the node's records up to date. Returns undefined if the node is not ready, or takes no orders. */
  async survey(nodeId: string, maxSizeAgeMs: number, signal: AbortSignal): Promise<Inventory | undefined> {
    const { view, proposer, orders, clock, random } = this.#options
    for (const task of unboundTasks(view, nodeId)) {
      await proposeCurrent(this.#options, () =>
        unboundTasks(view, nodeId).some(({ id }) => id === task.id)
          ? bindVolumes(view, task, nodeId, { nowMs: clock.wallMs(), random }).changes
          : undefined,
      )
    }
    const node = view.get('node', nodeId)
    if (node?.status.state !== 'ready' || node.description.VolumeProblem === undefined) return undefined
    const askedIndex = view.index
    const inventory = parseInventory(await orders.call(nodeId, { kind: 'list', maxSizeAgeMs }, signal))
    const { changes, isOutdated } = surveyNode(view, nodeId, inventory, askedIndex, { nowMs: clock.wallMs(), random })
    const results = await Promise.allSettled(
      packChanges(changes.map((change) => [change])).map((part) => proposer.propose(part)),
    )
    if (isOutdated || results.some(({ status }) => status === 'rejected')) this.#due.add(nodeId)
    return inventory
  }

  #askDue(scope: Scope): void {
    if (!hasVolumeRecords(this.#options.view)) return
    for (const nodeId of this.#due) {
      if (this.#asking.size >= AT_ONCE) return
      if (this.#asking.has(nodeId)) continue
      this.#asking.add(nodeId)
      scope.spawn('survey', async (signal) => {
        await this.#ask(nodeId, signal)
        this.#asking.delete(nodeId)
        this.#askDue(scope)
      })
    }
  }

  async #ask(nodeId: string, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    await sleep(clock, GATHER_MS, signal)
    this.#due.delete(nodeId)
    try {
      await this.survey(nodeId, SIZE_AGE_MS, signal)
    } catch (error) {
      log.debug({ nodeId, err: errorMessage(error) }, 'could not list the volumes of a node, will try again')
      await sleep(clock, RETRY_MS, signal)
      this.#due.add(nodeId)
    }
  }
}

function concernedNodes(view: StoreView, { old, new: next }: StoreEvent): readonly string[] {
  if (next?.kind === 'cluster') return view.list('node').map(({ id }) => id)
  if (next?.kind === 'node' && old?.kind === 'node') {
    const isSame =
      old.status.state === next.status.state && old.description.VolumeProblem === next.description.VolumeProblem
    return isSame ? [] : [next.id]
  }
  if (next?.kind === 'task' && old?.kind === 'task' && next.nodeId && old.status.state !== next.status.state) {
    const isPrepared = compareTaskStates(next.status.state, 'ready') >= 0
    return isPrepared && trackedMounts(view, next).length > 0 ? [next.nodeId] : []
  }
  if (next?.kind === 'service' && old?.kind === 'service' && old.specVersion !== next.specVersion) {
    return view
      .tasksOfService(next.id)
      .flatMap((task) => (task.nodeId && !hasEnded(task) && dataMounts(task).length > 0 ? [task.nodeId] : []))
  }
  if (next?.kind === 'volume' && old?.kind === 'volume') {
    if (next.leftBehind.length < old.leftBehind.length)
      return [next.nodeId, ...old.leftBehind.map(({ nodeId }) => nodeId)]
    if (next.problem && next.problem.at !== old.problem?.at) return [next.nodeId]
  }
  return []
}
