// A wanted task that has not started after ten seconds has a reason, and the machines bear it out. Call it only while no fault is active.

import type { Task } from '../../../src/api/objects.ts'
import type { TaskWait } from '../../../src/api/observe/task-wait.ts'
import { lastingWait } from '../../../src/manager/diagnosis/start-wait.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { isStarting, mayRun } from '../../../src/manager/tasks/slots.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

const UNEXPLAINED_MS = 10_000
/** A longer time between two looks means faults or no leader, and the count begins again. */
const GAP_MS = 3_000

export class WaitReasons {
  readonly #cluster: SimulatedCluster
  /** by task id: since when the task has had no true reason */
  #unexplained: ReadonlyMap<string, number> = new Map()
  #lookedAtMs = 0

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  /** @throws {ClusterViolation} */
  look(view: StoreView): void {
    const { clock } = this.#cluster
    const nowMs = clock.nowMs()
    const before = nowMs - this.#lookedAtMs > GAP_MS ? undefined : this.#unexplained
    const unexplained = new Map<string, number>()
    for (const task of view.list('task').filter(isStarting)) {
      const wait = lastingWait(view, task, clock.wallMs())
      if (wait && this.#isTrue(view, task, wait)) {
        this.#cluster.mark(`a task waits for: ${wait.For}`)
        continue
      }
      const sinceMs = before?.get(task.id) ?? nowMs
      unexplained.set(task.id, sinceMs)
      if (nowMs - sinceMs >= UNEXPLAINED_MS)
        throw new ClusterViolation(
          'every wait has a name',
          `${task.id} is ${task.status.state}, is to be ${task.desiredState}, and waits for ${JSON.stringify(wait)}`,
        )
    }
    this.#unexplained = unexplained
    this.#lookedAtMs = nowMs
  }

  #isTrue(view: StoreView, task: Task, wait: TaskWait): boolean {
    const engine = this.#cluster.machineOf(task.nodeId)?.engine
    const stateOf = (id: string | undefined) => engine?.containers().find(({ taskId }) => taskId === id)?.state
    switch (wait.For) {
      // Without faults, these are over in a moment. If one lasts, it hides the real reason.
      case 'scheduler':
      case 'container':
      case 'leader':
        return false
      // These machines lose no disk.
      case 'disk':
        return false
      case 'worker':
        return view.get('node', task.nodeId)?.status.state !== 'ready'
      case 'engine':
        return engine?.up !== true
      case 'turn':
        return view.tasksOfService(task.serviceId).some((one) => one !== task && one.slot === task.slot && mayRun(one))
      case 'stop':
      case 'stop-without-engine':
      case 'silent-node':
        return mayRun(view.get('task', wait.TaskID)!)
      case 'writer':
        return wait.TaskID === undefined || stateOf(wait.TaskID) !== undefined
      case 'image':
      case 'secrets':
      case 'networks':
        return stateOf(task.id) === undefined
      case 'health-check':
      case 'listener':
        return stateOf(task.id) === 'running'
      case 'owner':
      case 'database-server':
      case 'volume-data':
        return stateOf(task.id) !== 'running'
      case 'hook':
        return stateOf(task.id) === (wait.Phase === 'pre_start' ? 'created' : 'running')
      case 'node':
      case 'volume':
      case 'volume-move':
      case 'services':
      case 'address':
      case 'restart-delay':
        return true
    }
  }
}
