// Decides for which services the nodes hold new connections: those whose last serving task was stopped on purpose a moment ago, and whose
// successor may still answer in time. All of this follows from the store and the time, so a new leader continues a hold.

import { isDeepStrictEqual } from 'node:util'
import { type ConnectionHold, HOLD_MAX_MS } from '../../api/networks/data-plane.ts'
import type { Task } from '../../api/objects.ts'
import { holdsInPlannedGap } from '../../api/services/service-labels.ts'
import { isTerminal } from '../../api/spec.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { type Clock, parseTime } from '../../lib/time/clock.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { getsTraffic, isToStop } from '../tasks/serving.ts'
import { dueMs, isDown } from '../tasks/slots.ts'

type OnHold = (serviceId: string, hold: ConnectionHold | undefined) => void

/** Each caller adds one rule to every held service. */
const MAX_CALLERS = 50

export class PlannedGaps {
  readonly #view: StoreView
  readonly #clock: Pick<Clock, 'wallMs'>
  readonly #onChange: OnHold
  /** The services that have an awaited successor, with their holds. Events of other services cost nothing. */
  readonly #watched = new Map<string, ConnectionHold | undefined>()

  constructor(view: StoreView, clock: Pick<Clock, 'wallMs'>, onChange: OnHold) {
    this.#view = view
    this.#clock = clock
    this.#onChange = onChange
  }

  load(): void {
    const awaited = this.#view.list('task').filter((task) => this.#isAwaited(task))
    this.#settle(awaited.map(({ serviceId }) => serviceId))
  }

  clear(): void {
    this.#watched.clear()
  }

  /** The view must already contain the changes. */
  observe(events: readonly StoreEvent[]): void {
    this.#settle(
      events.flatMap(({ id, old, new: next }) => {
        const object = next ?? old
        if (object?.kind !== 'task') return this.#watched.has(id) ? [id] : []
        return this.#watched.has(object.serviceId) || this.#isAwaited(object) ? [object.serviceId] : []
      }),
    )
  }

  /** Call this regularly: it ends the holds whose time is over, or whose successor has lost its node. */
  expire(): void {
    this.#settle([...this.#watched.keys()])
    for (const id of this.#watched.keys())
      if (!this.#watched.get(id) && !this.#view.tasksOfService(id).some((task) => this.#isAwaited(task)))
        this.#watched.delete(id)
  }

  #settle(serviceIds: readonly string[]): void {
    if (serviceIds.length === 0) return
    const changed = new Set(serviceIds)
    const holds = new Map([...this.#watched, ...[...changed].map((id) => [id, this.#holdOf(id)] as const)])
    const awaited = [...holds.values()].flatMap((hold) => hold?.taskIds ?? []).slice(0, MAX_CALLERS)
    for (const [id, own] of holds) {
      const hold = own && this.#withCallers(own, awaited)
      if (!isDeepStrictEqual(hold, this.#watched.get(id))) this.#onChange(id, hold)
      this.#watched.set(id, hold)
    }
  }

  #withCallers({ callers: _before, ...hold }: ConnectionHold, awaited: readonly string[]): ConnectionHold {
    const callers = awaited
      .filter((id) => !hold.taskIds.includes(id))
      .flatMap((id) => this.#view.get('task', id)?.attachments ?? [])
      .flatMap(({ addresses }) => addresses.map((cidr) => cidr.split('/')[0]!))
    return callers.length > 0 ? { ...hold, callers } : hold
  }

  #holdOf(serviceId: string): ConnectionHold | undefined {
    const service = this.#view.get('service', serviceId)
    if (!service || !holdsInPlannedGap(service.spec.Labels)) return undefined
    const tasks = this.#view.tasksOfService(serviceId)
    const hasOthers = tasks.some((task) => getsTraffic(task) && !this.#isAwaited(task) && !this.#hasLostNode(task))
    return hasOthers ? undefined : holdFor(tasks.filter((task) => this.#isAwaited(task)))
  }

  /** Whether the task's turn came less than HOLD_MAX_MS ago, and nothing has gone wrong with it. */
  #isAwaited(task: Task): boolean {
    const { turnAt, heldPorts, status } = task
    // The turn is in the future if the clock was set back, or is behind that of the last leader.
    if (!turnAt || !heldPorts?.length || Math.abs(this.#clock.wallMs() - parseTime(turnAt)) >= HOLD_MAX_MS) return false
    if (isToStop(task) || this.#hasLostNode(task)) return false
    if (status.state === 'pending' && status.error !== '') return status.wait?.For === 'volume-move'
    return status.state === 'running' ? getsTraffic(task) : !isTerminal(status.state)
  }

  #hasLostNode({ nodeId }: Task): boolean {
    return nodeId !== '' && isDown(this.#view.get('node', nodeId))
  }
}

/** Each port is released separately, so that a port which the new version no longer uses does not delay the others. */
function holdFor(successors: readonly Task[]): ConnectionHold | undefined {
  const serving = successors.filter(getsTraffic)
  // A task whose ports are unknown holds no connections.
  const isAnswered = (port: number): boolean =>
    serving.some(({ status }) => status.listeningPorts?.includes(port) ?? true)
  const ordered = successors.toSorted((a, b) => dueMs(b) - dueMs(a) || compareText(a.id, b.id))
  const ports = [...new Set(ordered.flatMap(({ heldPorts = [] }) => heldPorts))].filter((port) => !isAnswered(port))
  const [last] = ordered
  return last && ports.length > 0 ? { id: last.id, taskIds: ordered.map(({ id }) => id), ports } : undefined
}
