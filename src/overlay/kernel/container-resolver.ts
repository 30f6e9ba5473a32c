// Redirects a container's DNS queries for 127.0.0.11 to the data plane's name server, with rules in the container's network namespace. The
// engine's resolver at that address knows only the containers of its own node, and stops when the engine stops.

import { containsAddress, parseAddress, parseCidr } from '../../lib/ip/cidr.ts'
import { DNS_ADDRESS } from '../records/data-plane-config.ts'
import type { DesiredState, LocalAttachment } from '../records/desired-state.ts'

/** Docker's address of the name server in each container on a user-defined network. */
export const RESOLVER_ADDRESS = '127.0.0.11'

export interface ResolverPath {
  /** The container's address from which its queries are sent. */
  readonly source: string
  readonly server: string
}

const TABLE = 'ip swarmctl'
const LOOPBACK = '127.0.0.1'
/**
 * Temporary destination of queries from 127.0.0.1, whose source address the rules rewrite. The answers then come from this address, so the
 * rules can recognise them and restore the original addresses.
 */
const STAND_IN = '127.77.53.11'

/**
 * Chooses the addresses with which a container reaches the name server. Returns `undefined` if the container has no IPv4 address on our
 * networks. An overlay's gateway is preferred to DNS_ADDRESS, since it stays reachable when a VPN client takes over the default route.
 */
export function resolverPath(
  attachments: readonly LocalAttachment[],
  { networks }: Pick<DesiredState, 'networks'>,
): ResolverPath | undefined {
  const paths = attachments.flatMap(({ networkId, addresses }): readonly ResolverPath[] => {
    const source = addresses.find((address) => !address.includes(':'))
    const parsed = parseAddress(source ?? '')
    if (source === undefined || !parsed) return []
    const network = networks.get(networkId)
    const own = (network && !network.ingress ? network.subnets : []).find(({ subnet }) => {
      const cidr = parseCidr(subnet)
      return cidr && containsAddress(cidr, parsed)
    })
    return [{ source, server: own?.gateway ?? DNS_ADDRESS }]
  })
  return paths.find(({ server }) => server !== DNS_ADDRESS) ?? paths[0]
}

/**
 * Returns the `nft` script that replaces the container's DNS rules. If `path` is undefined, the new rules only refuse queries.
 * The kernel routes no packet from or to 127.0.0.1 over a link, so the rules replace this address in queries and restore it in answers. The
 * sysctl `route_localnet` would be simpler, but it opens the container's loopback ports to its neighbours.
 * @param gateways gateway addresses of the overlays that the container has been on
 */
export function resolverScript(path: ResolverPath | undefined, gateways: Iterable<string>): string {
  const removal = `table ${TABLE}\ndelete table ${TABLE}\n`
  if (!path) return `${removal}${refusal([DNS_ADDRESS, ...gateways])}`
  const { source, server } = path
  const both = (rule: (protocol: string) => string) => ['udp', 'tcp'].map(rule).join('\n    ')
  return `${removal}table ${TABLE} {
  chain queries {
    type route hook output priority -300;
    ${both((protocol) => `ip saddr ${LOOPBACK} ip daddr ${RESOLVER_ADDRESS} ${protocol} dport 53 ip saddr set ${source} ip daddr set ${STAND_IN}`)}
  }
  chain server {
    type nat hook output priority -110;
    ip daddr ${STAND_IN} dnat to ${server}
    ${both((protocol) => `ip saddr ${source} ip daddr ${RESOLVER_ADDRESS} ${protocol} dport 53 dnat to ${server}`)}
  }
  chain answers {
    type filter hook input priority 200;
    ip saddr ${STAND_IN} ip saddr set ${RESOLVER_ADDRESS} ip daddr set ${LOOPBACK}
  }
}
`
}

/**
 * Returns rules that make DNS queries to `servers` fail at once. Without them, an older engine would still ask our name server for a
 * container that has left our networks, and would wait 4 s for an answer.
 */
function refusal(servers: readonly string[]): string {
  return `table ${TABLE} {
  chain gone {
    type filter hook output priority 0;
    ip daddr { ${[...new Set(servers)].join(', ')} } meta l4proto { udp, tcp } th dport 53 drop
  }
}
`
}
