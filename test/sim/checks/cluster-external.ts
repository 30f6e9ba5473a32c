// Checks services that stand for a host outside the cluster. It reads the engines and the nodes' records, and uses none of the product's
// rules for such services.

import type { Release, Service } from '../../../src/api/objects.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { Client } from './cluster-client.ts'

export const EXTERNAL_LABEL = 'io.swarmctl.external'
/** Every service that the users move out has this host name. */
export const STORE_HOSTNAME = 'database'
const LOOK_MS = 100

export class ExternalWatch {
  readonly #cluster: SimulatedCluster
  readonly #client: Client
  /** as `machine/record`: those that led outside at the last look */
  #outside: ReadonlySet<string> = new Set()
  /** by the ids of services: the index at which the label was last removed */
  readonly #returnedAt = new Map<string, number>()

  constructor(cluster: SimulatedCluster, client: Client) {
    this.#cluster = cluster
    this.#client = client
  }

  begin(): void {
    this.#cluster.observers.add((event, view) => this.#observe(event, view))
    this.#lookLater()
  }

  #lookLater(): void {
    this.#cluster.clock.setTimer(LOOK_MS, () => {
      this.#cluster.guard(() => this.#look())
      this.#lookLater()
    })
  }

  /**
   * A record may be older than a task, because a node hears of the label's removal late. So only the tasks from before that removal count.
   * Nobody can know of a task whose node was removed, or whose entries a restore has lost.
   */
  #look(): void {
    const { machines, rewinds } = this.#cluster
    const view = this.#cluster.leader()?.manager?.store
    if (!view || rewinds > 0) return
    const outside = new Set<string>()
    for (const { host, up, dataPlane } of machines)
      for (const [key, { external, hostname, externalRoutes }] of up ? dataPlane.state.services : []) {
        if (external === undefined) continue
        if (!externalRoutes && hostname !== STORE_HOSTNAME)
          throw new ClusterViolation('an external service keeps its host name', `${host} has ${hostname} for ${key}`)
        outside.add(`${host}/${key}`)
        if (this.#outside.has(`${host}/${key}`)) continue
        this.#cluster.mark('external: a name leads outside')
        const run = this.#client
          .running()
          .filter(({ task }) => key.startsWith(`${task.serviceId}/`) && view.get('node', task.nodeId))
          .find(({ task }) => !this.#mayBeLater(view, task.serviceId, task.specVersion))
        if (run)
          throw new ClusterViolation(
            'a name leads outside only after the last task',
            `${host} leads ${run.task.serviceName} to ${external}, while ${run.task.id} runs on ${run.machine.host}`,
          )
      }
    this.#outside = outside
  }

  #mayBeLater(view: StoreView, serviceId: string, specVersion: number): boolean {
    const isReturnKnownToAll = this.#client.isCalm() && hostOf(view.get('service', serviceId)) !== undefined
    return !isReturnKnownToAll && specVersion >= (this.#returnedAt.get(serviceId) ?? Infinity)
  }

  #observe({ old, new: next }: StoreEvent, view: StoreView): void {
    if (next?.kind === 'release' && next.cause === 'take-back' && !old) this.#checkSteps(next, view)
    if (old?.kind !== 'service' || next?.kind !== 'service' || hostOf(old) === hostOf(next)) return
    const change = hostOf(next) ? (hostOf(old) ? 'changed' : 'added') : 'removed'
    if (change === 'removed' && !this.#returnedAt.has(next.id)) this.#returnedAt.set(next.id, next.specVersion)
    const cause = next.releaseId === old.releaseId ? undefined : view.get('release', next.releaseId ?? '')?.cause
    const isOwnRollback = next.updateStatus?.State === 'rollback_started' && !next.previousSpec
    if (cause === 'take-back' || isOwnRollback)
      throw new ClusterViolation('no automatic rollback changes the outside host', `${change} for ${next.spec.Name}`)
    this.#cluster.mark(`external: the label is ${change}`)
    if (cause === 'rollback') this.#cluster.mark('external: a manual rollback changes the label')
  }

  #checkSteps({ steps, message }: Release, view: StoreView): void {
    if (message.includes(EXTERNAL_LABEL)) this.#cluster.mark('external: an automatic rollback leaves the label')
    const removed = steps.find(({ action, service }) => action === 'remove' && hostOf(view.byName('service', service)))
    if (removed)
      throw new ClusterViolation('no automatic rollback changes the outside host', `${removed.service} is removed`)
  }
}

function hostOf(service: Service | undefined): string | undefined {
  return service?.spec.Labels?.[EXTERNAL_LABEL]
}
