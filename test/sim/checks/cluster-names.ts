// Asks production's name table about the records of a simulated data plane. While no fault is active, a task that starts is in
// `all.tasks.NAME` and not in `tasks.NAME`, on every node that has its network.

import type { StoreView } from '../../../src/manager/store/types.ts'
import { NameTable } from '../../../src/overlay/dns/name-table.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

/** Records take far less to reach a kernel. */
const SPREAD_MS = 300

/** @returns a function that gives the IPv4 addresses of a name, as they are now */
export function resolverOf({ dataPlane }: SimMachine): (networkId: string, name: string) => readonly string[] {
  const table = new NameTable()
  table.update(dataPlane.state, undefined)
  return (networkId, name) => {
    const found = table.find([networkId], name)
    return found.kind === 'addresses'
      ? found.addresses.map(({ text }) => text).filter((text) => !text.includes(':'))
      : []
  }
}

export class StartingTasksWatch {
  readonly #cluster: SimulatedCluster
  /** by task: since when it starts; Infinity once it was checked */
  readonly #sinceMs = new Map<string, number>()

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  /** @throws {ClusterViolation} */
  look(view: StoreView): void {
    const { clock, machines } = this.#cluster
    for (const { id, status, desiredState, serviceId, serviceName, attachments } of view.list('task')) {
      if (status.state !== 'starting' || desiredState !== 'running' || !view.get('service', serviceId)) continue
      const sinceMs = this.#sinceMs.get(id) ?? clock.nowMs()
      const isDue = clock.nowMs() - sinceMs >= SPREAD_MS
      this.#sinceMs.set(id, isDue ? Infinity : sinceMs)
      for (const { networkId, addresses } of isDue ? attachments : []) {
        const [address] = addresses[0]?.split('/') ?? []
        const knowing = machines.filter(
          ({ up, dataPlane }) => up && dataPlane.state.services.has(`${serviceId}/${networkId}`),
        )
        if (address !== undefined) for (const machine of knowing) this.#check(machine, networkId, serviceName, address)
      }
    }
  }

  #check(machine: SimMachine, networkId: string, service: string, address: string): void {
    const resolve = resolverOf(machine)
    const names = [`all.tasks.${service}`, `tasks.${service}`].filter((name) =>
      resolve(networkId, name).includes(address),
    )
    this.#cluster.mark('a starting task is looked up')
    if (names.join() === `all.tasks.${service}`) return
    throw new ClusterViolation(
      'peers find a starting task',
      `on ${machine.host}, ${address} of ${service} has the names [${names.join()}]`,
    )
  }
}
