// Manages the engine networks that represent cluster networks on this node; each is called the "part" of its cluster network. A part is
// created for the first container that needs it, and removed some time after the last has left, since another often follows soon. A
// lease keeps a part from being removed between a container's creation and its start.

import { isDeepStrictEqual } from 'node:util'
import type Docker from 'dockerode'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { compareVersions } from '../../lib/text/compare-versions.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { type NamedContainer, restoreOwnName } from '../../overlay/driver/own-name.ts'
import { NETWORK_ID_KEY } from '../../overlay/records/driver-options.ts'
import { taskFailed } from '../executor.ts'
import { TASK_ID_LABEL } from './container-body.ts'
import { isEngineError, unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'
import { nodeLocalFields } from './node-local-part.ts'
import { clusterNameOf, fallbackPartName } from './part-names.ts'
import type { LocalNetwork } from './task-networks.ts'

interface InspectedContainer extends NamedContainer {
  readonly NetworkSettings: {
    readonly Networks: Readonly<
      Record<string, { readonly IPAddress: string; readonly GlobalIPv6Address: string }>
    > | null
  }
}

/** The fields that are read from GET /containers/json. */
interface ListedContainer {
  readonly State: string
  readonly HostConfig?: { readonly NetworkMode?: string }
  readonly Labels: Readonly<Record<string, string>> | null
  readonly NetworkSettings: { readonly Networks: Readonly<Record<string, unknown>> | null } | null
}

const ENDED: ReadonlySet<string> = new Set(['exited', 'dead', 'removing'])

/** The first API version that supports networks without an IPv4 subnet. */
const WITHOUT_IPV4_API = '1.48'

/** How long an unused engine network stays. It is replaced earlier if a new cluster network with the same name needs an engine network. */
const KEEP_MS = 15_000

export class LocalNetworks {
  readonly #engine: EngineClient
  readonly #clock: Clock
  readonly #log: Log
  /** By id of the cluster network: the settings and name of its engine network, if that is known to exist with these settings. */
  readonly #ready = new Map<string, { readonly network: LocalNetwork; readonly partName: string }>()
  /** by id of the cluster network: the tasks and plain containers that have a lease on it */
  readonly #leases = new Map<string, Set<string>>()
  /**
   * The last queued operation on each network, for which the next operation waits. The key is the name of the cluster network, or
   * `configuration NAME` for a config-only network.
   */
  readonly #work = new Map<string, Promise<unknown>>()
  /** by id of an engine network: since when it has had no containers and no leases */
  #unusedSinceMs = new Map<string, number>()

  constructor(engine: EngineClient, { clock, log }: { readonly clock: Clock; readonly log: Log }) {
    this.#engine = engine
    this.#clock = clock
    this.#log = log
  }

  /**
   * Creates the networks if necessary, and leases them to `holder`: they stay until it calls `release`.
   * @returns the engine's name of each network, by its name in the cluster
   * @throws {CodedError} TASK_FAILED with the engine's text if a network cannot be created; ENGINE_UNAVAILABLE
   */
  async lease(holder: string, networks: readonly LocalNetwork[]): Promise<ReadonlyMap<string, string>> {
    for (const { id } of networks) {
      const holders = this.#leases.get(id) ?? new Set()
      this.#leases.set(id, holders.add(holder))
    }
    const named = networks.map(async (network) => {
      const partName = await this.#after(network.name, () => this.#ensure(network))
      return [network.name, partName] as const
    })
    return new Map(await Promise.all(named))
  }

  /** Ends all leases of a holder. @returns whether a network may be unused now */
  release(holder: string): boolean {
    let freed = false
    for (const [id, holders] of this.#leases) {
      if (!holders.delete(holder) || holders.size > 0) continue
      this.#leases.delete(id)
      // Check the network again at its next use: `docker system prune` removes networks without containers.
      this.#ready.delete(id)
      freed = true
    }
    return freed
  }

  /** Call this when the engine may have been replaced or somebody may have removed networks: the next use checks all networks again. */
  forget(): void {
    this.#ready.clear()
  }

  /**
   * Removes networks that have been without containers and leases for KEEP_MS, counted from the first sweep that found them unused. Never
   * throws.
   * @param mayRestart whether a task's ended container may start again
   * @returns whether another sweep may be necessary later
   */
  async sweep(mayRestart?: (taskId: string) => boolean): Promise<boolean> {
    try {
      const networks = await this.#ours()
      if (networks.length === 0) return false
      const containers: readonly ListedContainer[] = await this.#engine.docker().listContainers({ all: true })
      const waiting = containers.filter(
        ({ State, Labels }) => ENDED.has(State) && mayRestart?.(Labels?.[TASK_ID_LABEL] ?? ''),
      )
      const used = new Set(
        containers
          // Leave out containers of ended tasks, since they never start again. Other stopped containers keep their
          // networks, since a user may restart them.
          .filter(({ State, Labels }) => !ENDED.has(State) || Labels?.[TASK_ID_LABEL] === undefined)
          .concat(waiting)
          .flatMap(neededNetworks),
      )
      const nowMs = this.#clock.nowMs()
      const unused = networks.filter((network) => !used.has(network.Name) && !this.#leases.has(clusterIdOf(network)))
      this.#unusedSinceMs = new Map(unused.map(({ Id }) => [Id, this.#unusedSinceMs.get(Id) ?? nowMs]))
      const over = unused.filter(({ Id }) => nowMs - (this.#unusedSinceMs.get(Id) ?? nowMs) >= KEEP_MS)
      await Promise.all(
        over.map((network) => {
          const name = clusterNameOf(network.Name, clusterIdOf(network))
          return this.#after(name, () => this.#removeUnleased(network))
        }),
      )
      return over.length < unused.length || waiting.length > 0
    } catch (error) {
      this.#log.debug(
        { reason: errorMessage(error) },
        'could not remove unused networks from the Docker Engine, will try again',
      )
      return true
    }
  }

  /**
   * Removes the engine network of a cluster network at once, unless it is leased or a running container uses it.
   * @returns whether it was removed
   */
  async removeIdle(id: string): Promise<boolean> {
    const [part] = await this.#ours(id)
    return part !== undefined && this.#after(clusterNameOf(part.Name, id), () => this.#removeUnleased(part))
  }

  /**
   * Call this when the node has left its cluster. Disconnects plain containers (`docker run --network`), as Docker does, and removes the
   * engine networks of all cluster networks. Never throws.
   */
  async removeAll(): Promise<void> {
    const failed = (error: unknown): undefined =>
      void this.#log.warn(
        { reason: errorMessage(error) },
        'could not remove a network of the swarm from the Docker Engine',
      )
    const left = new Set<string>()
    for (const { Id } of (await this.#ours().catch(failed)) ?? []) await this.#vacate(Id, left).catch(failed)
    // Errors are ignored, because a container may have been removed meanwhile.
    for (const id of left) await this.#keepOwnName(id).catch(() => {})
  }

  async #keepOwnName(id: string): Promise<void> {
    const container: InspectedContainer = await this.#engine.docker().getContainer(id).inspect()
    const endpoints = Object.values(container.NetworkSettings.Networks ?? {})
    await restoreOwnName(container, endpoints.flatMap((one) => [one.IPAddress, one.GlobalIPv6Address]).filter(Boolean))
  }

  /**
   * Disconnects all containers from an engine network, and removes the network.
   * @param left the ids of the disconnected containers are added to this set
   */
  async #vacate(id: string, left: Set<string>): Promise<void> {
    const network = this.#engine.docker().getNetwork(id)
    const { Containers } = await network.inspect()
    for (const Container of Object.keys(Containers ?? {})) {
      await network.disconnect({ Container, Force: true })
      left.add(Container)
    }
    await this.#remove(id)
  }

  /** Ids of the cluster networks that exist on this engine, by their name on the engine. */
  async names(): Promise<ReadonlyMap<string, string>> {
    return new Map((await this.#ours()).map((network) => [network.Name, clusterIdOf(network)]))
  }

  async #ours(id?: string): Promise<readonly Docker.NetworkInspectInfo[]> {
    const label = [id === undefined ? NETWORK_ID_KEY : `${NETWORK_ID_KEY}=${id}`]
    const all = await this.#engine.docker().listNetworks({ filters: { label } })
    // Leave out docker_gwbridge, which has the same label with an empty value.
    return all.filter((network) => clusterIdOf(network) !== '')
  }

  /** Runs operations on the same network one after another. */
  #after<T>(name: string, work: () => Promise<T>): Promise<T> {
    const before = this.#work.get(name) ?? Promise.resolve()
    const done = before.catch(() => {}).then(work) // the caller of the earlier operation gets its error
    this.#work.set(name, done)
    const forget = () => {
      if (this.#work.get(name) === done) this.#work.delete(name)
    }
    done.then(forget, forget)
    return done
  }

  /** Creates the network if it does not exist. @returns its name on the engine */
  async #ensure(network: LocalNetwork): Promise<string> {
    const ready = this.#ready.get(network.id)
    // Compare all settings, not only the id: a node that has left and joined its cluster again has another address block on the ingress
    // network.
    if (ready !== undefined && isDeepStrictEqual(ready.network, network)) return ready.partName
    this.#ready.delete(network.id)
    const partName = (await this.#there(network)) ?? (await this.#make(network))
    this.#ready.set(network.id, { network, partName })
    return partName
  }

  /**
   * Looks for an existing engine network of this cluster network, and returns its name; undefined if there is none. An engine network with
   * wrong settings is removed. Docker may refuse that until it restarts, although no container is left; the new one then stands beside it.
   */
  async #there(network: LocalNetwork): Promise<string | undefined> {
    for (const found of await this.#ours(network.id)) {
      if (isSame(network, found)) return found.Name
      await this.#removeUnused(found.Id).catch((error: unknown) => {
        throw asTaskFailure(error, network)
      })
    }
    return undefined
  }

  async #make(network: LocalNetwork): Promise<string> {
    const { id, name } = network
    const [namesake] = (await this.#ours()).filter(({ Name }) => Name === name)
    // The name may still be taken by the engine network of a removed cluster network, if a task still used it or this node was down. Remove
    // that old network, unless containers on it are still stopping; the new network then gets another name.
    if (namesake) await this.#removeUnused(namesake.Id)
    if (await this.#create(network, name)) return name
    const beside = fallbackPartName(name, id)
    if (await this.#create(network, beside)) return beside
    throw taskFailed(`network with name ${beside} already exists`)
  }

  /** Creates the engine network under this name. Returns false if the name is already taken. */
  async #create(network: LocalNetwork, name: string): Promise<boolean> {
    if (isWithoutIpv4(network)) await this.#checkVersion(network)
    try {
      const { nodeLocal } = network
      const own =
        nodeLocal &&
        (await this.#after(`configuration ${nodeLocal.configFrom}`, () => nodeLocalFields(this.#engine, nodeLocal)))
      await this.#engine.docker().createNetwork({ ...createBody(network, name), ...own })
      return true
    } catch (error) {
      if (isEngineError(error, 409)) return false
      throw asTaskFailure(error, network)
    }
  }

  async #checkVersion({ name }: LocalNetwork): Promise<void> {
    const version = await this.#engine.apiVersion()
    if (compareVersions(version, WITHOUT_IPV4_API) >= 0) return
    throw taskFailed(
      `network ${name} has no IPv4 subnet: it needs a Docker Engine with API ${WITHOUT_IPV4_API} or later: this node's has ${version}`,
    )
  }

  async #removeUnleased(network: Docker.NetworkInspectInfo): Promise<boolean> {
    const id = clusterIdOf(network)
    if (this.#leases.has(id)) return false
    this.#ready.delete(id)
    return this.#removeUnused(network.Id)
  }

  /** Removes an engine network. Returns false if a running container still uses it. */
  async #removeUnused(id: string): Promise<boolean> {
    try {
      await this.#remove(id)
      return true
    } catch (error) {
      if (!isEngineError(error, 403)) throw error
      return false
    }
  }

  async #remove(id: string): Promise<void> {
    await this.#engine.docker().getNetwork(id).remove().catch(unlessGone)
  }
}

/**
 * The names of the networks that must stay for this container. They include the network that it was created on, even if it has left that
 * network: otherwise Engine 28 cannot connect the container to any network.
 */
function neededNetworks({ NetworkSettings, HostConfig }: ListedContainer): readonly string[] {
  const names = Object.keys(NetworkSettings?.Networks ?? {})
  return names.length > 0 ? [...names, HostConfig?.NetworkMode ?? ''] : []
}

function clusterIdOf({ Labels }: Docker.NetworkInspectInfo): string {
  return Labels?.[NETWORK_ID_KEY] ?? ''
}

function isWithoutIpv4({ driver, subnets }: LocalNetwork): boolean {
  return driver !== undefined && subnets.every(({ subnet }) => subnet.includes(':'))
}

function createBody(network: LocalNetwork, name: string): Docker.NetworkCreateOptions {
  const { id, driver, subnets, options } = network
  return {
    Name: name,
    CheckDuplicate: true,
    Driver: driver ?? 'bridge',
    // Set this field only if IPv4 is off, because older engines do not know it.
    ...(isWithoutIpv4(network) && { EnableIPv4: false }),
    EnableIPv6: subnets.some(({ subnet }) => subnet.includes(':')),
    ...(driver !== undefined && {
      IPAM: {
        Driver: driver,
        Options: { [NETWORK_ID_KEY]: id },
        Config: subnets.map(({ subnet, gateway }) => ({ Subnet: subnet, Gateway: gateway })),
      },
    }),
    Options: options,
    Labels: { [NETWORK_ID_KEY]: id },
  }
}

function isSame(network: LocalNetwork, found: Docker.NetworkInspectInfo): boolean {
  if (found.Driver !== (network.driver ?? network.nodeLocal?.driver ?? 'bridge')) return false
  if (network.driver === undefined) return true
  const there = new Set((found.IPAM?.Config ?? []).map(({ Subnet }) => Subnet))
  return there.size === network.subnets.length && network.subnets.every(({ subnet }) => there.has(subnet))
}

function asTaskFailure(error: unknown, { name }: LocalNetwork): unknown {
  const isFinal = [400, 403, 404, 500].some((status) => isEngineError(error, status))
  return isFinal ? taskFailed(`network ${name}: ${errorMessage(error)}`, error) : error
}
