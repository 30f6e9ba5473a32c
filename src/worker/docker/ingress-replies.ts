// Routes replies on published ports back through the ingress network, with a source-based rule. A task sees the client's real address. So
// if another network, such as a macvlan, has the default route or the client's subnet, the reply would leave through that network.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { errorMessage } from '../../lib/errors.ts'
import { formatAddress, parseAddress } from '../../lib/ip/cidr.ts'
import { ENDPOINT_REPLIES_KEY } from '../../overlay/records/driver-options.ts'
import { taskFailed } from '../executor.ts'

/** The fields that are read from `NetworkSettings` of GET /containers/{id}/json. */
export interface RoutedNetworks {
  readonly SandboxKey?: string
  readonly Networks?: Readonly<Record<string, RoutedEndpoint>> | null
}

export interface RoutedEndpoint {
  readonly IPAddress?: string
  readonly IPPrefixLen?: number
  readonly GlobalIPv6Address?: string
  readonly IPv6Gateway?: string
  readonly DriverOpts?: Readonly<Record<string, string>> | null
}

/** This number is used both for the routing table of the replies and for the priority of the rule that selects it. */
const TABLE = '7946'

/**
 * Returns the arguments for each call of `ip` that sets up the routes for replies. The list is empty if the container is not on the ingress
 * network, or if no other network gives it a gateway.
 */
export function replyCommands({ Networks }: RoutedNetworks): readonly (readonly string[])[] {
  const endpoints = Object.values(Networks ?? {})
  const ingress = endpoints.find(({ DriverOpts }) => DriverOpts?.[ENDPOINT_REPLIES_KEY])
  const { IPAddress = '', IPPrefixLen = 0, GlobalIPv6Address = '' } = ingress ?? {}
  const own = parseAddress(IPAddress)
  if (!own) return []
  // The gateway has the first address of this node's block of the ingress subnet. A container's IPv6 address ends with its IPv4 address, so
  // the distance to the gateway is the same in both families.
  const distance = (own.value % 2n ** BigInt(32 - IPPrefixLen)) - 1n
  const ownV6 = parseAddress(GlobalIPv6Address)
  const gateway = formatAddress({ family: 4, value: own.value - distance })
  const commands = bySource('-4', IPAddress, gateway)
  if (!ownV6) return commands
  const gatewayV6 = formatAddress({ family: 6, value: ownV6.value - distance })
  // Prefer a default route in the main table, because it is updated when the IPv6 prefix changes. A source-based rule is needed only if
  // another network has an IPv6 gateway.
  if (endpoints.some(({ IPv6Gateway }) => IPv6Gateway))
    return [...commands, ...bySource('-6', GlobalIPv6Address, gatewayV6)]
  return [...commands, ['-6', 'route', 'replace', 'default', 'via', gatewayV6]]
}

function bySource(family: string, source: string, gateway: string): readonly (readonly string[])[] {
  return [
    [family, 'route', 'replace', 'default', 'via', gateway, 'table', TABLE],
    [family, 'rule', 'add', 'from', source, 'lookup', TABLE, 'priority', TABLE],
  ]
}

/** @throws {CodedError} TASK_FAILED */
export async function routeIngressReplies(networks: RoutedNetworks): Promise<void> {
  for (const args of replyCommands(networks)) {
    await promisify(execFile)('nsenter', [`--net=${networks.SandboxKey}`, 'ip', ...args]).catch((error: unknown) => {
      if (errorMessage(error).includes('File exists')) return
      throw taskFailed(`could not route the replies of published ports: ${errorMessage(error).trim()}`, error)
    })
  }
}
