// A task sees the client's own address on a published port, so its reply follows the container's routes. If another network, such as a
// macvlan, has the default gateway or the client's subnet, the reply would never reach the ingress network. A rule by source leads it there.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { errorMessage } from '../../lib/errors.ts'
import { DNS_ADDRESS } from '../../overlay/records/data-plane-config.ts'
import { taskFailed } from '../executor.ts'

/** The fields that are read from `NetworkSettings` of GET /containers/{id}/json. */
export interface RoutedNetworks {
  readonly SandboxKey?: string
  readonly Networks?: Readonly<Record<string, RoutedEndpoint>> | null
}

interface RoutedEndpoint {
  readonly Gateway?: string
  readonly IPAMConfig?: { readonly IPv4Address?: string } | null
}

/** Both the number of the routing table and the priority of the rule. */
const TABLE = '7946'

/** Arguments of `ip`; none if the container has no other way out than the ingress network, or is not on it. */
export function replyCommands({ Networks }: RoutedNetworks): readonly (readonly string[])[] {
  const withGateway = Object.values(Networks ?? {}).filter(({ Gateway }) => Gateway)
  // Of a task's networks with a gateway, only the ingress network has its address from the managers.
  const { Gateway, IPAMConfig } = withGateway.find(({ IPAMConfig }) => IPAMConfig?.IPv4Address) ?? {}
  if (withGateway.length < 2 || !Gateway || !IPAMConfig?.IPv4Address) return []
  return [
    ['route', 'replace', 'default', 'via', Gateway, 'table', TABLE],
    ['rule', 'add', 'from', IPAMConfig.IPv4Address, 'lookup', TABLE, 'priority', TABLE],
    // The name server is behind that gateway too.
    ['route', 'replace', DNS_ADDRESS, 'via', Gateway],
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
