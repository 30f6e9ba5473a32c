// Kills after the grace period in the simulated cluster. A status that tells of one must be true.

import type { Task } from '../../../src/api/objects.ts'
import type { StoreEvent } from '../../../src/manager/store/types.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import type { Behaviour } from '../machine/simulated-engine.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

export class KillWatch {
  readonly #cluster: SimulatedCluster

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  /** @param hasDeafPrograms whether the slower ones of the stubborn programs ignore their stop signal */
  begin(hasDeafPrograms: boolean): void {
    this.#cluster.observers.add((event) => this.#observe(event))
    if (!hasDeafPrograms) return
    for (const { engine } of this.#cluster.machines) {
      const { amend } = engine
      engine.amend = (task, script) => deafened(amend(task, script))
    }
  }

  #observe({ new: task }: StoreEvent): void {
    if (task?.kind !== 'task' || task.status.killedAfterMs === undefined) return
    if (task.status.killedAfterMs !== this.#graceOutlastedBy(task))
      throw new ClusterViolation('a kill after the grace period is true', `${task.id}: ${JSON.stringify(task.status)}`)
    this.#cluster.mark('a task is killed after its grace period')
  }

  #graceOutlastedBy({ id }: Task): number | undefined {
    return this.#cluster.machines.flatMap(({ engine }) => engine.outlastedGraceMs.get(id) ?? [])[0]
  }
}

function deafened(script: Behaviour): Behaviour {
  return script.stop && script.stop.afterMs > 2_000 ? { ...script, stop: { afterMs: Infinity, code: 0 } } : script
}
