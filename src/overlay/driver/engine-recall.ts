// Asks the Docker Engine for the networks and end points that are missing in a damaged or outdated EngineState. The engine announces each
// of them to the network driver only once, but its API still lists them.

import { errorMessage } from '../../lib/errors.ts'
import { containsAddress, parseAddress, parseCidr } from '../../lib/ip/cidr.ts'
import type { Log } from '../../lib/log.ts'
import { bridgePort } from '../records/data-plane-config.ts'
import { type DesiredState, EGRESS_NETWORK_ID } from '../records/desired-state.ts'
import { NETWORK_ID_KEY, optionsOfLocal } from '../records/driver-options.ts'
import { askEngine, type EndpointSettings, type EngineLocation, type ListedNetwork } from './engine-api.ts'
import type { EngineNetwork, EngineState } from './engine-state.ts'

/** `SandboxKey` and `DriverOpts` are only in the answer to an inspect request, not in the list of containers. */
interface Container {
  readonly Id: string
  readonly NetworkSettings: {
    readonly SandboxKey?: string
    readonly Networks: Readonly<Record<string, EndpointSettings>> | null
  } | null
}

export interface EngineRecallOptions {
  readonly engine: EngineState
  /** the engine's name of this node's network driver */
  readonly driver: string
  /**
   * Returns a signal that aborts after a timeout. Each request to the engine needs a timeout to avoid a deadlock: a starting engine answers
   * no request until this network driver has answered the engine's own calls.
   */
  readonly limit: () => AbortSignal
  readonly log: Log
}

export class EngineRecall {
  readonly #options: EngineRecallOptions

  constructor(options: EngineRecallOptions) {
    this.#options = options
  }

  /**
   * Whether the saved state can be applied without disconnecting a running container. If not, the kernel must stay unchanged until swarmd
   * has sent the current state and the engine's address.
   * @param links names of the containers' bridge ports
   */
  explains(links: readonly string[], { self, networks }: DesiredState): boolean {
    const { engine } = this.#options
    const linked = [...engine.locals()].filter(({ endpointId }) => links.includes(bridgePort(endpointId)))
    const hasNetworks = linked.every(({ networkId }) => networkId === EGRESS_NETWORK_ID || networks.has(networkId))
    return links.length === 0 || (!!self && hasNetworks && (!!engine.location || this.#unknown(links).length === 0))
  }

  /** Adds the missing networks of our driver to the EngineState. Never rejects. */
  networks(): Promise<void> {
    return this.#try((location, signal) => this.#readNetworks(location, signal))
  }

  /** Adds the end points and networks of running containers that have these links. Never rejects. */
  async endpoints(links: readonly string[], ipv6Prefix: string): Promise<void> {
    const { engine } = this.#options
    if (this.#unknown(links).length === 0) return
    const sought = (container: Container | undefined): readonly EndpointSettings[] =>
      Object.values(container?.NetworkSettings?.Networks ?? {}).filter(
        ({ EndpointID }) => links.includes(bridgePort(EndpointID)) && !engine.endpoints.get(EndpointID)?.joined,
      )
    await this.#try(async (location, signal) => {
      await this.#readNetworks(location, signal)
      for (const listed of (await askEngine<readonly Container[]>(location, '/containers/json', signal)) ?? []) {
        if (sought(listed).length === 0) continue
        const container = await askEngine<Container>(location, `/containers/${listed.Id}/json`, signal)
        for (const settings of sought(container))
          this.#addEndpoint(settings, container?.NetworkSettings?.SandboxKey ?? '', ipv6Prefix)
      }
    })
  }

  #unknown(links: readonly string[]): readonly string[] {
    const { engine } = this.#options
    const known = [...engine.locals()].filter(({ engineNetworkId }) => engine.networks.has(engineNetworkId))
    const names = new Set(known.map(({ endpointId }) => bridgePort(endpointId)))
    return links.filter((name) => !names.has(name))
  }

  async #readNetworks(location: EngineLocation, signal: AbortSignal): Promise<void> {
    const { engine, driver } = this.#options
    const listed = (await askEngine<readonly ListedNetwork[]>(location, '/networks', signal)) ?? []
    for (const { Id: id, Driver, Options, IPAM } of listed) {
      const networkId = Options?.[NETWORK_ID_KEY]
      if (Driver !== driver || !networkId || engine.networks.has(id)) continue
      engine.networks.set(id, { id, networkId, subnets: (IPAM.Config ?? []).flatMap(({ Subnet }) => Subnet ?? []) })
    }
  }

  #addEndpoint(settings: EndpointSettings, sandbox: string, ipv6Prefix: string): void {
    const { engine } = this.#options
    const { NetworkID, EndpointID: endpointId, MacAddress: mac, IPAddress, GlobalIPv6Address, DriverOpts } = settings
    const network = engine.networks.get(NetworkID)
    if (!network) return
    const { id: engineNetworkId, networkId } = network
    // Keep only addresses in the network's subnets. This omits the IPv6 address on the ingress or egress network, which the driver derives.
    const addresses = [IPAddress, GlobalIPv6Address].filter((address) => isIn(network, address))
    const local = {
      endpointId,
      engineNetworkId,
      networkId,
      mac,
      addresses,
      sandbox,
      ...optionsOfLocal(DriverOpts ?? {}),
    }
    engine.endpoints.set(endpointId, { local, joined: true, ipv6Prefix })
    if (networkId === EGRESS_NETWORK_ID) engine.egress.add(IPAddress)
  }

  async #try(read: (location: EngineLocation, signal: AbortSignal) => Promise<void>): Promise<void> {
    const { engine, limit, log } = this.#options
    const count = (): number => engine.networks.size + engine.endpoints.size
    const before = count()
    try {
      if (engine.location) await read(engine.location, limit())
      if (count() === before) return
      log.warn({ count: count() - before }, 'read networks and end points from the engine that the saved state lacked')
      await engine.save()
    } catch (error) {
      log.warn({ reason: errorMessage(error) }, 'could not read networks and end points from the engine')
    }
  }
}

function isIn({ subnets }: EngineNetwork, text: string): boolean {
  const address = parseAddress(text)
  return subnets.map(parseCidr).some((subnet) => subnet && address && containsAddress(subnet, address))
}
