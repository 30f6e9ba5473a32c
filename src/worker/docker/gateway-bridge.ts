// Maintains the engine's network `docker_gwbridge`, which every Docker Swarm node has. No task is attached to it here. But stacks such as
// swarmprom reach the host at its address, and host programs listen there to serve only containers.

import type Docker from 'dockerode'
import { ENGINE_GATEWAY_BRIDGE } from '../../overlay/records/data-plane-config.ts'
import { NETWORK_ID_KEY } from '../../overlay/records/driver-options.ts'
import { isEngineError } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'

type BridgeSettings = Pick<Docker.NetworkCreateOptions, 'IPAM' | 'EnableIPv6' | 'Options'>

/** The settings with which Docker Swarm creates this network (`createGWNetwork` in libnetwork). */
const DEFAULT_SETTINGS: BridgeSettings = {
  Options: {
    'com.docker.network.bridge.enable_icc': 'false',
    'com.docker.network.bridge.enable_ip_masquerade': 'true',
    'com.docker.network.bridge.name': ENGINE_GATEWAY_BRIDGE,
  },
}

export class GatewayBridge {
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
