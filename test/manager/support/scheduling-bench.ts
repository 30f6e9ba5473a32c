// The real store with the scheduler and the constraint enforcer. The test plays the orchestrator and the workers, so that it decides the
// order of events.

import type { Node, Service, Task } from '../../../src/api/objects.ts'
import type { TaskState } from '../../../src/api/spec.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { formatTime } from '../../../src/lib/time/clock.ts'
import type { Controller } from '../../../src/manager/loop/controller.ts'
import { isOverbooked } from '../../../src/manager/orchestrator/overbooked.ts'
import { Scheduler } from '../../../src/manager/scheduler/scheduler.ts'
import { Store } from '../../../src/manager/store/store.ts'
import type { Transaction } from '../../../src/manager/store/types.ts'
import { mayRun } from '../../../src/manager/tasks/slots.ts'
import { VOLUME_TIES } from '../../../src/manager/volumes/volume-ties.ts'
import { aCluster, aNode, aService, aTask, statusOf } from '../../support/objects.ts'

export class SchedulingBench {
  readonly store = new Store()
  readonly #random = new SeededRandom(1)
  readonly #due = new Set<string>()
  #scheduler = new Scheduler(VOLUME_TIES)
  #nowMs = Date.parse('2026-01-02T00:00:00Z')

  /** Each node has 4 CPUs, 2 SSDs and 3 named GPUs. */
  constructor(nodeIds: readonly string[]) {
    this.store.subscribe((events) => {
      for (const event of events) for (const key of this.#scheduler.affected(event, this.store)) this.#due.add(key)
    })
    const GenericResources = [
      { DiscreteResourceSpec: { Kind: 'ssd', Value: 2 } },
      ...['a', 'b', 'c'].map((Value) => ({ NamedResourceSpec: { Kind: 'gpu', Value } })),
    ]
    const description = { Resources: { NanoCPUs: 4e9, MemoryBytes: 8e9, GenericResources } }
    const objects = [aCluster(), ...nodeIds.map((id) => aNode(id, { description }))]
    this.#apply(objects.map((object) => ({ kind: 'create', object })))
    this.elect()
  }

  /** A new leader reads the store. */
  elect(): void {
    this.#scheduler = new Scheduler(VOLUME_TIES)
    for (const key of this.#scheduler.start(this.store)) if (key) this.#due.add(key)
  }

  task(id: string): Task {
    return this.store.get('task', id)!
  }

  addService(id: string, spec: Service['spec']): void {
    this.#apply([{ kind: 'create', object: aService(id, { spec: { Name: id, ...spec } }) }])
  }

  /** Creates a pending task and lets the scheduler work. @returns its node; empty if it got none */
  add(id: string, serviceId: string, over: Partial<Task> = {}): string {
    if (!this.store.get('service', serviceId)) this.addService(serviceId, {})
    this.#apply([{ kind: 'create', object: aTask(id, serviceId, { status: statusOf('pending'), ...over }) }])
    this.#schedule()
    return this.placeOf(id)
  }

  /** The same for a task that then runs. */
  run(id: string, serviceId: string, over: Partial<Task> = {}): string {
    const nodeId = this.add(id, serviceId, over)
    if (nodeId) this.report(id, 'running')
    return nodeId
  }

  placeOf(id: string): string {
    const { status, nodeId } = this.task(id)
    return status.state === 'pending' ? '' : nodeId
  }

  report(id: string, state: TaskState): void {
    this.#apply([{ kind: 'task-status', taskId: id, status: statusOf(state, { timestamp: formatTime(this.#nowMs) }) }])
    this.#schedule()
  }

  desire(id: string, desiredState: TaskState): void {
    const task = this.task(id)
    this.#apply([{ kind: 'update', object: { ...task, desiredState }, expectedVersion: task.meta.version }])
    this.#schedule()
  }

  changeNode(id: string, change: (node: Node) => Partial<Node>): void {
    const node = this.store.get('node', id)!
    this.#apply([{ kind: 'update', object: { ...node, ...change(node) }, expectedVersion: node.meta.version }])
    this.#schedule()
  }

  /** The ids of the assigned tasks for which the orchestrator finds no room on the node. */
  overbooked(nodeId: string): readonly string[] {
    const node = this.store.get('node', nodeId)!
    const assigned = this.store.tasksOfNode(nodeId).filter(mayRun)
    return assigned.flatMap((task) => (isOverbooked(this.store, node, task) ? task.id : []))
  }

  /** The service that was concerned first comes first. */
  #schedule(): void {
    for (const key of this.#due) {
      this.#due.delete(key)
      if (this.#reconcile(this.#scheduler, key)) this.#due.add(key)
      this.#scheduler.settled(key, this.store)
    }
  }

  /** @returns whether the controller wants another pass at once */
  #reconcile(controller: Controller, key: string): boolean {
    const nowMs = this.#nowMs
    const { transactions, requeueAtMs } = controller.reconcile(this.store, key, { nowMs, random: this.#random })
    for (const transaction of transactions) this.#apply(transaction)
    return requeueAtMs === nowMs
  }

  #apply(transaction: Transaction): void {
    const [result] = this.store.apply(this.store.index + 1, ++this.#nowMs, [transaction])
    if (result?.kind !== 'applied') throw new Error(JSON.stringify(result))
  }
}
