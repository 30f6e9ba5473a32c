// Keeps the engine's network `docker_gwbridge`, which every node of Docker's Swarm has. No task is attached to it here, but stacks such
// as swarmprom reach the host at its address, and programs of the host listen there for containers only.

import { type Clock, sleep } from '../../lib/clock.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { ENGINE_GATEWAY_BRIDGE } from '../../overlay/records/data-plane-config.ts'
import { NETWORK_ID_KEY } from '../../overlay/records/driver-options.ts'
import { type EngineClient, isEngineError } from './engine-client.ts'

interface BridgeSettings {
  readonly IPAM?: unknown
  readonly EnableIPv6?: boolean
  readonly Options: Readonly<Record<string, string>>
}

/** As in libnetwork's `createGWNetwork`. */
const DEFAULT_SETTINGS: BridgeSettings = {
  Options: {
    'com.docker.network.bridge.enable_icc': 'false',
    'com.docker.network.bridge.enable_ip_masquerade': 'true',
    'com.docker.network.bridge.name': ENGINE_GATEWAY_BRIDGE,
  },
}

const LOOK_MS = 60_000
const RETRY_MS = 5000

export interface GatewayBridgeOptions {
  readonly engine: EngineClient
  readonly clock: Clock
  readonly log: Log
}

/** Creates the network whenever it is missing, until `signal` aborts. The network then stays, as in Docker. */
export async function keepGatewayBridge(
  { engine, clock, log }: GatewayBridgeOptions,
  signal: AbortSignal,
): Promise<void> {
  // A network that was removed returns with its settings, because its owner may have chosen the subnet.
  let settings = DEFAULT_SETTINGS
  let told = ''
  while (!signal.aborted) {
    let waitMs = LOOK_MS
    try {
      const found = await settingsOf(engine, signal)
      if (found) settings = found
      else await create(engine, settings, signal)
    } catch (error) {
      const reason = errorMessage(error)
      // 403: another network has taken the subnet.
      if (isEngineError(error, 403)) settings = DEFAULT_SETTINGS
      if (!signal.aborted && reason !== told) log.warn({ reason }, 'could not create the network docker_gwbridge')
      told = reason
      waitMs = RETRY_MS
    }
    await sleep(clock, waitMs, signal)
  }
  engine.close()
}

async function settingsOf(engine: EngineClient, signal: AbortSignal): Promise<BridgeSettings | undefined> {
  const networks = await engine.json<readonly (BridgeSettings & { readonly Name: string })[]>({
    method: 'GET',
    path: '/networks',
    query: { filters: { name: [ENGINE_GATEWAY_BRIDGE] } },
    signal,
  })
  const found = networks.find(({ Name }) => Name === ENGINE_GATEWAY_BRIDGE)
  return found && { IPAM: found.IPAM, EnableIPv6: found.EnableIPv6 === true, Options: found.Options }
}

async function create(engine: EngineClient, settings: BridgeSettings, signal: AbortSignal): Promise<void> {
  // The label keeps `network prune` away. It is empty, because this network is no part of a cluster network.
  const Labels = { [NETWORK_ID_KEY]: '' }
  const body = { ...settings, Name: ENGINE_GATEWAY_BRIDGE, Driver: 'bridge', CheckDuplicate: true, Labels }
  await engine.json({ method: 'POST', path: '/networks/create', body, signal })
}
