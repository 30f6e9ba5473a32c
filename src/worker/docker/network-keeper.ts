// Recreates networks that the engine's own `network prune` has removed: `docker_gwbridge`, and those of stopped containers (see
// stranded.ts). Only a running container protects a network from a prune. Also passes a name that has become free to the guard against
// Compose.

import type Docker from 'dockerode'
import type { Network, Task } from '../../api/objects.ts'
import { Mutex } from '../../lib/async/mutex.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { ENGINE_GATEWAY_BRIDGE } from '../../overlay/records/data-plane-config.ts'
import { NETWORK_ID_KEY } from '../../overlay/records/driver-options.ts'
import { nameStandIns } from './compose-guard.ts'
import { TASK_ID_LABEL } from './container-body.ts'
import { isEngineError } from './docker-over.ts'
import { type EngineClient, type EventFilters, lines } from './engine-client.ts'
import type { NetworkLeases } from './network-leases.ts'
import { type Endpoint, type InspectedContainer, reconnect } from './reconnect.ts'
import { belongsTo, type EngineNetworks, hasStoppedRestarting, lostNetworks, networkNeedsFor } from './stranded.ts'

export interface NetworkKeeperOptions {
  readonly engine: EngineClient
  readonly leases: Pick<NetworkLeases, 'lease' | 'release' | 'removeFormerEgress'>
  readonly agent: {
    attachments(): readonly Task[]
    attachedNetworks(): ReadonlyMap<string, Network>
  }
  readonly clock: Clock
  readonly log: Log
}

/** The fields that are read from GET /containers/json. */
interface ListedContainer {
  readonly Id: string
  readonly Names: readonly string[] | null
  readonly Labels: Readonly<Record<string, string>> | null
  readonly NetworkSettings: { readonly Networks: Readonly<Record<string, Endpoint>> | null } | null
}

const POLL_MS = 60_000
/** Delay after an error, and after an event, so that a burst of events causes one check. */
const SOON_MS = 3000
const EVENTS: EventFilters = { type: ['network'], event: ['prune', 'destroy', 'disconnect'] }

export class NetworkKeeper {
  readonly #options: NetworkKeeperOptions
  readonly #bridge: GatewayBridge
  readonly #mutex = new Mutex()
  #signal: AbortSignal | undefined
  #soon = new AbortController()
  #now = new AbortController()
  /** problems that the last check of all containers has logged, so that they are not logged again */
  #told: ReadonlySet<string> = new Set()

  constructor(options: NetworkKeeperOptions) {
    this.#options = options
    this.#bridge = new GatewayBridge(options.engine)
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { engine, clock } = this.#options
    this.#signal = signal
    const following = this.#follow(signal)
    while (!signal.aborted) {
      this.#soon = new AbortController()
      this.#now = new AbortController()
      if (await this.#look(undefined, signal)) await sleep(clock, POLL_MS, signal, this.#soon.signal)
      await sleep(clock, SOON_MS, signal, this.#now.signal)
    }
    await following
    engine.close()
  }

  /** Call this before a container starts. Never throws: if a network is still missing, the engine's start reports it. */
  async prepare(containerId: string): Promise<void> {
    if (this.#signal && this.#options.agent.attachments().length > 0) await this.#look(containerId, this.#signal)
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { engine, clock, log } = this.#options
    while (!signal.aborted) {
      try {
        const events = await engine.events(EVENTS, signal)
        this.#soon.abort()
        for await (const line of lines(events)) {
          this.#soon.abort()
          if ((JSON.parse(line) as { Action: string }).Action === 'prune') this.#now.abort()
        }
      } catch (error) {
        if (!signal.aborted) log.debug({ reason: errorMessage(error) }, 'could not follow the removal of networks')
      }
      await sleep(clock, SOON_MS, signal)
    }
  }

  /**
   * Recreates missing networks, and connects stopped containers to them again.
   * @param only the id of the one container to check; undefined: all containers are checked
   * @returns whether nothing is left to do
   */
  #look(only: string | undefined, signal: AbortSignal): Promise<boolean> {
    return this.#mutex.run(async () => {
      const problems = new Set<string>()
      const failed = (error: unknown) => {
        problems.add(errorMessage(error))
        return false
      }
      // Create `docker_gwbridge` first, so that no other network takes its subnet.
      await this.#bridge.ensure(signal).catch(failed)
      if (only === undefined) await nameStandIns(this.#options.engine.docker(signal)).catch(failed)
      const isDone = await this.#restoreContainers(only, failed, signal).catch(failed)
      for (const reason of problems) {
        if (!signal.aborted && !this.#told.has(reason))
          this.#options.log.warn({ reason }, 'could not create a missing network of the Docker Engine')
      }
      if (only === undefined) this.#told = problems
      return isDone && problems.size === 0
    })
  }

  async #restoreContainers(
    only: string | undefined,
    failed: (error: unknown) => boolean,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { engine, leases, agent } = this.#options
    if (agent.attachments().length === 0) return true
    const concernsAll = (await leases.removeFormerEgress()) || only === undefined
    const query = { all: true, ...(!concernsAll && { filters: { id: [only] } }) }
    const listed: readonly ListedContainer[] = await engine.docker(signal).listContainers(query)
    const networks = await engine.docker(signal).listNetworks()
    const present = new Map(networks.map(({ Id, Name }) => [Id, Name]))
    const stranded = listed.filter(
      ({ Labels, NetworkSettings }) =>
        Labels?.[TASK_ID_LABEL] === undefined && lostNetworks(NetworkSettings?.Networks ?? {}, present).length > 0,
    )
    let isDone = true
    for (const { Id, Names } of stranded) {
      const own = agent.attachments().filter((attachment) => belongsTo(attachment, Id, Names ?? []))
      if (own.length > 0 && !(await this.#restore(Id, own, present, signal).catch(failed))) isDone = false
    }
    return isDone
  }

  /**
   * Recreates the networks that a container has lost, and connects it to them again. Returns false while the container waits for its
   * restart: the engine then counts it as running, and cannot connect it.
   */
  async #restore(
    id: string,
    attachments: readonly Task[],
    present: EngineNetworks,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { engine, leases, agent, log } = this.#options
    const container = (await engine.docker(signal).getContainer(id).inspect()) as InspectedContainer
    if (container.State.Running) return false
    const lost = lostNetworks(container.NetworkSettings?.Networks ?? {}, present)
    const holder = `stranded ${id}`
    let restored = 0
    try {
      for (const name of lost) {
        const needs = networkNeedsFor(name, attachments, agent.attachedNetworks())
        const [part] = needs ? (await leases.lease(holder, needs)).networks : []
        if (!part) continue
        await reconnect(engine.docker(), container, name, part.name)
        log.info(
          { containerId: id, network: name },
          'connected a container again to a network that the engine had removed',
        )
        restored++
      }
      const isWhole = restored > 0 && restored === lost.length
      if (isWhole && hasStoppedRestarting(container.State.Error, container.HostConfig.RestartPolicy.Name))
        await engine.docker(signal).getContainer(id).start()
    } finally {
      leases.release(holder)
    }
    return true
  }
}

type BridgeSettings = Pick<Docker.NetworkCreateOptions, 'IPAM' | 'EnableIPv6' | 'Options'>

/** The settings with which Docker Swarm creates this network (`createGWNetwork` in libnetwork). */
const DEFAULT_SETTINGS: BridgeSettings = {
  Options: {
    'com.docker.network.bridge.enable_icc': 'false',
    'com.docker.network.bridge.enable_ip_masquerade': 'true',
    'com.docker.network.bridge.name': ENGINE_GATEWAY_BRIDGE,
  },
}

/**
 * Maintains the engine's network `docker_gwbridge`, which every Docker Swarm node has. No task is attached to it here. But stacks such as
 * swarmprom reach the host at its address, and host programs listen there to serve only containers.
 */
class GatewayBridge {
  readonly #engine: EngineClient
  /**
   * The network's settings as last seen. If it is removed, it is recreated with them, because an administrator may have chosen its subnet.
   */
  #settings = DEFAULT_SETTINGS

  constructor(engine: EngineClient) {
    this.#engine = engine
  }

  /**
   * Creates the network if it is missing. As in Docker, the network stays when the node leaves the cluster.
   * @throws the errors of EngineClient
   */
  async ensure(signal: AbortSignal): Promise<void> {
    try {
      const found = await settingsOf(this.#engine, signal)
      if (found) this.#settings = found
      else await create(this.#engine, this.#settings, signal)
    } catch (error) {
      // 403 means that another network has taken the remembered subnet, so the next attempt uses the default settings.
      if (isEngineError(error, 403)) this.#settings = DEFAULT_SETTINGS
      throw error
    }
  }
}

async function settingsOf(engine: EngineClient, signal: AbortSignal): Promise<BridgeSettings | undefined> {
  const networks = await engine.docker(signal).listNetworks({ filters: { name: [ENGINE_GATEWAY_BRIDGE] } })
  const found = networks.find(({ Name }) => Name === ENGINE_GATEWAY_BRIDGE)
  return found && { IPAM: found.IPAM, EnableIPv6: found.EnableIPv6 === true, Options: found.Options }
}

async function create(engine: EngineClient, settings: BridgeSettings, signal: AbortSignal): Promise<void> {
  // The label protects the network from swarmd's `network prune`. Its value is empty, since the bridge belongs to no cluster network.
  const Labels = { [NETWORK_ID_KEY]: '' }
  const body = { ...settings, Name: ENGINE_GATEWAY_BRIDGE, Driver: 'bridge', CheckDuplicate: true, Labels }
  await engine.docker(signal).createNetwork(body)
}
