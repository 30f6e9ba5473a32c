// The settings with which a node creates its part of a node-local network (api/node-local-network.ts).

import { isNodeLocal } from '../../api/node-local-network.ts'
import type { Network } from '../../api/objects.ts'
import { taskFailed } from '../executor.ts'
import { type EngineClient, isEngineError } from './engine-client.ts'

export interface NodeLocalSettings {
  readonly driver: string
  readonly isInternal: boolean
  readonly hasIpv6: boolean
  /** name of the node's network with `--config-only`; '' if there is none */
  readonly configFrom: string
}

/** The wanted state of the part; undefined for an overlay. As in Docker, the network's own subnets and options are left out. */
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

/** The fields of GET /networks/{id} that a network takes from its configuration network. */
interface Configuration {
  readonly IPAM?: unknown
  readonly Options?: unknown
  readonly EnableIPv4?: boolean
  readonly EnableIPv6?: boolean
}

/**
 * Fields for POST /networks/create. The configuration is copied, because an engine takes no labels beside `ConfigFrom`, and a part is
 * known by its label.
 * @throws {CodedError} TASK_FAILED if this node lacks the configuration network; the errors of EngineClient
 */
export async function nodeLocalFields(
  engine: EngineClient,
  { driver, isInternal, hasIpv6, configFrom }: NodeLocalSettings,
): Promise<Readonly<Record<string, unknown>>> {
  const configuration = configFrom === '' ? { EnableIPv6: hasIpv6 } : await configurationOf(engine, configFrom)
  return { Driver: driver, Internal: isInternal, ...configuration }
}

async function configurationOf(engine: EngineClient, name: string): Promise<Configuration> {
  const found = await engine
    .json<Required<Configuration> & { readonly Name: string; readonly ConfigOnly: boolean }>({
      method: 'GET',
      path: `/networks/${encodeURIComponent(name)}`,
    })
    .catch((error: unknown) => {
      if (!isEngineError(error, 404)) throw error
    })
  if (!found?.ConfigOnly || found.Name !== name) {
    throw taskFailed(`configuration network ${JSON.stringify(name)} does not exist`)
  }
  const { IPAM, Options, EnableIPv4, EnableIPv6 } = found
  return { IPAM, Options, EnableIPv4, EnableIPv6 }
}
