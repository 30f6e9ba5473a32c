// Why a task should leave. Nothing here stops a task: rules.ts chooses the moment.

import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import type { MoveReason, Node, Service, Task, Volume } from '../../api/objects.ts'
import { leavesForJoiner } from '../scheduler/joiner-needs.ts'
import type { StoreView } from '../store/types.ts'
import { nodeSuitsTask, type StoredConstraint, serviceConstraints, unmetConstraint } from '../tasks/constraint.ts'
import { isRunningMigration } from '../tasks/migrations.ts'
import { joinersOf } from '../tasks/pods.ts'
import type { ServerGap } from '../tasks/server-gap.ts'
import { serviceKind } from '../tasks/service-settings.ts'
import { hasClients } from '../tasks/serving.ts'
import { hasEnded, isLive, isRunning, mayRun } from '../tasks/slots.ts'
import { isOverbooked } from './overbooked.ts'
import type { VolumeTies } from './service-ties.ts'

export type Reason = MoveReason | { readonly kind: 'update' }

/** Whether the task waits for no turn. */
export function isUrgent(reason: Reason): boolean {
  return reason.kind === 'release' || reason.kind === 'step' || (reason.kind === 'volume' && reason.isUrgent === true)
}

/** Create one instance per service and pass. */
export class MoveReasons {
  readonly #view: StoreView
  readonly #service: Service
  readonly #volumes: VolumeTies
  readonly #gap: ServerGap
  readonly #constraints: readonly StoredConstraint[]
  readonly #known = new Map<Task, MoveReason | undefined>()
  #joiners: readonly Service[] | undefined

  constructor(view: StoreView, service: Service, volumes: VolumeTies, gap: ServerGap) {
    this.#gap = gap
    this.#view = view
    this.#service = service
    this.#volumes = volumes
    this.#constraints = serviceConstraints(service.spec)
  }

  /** The most pressing reason, apart from an update. */
  of(task: Task): MoveReason | undefined {
    if (!this.#known.has(task)) this.#known.set(task, this.#find(task))
    return this.#known.get(task)
  }

  #find(task: Task): MoveReason | undefined {
    const { leaving } = task
    if (!isLive(task)) return leaving?.kind === 'release' ? leaving : undefined
    const step = task.desiredState === 'ready' || hasEnded(task) ? undefined : this.#gap.stepFor(task)
    if (step) return { kind: 'step', detail: `the step ${step.serviceName} may start a database server on its data` }
    const node = this.#view.get('node', task.nodeId)
    const reason = node && (this.#ofVolume(task) ?? this.#ofNode(task, node) ?? this.#ofRebalancing(task))
    // The task of a `pre_start` step has its rules in jobs.ts.
    return reason && (task.standsFor || !isRunningMigration(this.#view, task)) ? reason : undefined
  }

  #ofVolume(task: Task): MoveReason | undefined {
    const { leaving } = task
    if (leaving?.kind !== 'volume') return undefined
    if (leaving.moveId === undefined) return leaving
    const volume = movingVolume(this.#view, leaving.moveId)
    if (!volume) return undefined
    // The data moves only when all its tasks have ended. A replica that is down for that would wait for a turn that it holds itself.
    const hasBegun = partnersOf(this.#view, task).some(
      (one) =>
        (one.leaving?.kind === 'volume' && one.leaving.isUrgent) ||
        (one.serviceId === task.serviceId && one.slot !== task.slot && !isRunning(one)),
    )
    const isAwaited = volume.slots.some(({ service, slot }) => {
      const live = service === task.serviceName ? this.#view.tasksOfSlot(task.serviceId, slot).filter(isLive) : []
      return live.length > 0 && live.every(({ nodeId }) => nodeId === '')
    })
    return hasBegun || isAwaited ? { ...leaving, isUrgent: true } : leaving
  }

  #ofNode(task: Task, node: Node): MoveReason | undefined {
    const { Availability = 'active' } = node.spec
    if (Availability === 'drain')
      return this.#outlastsDrain(task) ? undefined : { kind: 'drain', detail: `node ${node.id} is drained` }
    if (!mayRun(task)) return undefined
    const misfit = Availability === 'active' ? this.#misfit(task, node) : undefined
    if (misfit) return this.#followsOwner(task) ? undefined : misfit
    const joiners = this.#joinerServices()
    return joiners.length > 0 && leavesForJoiner(this.#view, joiners, task, this.#volumes)
      ? { kind: 'joiner', detail: `a service that shares its network cannot run on node ${node.id}` }
      : undefined
  }

  /** A task runs on while its volumes or those of its joiners are copied, and a joiner until the task that it has joined leaves. */
  #outlastsDrain(task: Task): boolean {
    if (task.joinedTaskId !== undefined) return !isBeforeTurn(task)
    if (task.status.state !== 'running' && !hasClients(task)) return false
    const joined = this.#joinerServices()
      .flatMap(({ id }) => this.#view.tasksOfService(id))
      .filter((one) => one.joinedTaskId === task.id && hasClients(one))
    return [task, ...joined].some((one) => this.#volumes.leavesWithVolumes(this.#view, one))
  }

  #misfit(task: Task, node: Node): MoveReason | undefined {
    // The service's constraints count, not the task's: an update of the placement alone keeps the tasks whose nodes meet it.
    const unmet = unmetConstraint(node, this.#constraints)
    if (unmet !== undefined && !this.#awaitsUpdate(task, node))
      return { kind: 'label', detail: `node ${node.id} no longer meets constraints (${unmet})` }
    return isOverbooked(this.#view, node, task)
      ? { kind: 'room', detail: `node ${node.id} no longer has the resources that the task has reserved` }
      : undefined
  }

  /** Whether the node violates only constraints that an update has added. Unlike a move, an update never stops a task that fits nowhere. */
  #awaitsUpdate(task: Task, node: Node): boolean {
    const state = this.#service.updateStatus?.State
    return (
      serviceKind(this.#service.spec) === 'replicated' &&
      state !== 'completed' &&
      state !== 'rollback_completed' &&
      nodeSuitsTask(node, task)
    )
  }

  #followsOwner({ joinedTaskId = '' }: Task): boolean {
    const owner = this.#view.get('task', joinedTaskId)
    const service = owner && this.#view.get('service', owner.serviceId)
    if (!owner || !service) return false
    return !isLive(owner) || new MoveReasons(this.#view, service, this.#volumes, this.#gap).of(owner) !== undefined
  }

  /** A rebalancing makes one attempt for a task. */
  #ofRebalancing({ id, serviceId, slot, leaving }: Task): MoveReason | undefined {
    const { rebalance } = this.#service
    if (rebalance?.state !== 'running') return undefined
    const made = this.#view
      .tasksOfSlot(serviceId, slot)
      .filter(({ origin }) => origin?.rebalanceId === rebalance.id && origin.predecessorId === id)
    const coming = made.find((one) => isLive(one) && !hasEnded(one))
    // In the stored state of an earlier version, the old task has no note of its successor.
    if (coming)
      return {
        kind: 'rebalance',
        rebalanceId: rebalance.id,
        toNodeId: coming.nodeId,
        detail: coming.origin?.detail ?? '',
      }
    const isAsked = leaving?.kind === 'rebalance' && leaving.rebalanceId === rebalance.id
    return isAsked && leaving.waitsFor !== 'successor' && made.length === 0 ? leaving : undefined
  }

  #joinerServices(): readonly Service[] {
    this.#joiners ??= joinersOf(this.#view, this.#service)
    return this.#joiners
  }
}

/** A volume of the move; undefined if the move is over. */
export function movingVolume(view: StoreView, moveId: string): Volume | undefined {
  return view.list('volume').find(({ move }) => move?.id === moveId)
}

/** The other tasks that the same move of volumes has asked to leave. */
export function partnersOf(view: StoreView, task: Task): readonly Task[] {
  const moveOf = ({ leaving }: Task): string | undefined => (leaving?.kind === 'volume' ? leaving.moveId : undefined)
  const moveId = moveOf(task)
  return moveId === undefined
    ? []
    : view.tasksOfNode(task.nodeId).filter((one) => one.id !== task.id && moveOf(one) === moveId)
}
