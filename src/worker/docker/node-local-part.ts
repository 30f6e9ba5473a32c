// Settings of the engine network that a node creates for a node-local network (api/networks/node-local-network.ts).

import type Docker from 'dockerode'
import { isNodeLocal } from '../../api/networks/node-local-network.ts'
import type { Network } from '../../api/objects.ts'
import { taskFailed } from '../executor.ts'
import { unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'

export interface NodeLocalSettings {
  readonly driver: string
  readonly isInternal: boolean
  readonly hasIpv6: boolean
  /** name of the config-only network on this node from which the settings are copied (`--config-from`); '' if there is none */
  readonly configFrom: string
}

/**
 * The engine network to create for a node-local cluster network; undefined for an overlay network. As in Docker, the subnets and options of
 * the cluster network are not applied.
 */
export function nodeLocalPart(network: Network | undefined) {
  if (!network || !isNodeLocal(network)) return undefined
  const { Name: name = '', DriverConfiguration, Internal, EnableIPv6, ConfigFrom } = network.spec
  const nodeLocal: NodeLocalSettings = {
    driver: DriverConfiguration?.Name ?? '',
    isInternal: Internal === true,
    hasIpv6: EnableIPv6 === true,
    configFrom: ConfigFrom?.Network ?? '',
  }
  return { id: network.id, name, driver: undefined, subnets: [], options: {}, nodeLocal }
}

/** The fields of GET /networks/{id} that a network inherits from its config-only network (`--config-from`). */
type Configuration = Pick<Docker.NetworkCreateOptions, 'IPAM' | 'Options' | 'EnableIPv6'> & {
  readonly EnableIPv4?: boolean | undefined
}

/**
 * Fields for POST /networks/create. The settings of the config-only network are copied instead of named in `ConfigFrom`:
 * the engine accepts no labels together with `ConfigFrom`, and swarmd recognises its networks by a label. Calls for the
 * same config-only network must not overlap.
 * @throws {CodedError} TASK_FAILED if this node lacks the config-only network; the errors of EngineClient
 */
export async function nodeLocalFields(
  engine: EngineClient,
  { driver, isInternal, hasIpv6, configFrom }: NodeLocalSettings,
): Promise<Readonly<Record<string, unknown>>> {
  const own = { Driver: driver, Internal: isInternal }
  if (configFrom === '') return { ...own, EnableIPv6: hasIpv6 }
  const configuration = await configurationOf(engine, configFrom)
  const IPAM = configuration.IPAM?.Config?.length ? configuration.IPAM : await appliedIpam(engine, configFrom, own)
  return { ...own, ...configuration, IPAM }
}

/**
 * Reads the subnets of a config-only network by creating a temporary network from it. Engine 29 shows only allocated subnets, and so shows
 * none for the config-only network itself.
 */
async function appliedIpam(engine: EngineClient, configFrom: string, own: object): Promise<Configuration['IPAM']> {
  const Name = `swarmd-reads-${configFrom}`
  const network = engine.docker().getNetwork(encodeURIComponent(Name))
  const remove = () => network.remove().catch(unlessGone)
  // A killed process may have left this network behind, which would block the subnets.
  await remove()
  try {
    const body = { ...own, Name, ConfigFrom: { Network: configFrom } }
    await engine.docker().createNetwork(body)
    return (await network.inspect()).IPAM
  } finally {
    await remove()
  }
}

async function configurationOf(engine: EngineClient, name: string): Promise<Configuration> {
  const found: (Docker.NetworkInspectInfo & Configuration) | undefined = await engine
    .docker()
    .getNetwork(encodeURIComponent(name))
    .inspect()
    .catch(unlessGone)
  if (!found?.ConfigOnly || found.Name !== name) {
    throw taskFailed(`configuration network ${JSON.stringify(name)} does not exist`)
  }
  const { IPAM, Options, EnableIPv4, EnableIPv6 } = found
  return { IPAM, Options, EnableIPv4, EnableIPv6 }
}
