// Checks when kernels hold new connections: only while a service has a successor that may still answer, and never for long.

import { HOLD_MAX_MS, type OverlayService } from '../../../src/api/networks/data-plane.ts'
import { isTerminal, isToRun } from '../../../src/api/spec.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { Client } from './cluster-client.ts'

/** Without faults, all kernels follow an event within this time. It also covers a slow clock. */
const NEWS_MS = 1_500

export function isHeld({ dataPlane }: SimMachine): boolean {
  return [...dataPlane.state.services.values()].some(({ hold }) => hold)
}

/** A machine on which a new connection to the service's published port would neither wait nor be answered. */
export function refusingHost({ machines }: SimulatedCluster, client: Client, name: string): string | undefined {
  const answering = client.answering(name).map(({ task }) => task.id)
  return machines.find(({ dataPlane: { state } }) =>
    [...state.services.values()].some(({ name: own, serviceId, ports, hold }) => {
      if (own !== name || ports.every(({ target }) => hold?.ports.includes(target))) return false
      const serving = [...state.endpoints.values()].filter((one) => one.serviceId === serviceId && one.serving)
      return serving.length === 0 || serving.some(({ taskId }) => !answering.includes(taskId))
    }),
  )?.host
}

export class HoldWatch {
  readonly #cluster: SimulatedCluster
  readonly #client: Client
  /** by machine and hold */
  #seen = new Map<string, { readonly sinceMs: number; readonly rightAtMs: number }>()

  constructor(cluster: SimulatedCluster, client: Client) {
    this.#cluster = cluster
    this.#client = client
  }

  /** Call this only while no fault is active. @throws {ClusterViolation} */
  look(view: StoreView): void {
    const nowMs = this.#cluster.clock.nowMs()
    const before = this.#seen
    this.#seen = new Map()
    for (const { host, dataPlane } of this.#cluster.machines) {
      for (const service of dataPlane.state.services.values()) {
        if (!service.hold) continue
        this.#cluster.mark('client: connections are held')
        const key = `${host} holds ${service.name} for ${service.hold.id}`
        const { sinceMs = nowMs, rightAtMs = nowMs } = before.get(key) ?? {}
        const fault = this.#faultOf(service, view)
        if (nowMs - sinceMs > HOLD_MAX_MS + NEWS_MS) throw new ClusterViolation('a hold ends in time', key)
        if (fault && nowMs - rightAtMs > NEWS_MS)
          throw new ClusterViolation('only a planned gap holds connections', `${key}, but ${fault}`)
        this.#seen.set(key, { sinceMs, rightAtMs: fault ? rightAtMs : nowMs })
      }
    }
  }

  #faultOf({ serviceId, name }: OverlayService, view: StoreView): string | undefined {
    const wanted = view
      .tasksOfService(serviceId)
      .filter(({ desiredState, status }) => isToRun(desiredState) && !isTerminal(status.state))
    if (!wanted.some(({ turnAt }) => turnAt)) return 'no successor is on its way'
    const running = wanted.filter(({ status }) => status.state === 'running').map(({ id }) => id)
    const answers = this.#client.answering(name).find(({ task }) => running.includes(task.id))
    return answers && `${answers.task.id} answers`
  }
}
