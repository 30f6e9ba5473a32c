// The containers of a refused node keep running, and nobody can stop them. So a task of that node that writes data gets a successor only
// after a deliberate act: the removal of the node, a command about its volume, or a restore of the cluster.

import { dataMounts } from '../../../src/api/mounts/data-mounts.ts'
import type { Task } from '../../../src/api/objects.ts'
import { parseTime } from '../../../src/lib/time/clock.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { isRefused } from '../../../src/manager/tasks/refused-node.ts'
import { isOlder } from '../../../src/manager/tasks/slots.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

export class RefusedWriters {
  readonly #cluster: SimulatedCluster
  /** the writers that had no successor yet when their node was refused */
  #writers: readonly Task[] = []
  /** by the names of volumes: when the operator last gave a command that lets a slot go on without that data */
  readonly #decidedMs = new Map<string, number>()

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  decided(name: string): void {
    this.#decidedMs.set(name, this.#cluster.clock.wallMs())
  }

  rewound(): void {
    this.#writers = []
  }

  /** @throws {ClusterViolation} */
  observe({ id, old, new: next }: StoreEvent, view: StoreView): void {
    if (old?.kind === 'node' && isRefused(old) !== isRefused(view.get('node', id))) {
      const found = isRefused(old) ? [] : view.tasksOfNode(id).filter((task) => isLastWriter(task, view))
      this.#writers = [...this.#writers.filter(({ nodeId }) => nodeId !== id), ...found]
      if (found.some((task) => this.#runs(task))) this.#cluster.mark('floor: a refused node has a writer')
    }
    if (next?.kind !== 'task' || !isAssigned(next) || (old?.kind === 'task' && isAssigned(old))) return
    const writer = this.#writers.find(
      (task) => task.serviceId === next.serviceId && task.slot === next.slot && this.#runs(task),
    )
    if (!writer) return
    if (!this.#isGivenUp(writer))
      throw new ClusterViolation(
        'a writer on a refused node gets no successor',
        `${next.serviceName}.${next.slot} (${next.id}) is assigned, while ${writer.id} runs on ${writer.nodeId}`,
      )
    this.#cluster.mark('floor: a command gives a refused writer a successor')
  }

  #runs({ id, nodeId }: Task): boolean {
    const containers = this.#cluster.machineOf(nodeId)?.engine.containers() ?? []
    return containers.some(({ taskId, state }) => taskId === id && state === 'running')
  }

  #isGivenUp(task: Task): boolean {
    return dataMounts(task).some(({ name }) => (this.#decidedMs.get(name) ?? 0) >= parseTime(task.meta.createdAt))
  }
}

function isLastWriter(task: Task, view: StoreView): boolean {
  const hasSuccessor = view.tasksOfSlot(task.serviceId, task.slot).some((one) => isAssigned(one) && isOlder(task, one))
  const writes = task.spec.ContainerSpec?.Mounts?.some(({ ReadOnly }) => !ReadOnly) === true
  return task.slot > 0 && writes && !hasSuccessor
}

function isAssigned({ nodeId, status }: Task): boolean {
  return nodeId !== '' && status.state !== 'new' && status.state !== 'pending'
}
