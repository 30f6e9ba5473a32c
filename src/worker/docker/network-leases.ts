// Leases the cluster's networks to the containers of this node, and has those removed from the engine that nobody needs any more.
//
// A network is removed only if it has neither a container nor a lease. The engine knows nothing of a container that is still being
// prepared, so whoever prepares one takes a lease first. Without it, a sweep could remove the network while the image is pulled, and the
// container could not start. A lease has no time limit: it ends with `release`, or with this process.

import type { Network, Task } from '../../api/objects.ts'
import { networkOwnerName } from '../../api/services/service-labels.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import type { DataPlane } from '../../overlay/control/client.ts'
import { EGRESS_NETWORK_ID } from '../../overlay/records/desired-state.ts'
import { type ContainerWatcher, type ResolvedTask, taskFailed } from '../executor.ts'
import { type AttachedContainer, attachmentsInUse, idsByPartName } from './attachments-in-use.ts'
import type { EngineClient } from './engine-client.ts'
import { numbered } from './free-port.ts'
import { LocalNetworks } from './local-networks.ts'
import {
  type ContainerNetworks,
  containerNetworks,
  hostPorts,
  type NetworkNeeds,
  networksFor,
  withPartNames,
} from './task-networks.ts'
import { watchDepartures } from './watch-departures.ts'

export interface NetworkLeasesOptions {
  /** the data plane of this node; undefined: tasks on cluster networks are refused */
  readonly dataPlane?: Pick<DataPlane, 'facts' | 'received'>
  readonly clock: Clock
  readonly log: Log
}

/** Delay between the end of a task and the removal of unused networks. */
const NETWORK_SWEEP_MS = 5_000

export class NetworkLeases {
  readonly #options: NetworkLeasesOptions
  readonly #engine: EngineClient
  readonly #networks: LocalNetworks
  #sweepTimer: Timer | undefined
  /** tells whose ended containers still need their networks; undefined while nobody watches the engine */
  #tasks: Pick<ContainerWatcher, 'mayRestart'> | undefined

  constructor(engine: EngineClient, options: NetworkLeasesOptions) {
    this.#options = options
    this.#engine = engine
    this.#networks = new LocalNetworks(engine, options)
  }

  /** The networks that the task's container must join; undefined if it joins none itself. */
  async wantedBy(resolved: ResolvedTask): Promise<ContainerNetworks | undefined> {
    const { dataPlane } = this.#options
    if (resolved.task.attachments.length === 0 || networkOwnerName(resolved.task.serviceLabels)) return undefined
    if (!dataPlane) throw taskFailed('this node has no data plane for the networks of the cluster')
    try {
      const ports = await numbered(hostPorts(resolved.task), resolved.task.serviceLabels)
      return containerNetworks(resolved, await dataPlane.facts(), ports)
    } catch (error) {
      throw errorCode(error) === 'DATA_PLANE_UNAVAILABLE' ? taskFailed(errorMessage(error), error) : error
    }
  }

  /** Creates the networks if necessary, and leases them until `release`. @returns them with the names that they have on the engine */
  async leaseWanted(holder: string, networks: ContainerNetworks): Promise<ContainerNetworks> {
    return withPartNames(networks, await this.#networks.lease(holder, networks.networks))
  }

  /**
   * A task can arrive long before its networks have reached the data plane, if the node is busy. The engine would then fail its start, which
   * ends the task.
   * @throws {CodedError} TASK_FAILED if the data plane does not work; after other codes, try again
   */
  async untilReceived({ networks }: ContainerNetworks, signal: AbortSignal): Promise<void> {
    const ids = networks.filter(({ driver }) => driver !== undefined).map(({ id }) => id)
    if (ids.length === 0) return
    await this.#options.dataPlane?.received(ids, signal).catch((error: unknown) => {
      throw errorCode(error) === 'DATA_PLANE_FAILED' ? taskFailed(errorMessage(error), error) : error
    })
  }

  /**
   * Leases the networks for a plain container (`docker run --network`) and returns how to connect the container to them. The networks
   * stay until `release` is called and no container uses them.
   * @throws {CodedError} TASK_FAILED with the reason; ENGINE_UNAVAILABLE, DATA_PLANE_UNAVAILABLE
   */
  async lease(holder: string, needs: NetworkNeeds): Promise<ContainerNetworks> {
    const { dataPlane } = this.#options
    if (!dataPlane) throw taskFailed('this node has no data plane')
    const networks = networksFor(needs, await dataPlane.facts())
    this.#networks.forget() // check all networks again, because the caller does not retry if one was removed
    return this.leaseWanted(holder, networks)
  }

  release(holder: string): void {
    if (this.#networks.release(holder)) this.sweepSoon()
  }

  /** Call this when somebody may have removed networks from the engine: the next lease checks that its networks exist. */
  recheck(): void {
    this.#networks.forget()
  }

  /** Until `stopSweeping`, a sweep keeps the networks of tasks that may restart, and is repeated while a network waits for its removal. */
  startSweeping(tasks: Pick<ContainerWatcher, 'mayRestart'>): void {
    this.#tasks = tasks
  }

  stopSweeping(): void {
    this.#tasks = undefined
    this.#sweepTimer?.cancel()
    this.#sweepTimer = undefined
  }

  sweepSoon(): void {
    this.#sweepTimer ??= this.#options.clock.setTimer(NETWORK_SWEEP_MS, () => {
      this.#sweepTimer = undefined
      void this.#sweep()
    })
  }

  async #sweep(): Promise<void> {
    const waiting = await this.#networks.sweep(this.#tasks?.mayRestart)
    if (waiting && this.#tasks) this.sweepSoon()
  }

  /** See watch-departures.ts. Each departure also leads to a sweep. */
  watchDepartures(listener: () => void, signal: AbortSignal): Promise<void> {
    const departed = (): void => {
      this.sweepSoon()
      listener()
    }
    return watchDepartures(this.#engine, this.#options, departed, signal)
  }

  /**
   * Returns the plain containers, running or not, by the ids of their attachments.
   * @param networks the attachments' networks
   */
  async attachmentsInUse(
    attachments: readonly Task[],
    networks: ReadonlyMap<string, Network>,
  ): Promise<ReadonlyMap<string, AttachedContainer>> {
    const ids = new Map([...idsByPartName(networks), ...(await this.#networks.names())])
    return attachmentsInUse(this.#engine, ids, attachments, this.#options.clock.wallMs())
  }

  /**
   * Removes the egress network (this node's network for outgoing traffic) if it still uses the node's previous subnet and
   * no container runs on it.
   * @returns whether the network was removed
   */
  async removeFormerEgress(): Promise<boolean> {
    const facts = await this.#options.dataPlane?.facts()
    return facts?.isEgressFormer === true && this.#networks.removeIdle(EGRESS_NETWORK_ID)
  }

  /** Call this when the node has left its cluster. Removes the networks whether they are leased or not. Never throws. */
  removeAll(): Promise<void> {
    this.#sweepTimer?.cancel()
    return this.#networks.removeAll()
  }
}
