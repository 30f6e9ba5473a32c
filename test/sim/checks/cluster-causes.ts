// Causes in the simulated cluster: some crashes are for memory, and failing health checks print their task's secrets. A stored cause must
// be true, complete and without secrets.

import type { Task } from '../../../src/api/objects.ts'
import type { StoreEvent } from '../../../src/manager/store/types.ts'
import { UNHEALTHY } from '../../../src/worker/tasks/next-step.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import type { Behaviour } from '../machine/simulated-engine.ts'
import { type ClusterProperty, ClusterViolation } from '../world/cluster-violation.ts'

/** Only a kill for memory ends a simulated program with this code, as if a shell had lost its child. */
export const CHILD_KILLED = 12

export class CauseWatch {
  readonly #cluster: SimulatedCluster
  /** the values of all secrets so far, by id */
  readonly #secrets = new Map<string, string>()
  /** tasks whose check fails from the start */
  readonly #sick = new Set<string>()

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  begin(): void {
    this.#cluster.observers.add((event) => this.#observe(event))
    for (const { engine } of this.#cluster.machines) engine.amend = (task, script) => this.#amended(task, script)
  }

  #amended(task: Task, script: Behaviour): Behaviour {
    const { exit, health: [check] = [] } = script
    if (exit?.code && exit.afterMs < 5_000)
      return { ...script, exit: { afterMs: exit.afterMs, code: CHILD_KILLED, outOfMemory: true } }
    if (check?.verdict !== 'unhealthy') return script
    this.#sick.add(task.id)
    const output = `refused ${this.#secretsOf(task).join(' ')}`
    const first = { afterMs: check.afterMs / 2, verdict: 'starting', output } as const
    return { ...script, health: [first, { ...check, output }] }
  }

  #secretsOf({ spec }: Task): readonly string[] {
    return (spec.ContainerSpec?.Secrets ?? []).flatMap(({ SecretID = '' }) => this.#secrets.get(SecretID) ?? [])
  }

  #observe({ new: object }: StoreEvent): void {
    if (object?.kind === 'secret' && object.spec.Data)
      this.#secrets.set(object.id, Buffer.from(object.spec.Data, 'base64').toString())
    if (object?.kind !== 'task') return
    const { state, error, cause } = object.status
    const violation = (rule: ClusterProperty) =>
      new ClusterViolation(rule, `${object.id}: ${JSON.stringify(object.status)}`)
    const wasKilled = object.status.container?.ExitCode === CHILD_KILLED
    if (cause?.OutOfMemory && !wasKilled) throw violation('a cause is true')
    if (cause?.HealthCheck && !this.#sick.has(object.id)) throw violation('a cause is true')
    if (state === 'failed' && wasKilled && !cause?.OutOfMemory) throw violation('a failure has its cause')
    if (error.endsWith(UNHEALTHY) && this.#sick.has(object.id) && !cause?.HealthCheck)
      throw violation('a failure has its cause')
    if (this.#secretsOf(object).some((secret) => secret.length >= 4 && cause?.HealthCheck?.Output.includes(secret)))
      throw violation('a cause reveals no secret')
    if (cause?.OutOfMemory) this.#cluster.mark('a task is killed for memory')
    if (cause?.HealthCheck) this.#cluster.mark(`a ${state} task has a failed check`)
  }
}
