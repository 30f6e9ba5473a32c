// The commands that wait for a service, with the production ServiceWatch. When one ends with exit code 0, the client must agree.

import type { Service } from '../../../src/api/objects.ts'
import { listTasks } from '../../../src/manager/control/services/tasks.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { isRunning, isStarting, slotKey } from '../../../src/manager/tasks/slots.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { WaitingCommand } from '../users/waiting-command.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { Client } from './cluster-client.ts'

export interface Exit {
  readonly code: 0 | 1
  readonly reason: string
}

export class Waits {
  readonly #cluster: SimulatedCluster
  readonly #client: Client
  /** by the ids of services; a later command takes the place of an earlier one */
  readonly #watches = new Map<string, WaitingCommand>()
  /** by the names of services */
  readonly #exits = new Map<string, Exit>()

  constructor(cluster: SimulatedCluster, client: Client) {
    this.#cluster = cluster
    this.#client = client
  }

  /** A command has made `service` of `before`. */
  begin(service: Service, before: Service | undefined): void {
    this.#watches.set(service.id, new WaitingCommand(service, before))
    this.#exits.delete(service.spec.Name ?? '')
  }

  /** undefined while the last command for the service waits */
  exitOf(name: string): Exit | undefined {
    return this.#exits.get(name)
  }

  /** @throws {ClusterViolation} */
  look(view: StoreView): void {
    for (const [id, watch] of this.#watches) {
      const service = view.get('service', id)
      if (service) checkListedTasks(service, view)
      const exit = service && this.#exitOf(watch, service, view)
      if (exit || !service) this.#watches.delete(id)
      if (!exit) continue
      const { Name = '' } = service.spec
      this.#exits.set(Name, exit)
      this.#cluster.mark(`client: exit code ${exit.code}`)
      this.#cluster.trace('', `the wait for ${Name} ends with exit code ${exit.code} ${exit.reason}`)
      const lack = exit.code === 0 ? this.#client.lackOf(service) : undefined
      if (lack) throw new ClusterViolation('exit code 0 is true', lack)
    }
  }

  #exitOf(watch: WaitingCommand, service: Service, view: StoreView): Exit | undefined {
    const stage = watch.look(view, service, this.#cluster.clock.nowMs())
    if (stage.kind === 'failed') return { code: 1, reason: stage.reason }
    return stage.kind === 'converged' ? { code: 0, reason: '' } : undefined
  }
}

/** Other clients wait, or route, by the tasks with the desired state `running`. @throws {ClusterViolation} */
function checkListedTasks({ id }: Service, view: StoreView): void {
  const listed = listTasks(view, new Map(Object.entries({ service: [id], 'desired-state': ['running'] })))
  const tasks = view.tasksOfService(id)
  for (const successor of tasks.filter((task) => task.followsPredecessor && isStarting(task))) {
    const old = tasks.find((task) => slotKey(task) === slotKey(successor) && isRunning(task))
    if (old && !(listed.includes(old) && listed.includes(successor)))
      throw new ClusterViolation('a task that serves is listed with its successor', `${old.id}, ${successor.id}`)
  }
}
