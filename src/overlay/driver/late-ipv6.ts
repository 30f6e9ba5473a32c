// Gives running containers their IPv6 address on the gateway network if they have started without one: IPv6 may reach this machine, or
// another node of the cluster, at any time.

import { completeRanges, DEFAULT_NODE_RANGES } from '../../api/networks/node-ranges.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep, untilMultipleMs } from '../../lib/time/clock.ts'
import type { Commands } from '../kernel/commands.ts'
import { addContainerIpv6 } from '../kernel/container-link.ts'
import { gatewayIpv6 } from '../records/data-plane-config.ts'
import type { EngineContainers } from './engine-containers.ts'
import type { EngineEndpoint } from './engine-state.ts'
import { type DriverHost, gatewayOf, needsIpv6 } from './network-driver.ts'

export interface LateIpv6Options {
  readonly host: Pick<DriverHost, 'engine' | 'state' | 'ipv6'>
  readonly containers: Pick<EngineContainers, 'sysctlsOf'>
  readonly commands: Commands
  readonly clock: Clock
  readonly log: Log
}

const POLL_MS = 5000
const DISABLING = /^net\.ipv6\.conf\..*\.disable_ipv6$/

/** Checks every few seconds for containers that need an IPv6 address and adds it, until the signal aborts. Never rejects. */
export async function runLateIpv6(options: LateIpv6Options, signal: AbortSignal): Promise<void> {
  const { host, clock, log } = options
  const { engine } = host
  while (!signal.aborted) {
    const ipv6 = engine.endpoints.size === 0 ? undefined : host.ipv6()
    for (const [endpointId, endpoint] of [...engine.endpoints]) {
      if (endpoint.isIpv6Settled || !endpoint.joined || !needsIpv6(ipv6, host.state(), endpoint.local.networkId))
        continue
      try {
        if (!(await settle(options, endpoint, signal)) || engine.endpoints.get(endpointId) !== endpoint) continue
        engine.endpoints.set(endpointId, { ...endpoint, isIpv6Settled: true })
        await engine.save()
      } catch (error) {
        if (!signal.aborted) log.warn({ endpointId, reason: errorMessage(error) }, 'could not give a container IPv6')
      }
    }
    await sleep(clock, untilMultipleMs(clock.nowMs(), POLL_MS), signal)
  }
}

/** Gives one container its IPv6 address, unless the container has disabled IPv6. Returns false if the caller must try again later. */
async function settle(
  { host, containers, commands }: LateIpv6Options,
  { local, ipv6Prefix = DEFAULT_NODE_RANGES.ipv6Prefix }: EngineEndpoint,
  signal: AbortSignal,
): Promise<boolean> {
  const state = host.state()
  const network = host.engine.networks.get(local.engineNetworkId)
  const gateway = network && gatewayOf(state, network)
  // wait until the container has been moved to the current IPv6 prefix
  if (!gateway || ipv6Prefix !== completeRanges(state.self?.ranges).ipv6Prefix) return false
  const sysctls = await containers.sysctlsOf(local.endpointId, signal)
  if (!sysctls) return false
  if (Object.entries(sysctls).some(([name, value]) => DISABLING.test(name) && value !== '0')) return true
  const address = `${gatewayIpv6({ ipv6Prefix }, local.addresses[0] ?? '')}/${gateway.prefixV6}`
  return addContainerIpv6(commands, local, address, gatewayIpv6({ ipv6Prefix }, gateway.address))
}
