// Maintains the engine's network `docker_gwbridge`, which every Docker Swarm node has. No task is attached to it here. But stacks such as
// swarmprom reach the host at its address, and host programs listen there to serve only containers.

import type Docker from 'dockerode'
import { ENGINE_GATEWAY_BRIDGE } from '../../overlay/records/data-plane-config.ts'
import { NETWORK_ID_KEY } from '../../overlay/records/driver-options.ts'
import { isEngineError } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'

type BridgeSettings = Pick<Docker.NetworkCreateOptions, 'IPAM' | 'EnableIPv6' | 'Options'>

/** As in libnetwork's `createGWNetwork`. */
const DEFAULT_SETTINGS: BridgeSettings = {
  Options: {
    'com.docker.network.bridge.enable_icc': 'false',
    'com.docker.network.bridge.enable_ip_masquerade': 'true',
    'com.docker.network.bridge.name': ENGINE_GATEWAY_BRIDGE,
  },
}

export class GatewayBridge {
  readonly #engine: EngineClient
  /** The last seen settings. A removed network is recreated with them, because the administrator may have chosen the subnet. */
  #settings = DEFAULT_SETTINGS

  constructor(engine: EngineClient) {
    this.#engine = engine
  }

  /** Creates the network if it is missing. As in Docker, it stays when the node leaves. @throws the errors of EngineClient */
  async ensure(signal: AbortSignal): Promise<void> {
    try {
      const found = await settingsOf(this.#engine, signal)
      if (found) this.#settings = found
      else await create(this.#engine, this.#settings, signal)
    } catch (error) {
      // 403: another network has taken the subnet.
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
  // The label protects the network from swarmd's `network prune`. Its value is empty, since there is no cluster network.
  const Labels = { [NETWORK_ID_KEY]: '' }
  const body = { ...settings, Name: ENGINE_GATEWAY_BRIDGE, Driver: 'bridge', CheckDuplicate: true, Labels }
  await engine.docker(signal).createNetwork(body)
}
