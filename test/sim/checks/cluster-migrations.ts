// Checks migrations by their containers, in all three forms: a `pre_start` step, a job and a one-shot service that others wait for. One
// that has succeeded runs again only for another deployment or a forced update; no two run at once; and the cluster stops none, also while
// faults last. `compose stop` spares a step for which a database has stopped, and `kill` spares none.

import type { Task } from '../../../src/api/objects.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import type { ProgramEvent } from '../machine/simulated-engine.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { Client, Run } from './cluster-client.ts'

interface Migration {
  /** the same for all its versions */
  readonly name: string
  /** its name, its version, and the last deployment that has asked for these */
  readonly request: string
  /** A restore forgets tasks, so nothing is promised across one. */
  readonly rewinds: number
}

export class MigrationWatch {
  readonly #cluster: SimulatedCluster
  readonly #client: Client
  readonly #askedIn: (releaseId: string) => readonly ServiceSpec[]
  /** by the ids of tasks; without those that a user has given up */
  readonly #migrations = new Map<string, Migration>()
  /** ids of stored deployments, the oldest first */
  readonly #deployments: string[] = []
  readonly #succeeded = new Set<string>()
  #removals = 0

  constructor(cluster: SimulatedCluster, client: Client, askedIn: (releaseId: string) => readonly ServiceSpec[]) {
    this.#cluster = cluster
    this.#client = client
    this.#askedIn = askedIn
    cluster.observers.add((event, view) => this.#observe(event, view))
    client.observers.add((run, event) => this.#follow(run, event))
  }

  /** Nothing is promised for the migrations that exist before the removal has ended. */
  async excusing<T>(removal: () => Promise<T>): Promise<T> {
    this.#removals++
    this.#migrations.clear()
    try {
      return await removal()
    } finally {
      this.#removals--
    }
  }

  #observe({ old, new: next }: StoreEvent, view: StoreView): void {
    if (next?.kind === 'release' && !old && next.cause === 'deploy') this.#deployments.push(next.id)
    if (next?.kind === 'service' && next.stopped?.graceMs === 0)
      for (const { id } of view.tasksOfService(next.id)) this.#migrations.delete(id)
    if (next?.kind !== 'task' || old || this.#removals > 0) return
    const step = view.get('service', next.serviceId)?.preStartOf
    if (!step && !next.serviceName.endsWith('_migrate')) return
    const name = step ? `pre_start of ${step.service}` : next.serviceName
    const version = `${next.spec.ContainerSpec?.Image}, forced ${next.spec.ForceUpdate ?? 0} times,`
    const request = `${name} ${version} for ${step?.releaseId ?? this.#deploymentOf(next)}`
    this.#migrations.set(next.id, { name, request, rewinds: this.#cluster.rewinds })
  }

  #deploymentOf({ serviceName, spec }: Task): string | undefined {
    const isIt = ({ Name, TaskTemplate }: ServiceSpec): boolean =>
      Name === serviceName && TaskTemplate?.ContainerSpec?.Image === spec.ContainerSpec?.Image
    return this.#deployments.findLast((id) => this.#askedIn(id).some(isIt))
  }

  #migrationOf({ task }: Run): Migration | undefined {
    const migration = this.#migrations.get(task.id)
    return migration?.rewinds === this.#cluster.rewinds ? migration : undefined
  }

  #follow(run: Run, event: ProgramEvent): void {
    const migration = this.#migrationOf(run)
    if (!migration) return
    const request = `${migration.request} after ${migration.rewinds} restores`
    const what = `${migration.request}, task ${run.task.id} on ${run.machine.host}`
    if (event.kind === 'signal') throw new ClusterViolation('a migration runs to its end', what)
    if (event.kind === 'exit' && event.code === 0) this.#succeeded.add(request)
    if (event.kind !== 'start') return
    this.#cluster.mark('client: a migration starts')
    if (this.#succeeded.has(request)) throw new ClusterViolation('a migration runs once', what)
    const other = this.#client.running().find((one) => one !== run && this.#migrationOf(one)?.name === migration.name)
    if (other) throw new ClusterViolation('a migration runs alone', `${what}, beside one on ${other.machine.host}`)
  }
}
