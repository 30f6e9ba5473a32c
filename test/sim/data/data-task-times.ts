// When each task was given to its node, and when its slot ceased to exist. A node may start a task long after the cluster has moved on,
// so the checker of data holds against the cluster only what it knew at those times.

import { hasFeature } from '../../../src/api/feature-levels.ts'
import type { Service, Task } from '../../../src/api/objects.ts'
import { compareTaskStates } from '../../../src/api/spec.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'

export interface Assignment {
  readonly atMs: number
  /** the cluster's `rewinds` at that time */
  readonly rewinds: number
  /** whether the feature level then let a reader have an empty volume, if its constraints exclude the data */
  readonly allowsStandIn?: boolean
}

export class TaskTimes {
  readonly #cluster: SimulatedCluster
  readonly #assigned = new Map<string, Assignment>()
  readonly #retiredMs = new Map<string, number>()
  /** by service id */
  readonly #emptiedMs = new Map<string, number>()

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  assignment({ id }: Task): Assignment {
    return this.#assigned.get(id) ?? this.#now()
  }

  /** When the task was scaled away, lost its service or was forgotten; Infinity if it was not. */
  retiredMs({ id }: Task): number {
    return this.#retiredMs.get(id) ?? Infinity
  }

  /** When the task's service was removed or scaled to 0; Infinity if it has replicas. */
  emptiedMs({ serviceId }: Task, view: StoreView): number {
    return hasReplicas(view.get('service', serviceId)) ? Infinity : (this.#emptiedMs.get(serviceId) ?? -Infinity)
  }

  /** Returns the task if the event has assigned it. */
  observe({ id, old, new: next }: StoreEvent, view: StoreView): Task | undefined {
    if (old?.kind === 'service' && !next) for (const task of view.tasksOfService(id)) this.#retire(task.id)
    if (old?.kind === 'service' && hasReplicas(old) && !hasReplicas(view.get('service', id)))
      this.#emptiedMs.set(id, this.#cluster.clock.nowMs())
    if (next?.kind === 'task' ? next.desiredState === 'remove' : old?.kind === 'task') this.#retire(id)
    if (next?.kind !== 'task' || !isAssigned(next) || this.#assigned.has(id)) return undefined
    this.#assigned.set(id, this.#now())
    return next
  }

  rewound(view: StoreView): void {
    for (const id of this.#assigned.keys()) if (!view.get('task', id)) this.#retire(id)
    for (const task of view.list('task')) {
      if (task.desiredState !== 'remove' && view.get('service', task.serviceId)) this.#retiredMs.delete(task.id)
      if (!isAssigned(task)) {
        this.#assigned.delete(task.id)
        continue
      }
      // The new cluster hands this task out again, unless its node still has the container.
      const containers = this.#cluster.machineOf(task.nodeId)?.engine.containers() ?? []
      if (!containers.some(({ taskId }) => taskId === task.id)) this.#assigned.set(task.id, this.#now())
    }
  }

  #retire(id: string): void {
    if (!this.#retiredMs.has(id)) this.#retiredMs.set(id, this.#cluster.clock.nowMs())
  }

  #now(): Assignment {
    const { clock, rewinds } = this.#cluster
    const allowsStandIn = !hasFeature(this.#cluster.leader()?.manager?.store.cluster(), 'sharedVolumes')
    return { atMs: clock.nowMs(), rewinds, allowsStandIn }
  }
}

function hasReplicas(service: Service | undefined): boolean {
  return service !== undefined && service.spec.Mode?.Replicated?.Replicas !== 0
}

function isAssigned({ nodeId, status }: Task): boolean {
  return nodeId !== '' && compareTaskStates(status.state, 'assigned') >= 0
}
