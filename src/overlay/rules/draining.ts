// Finds out whether a task that is about to stop still has active connections. An nftables set contains the task's
// addresses. For each address, it counts the packets of connections that clients have opened, in both directions.

import { formatAddress, parseAddress } from '../../lib/ip/cidr.ts'
import { DATA_PLANE_TABLE } from '../records/data-plane-config.ts'

/** Arguments of the `nft` calls, in the data plane's namespace, that list the packet counters. `drainingPackets` reads their output. */
export const DRAINING_QUERIES: readonly (readonly string[])[] = ['draining4', 'draining6'].map((set) => [
  'list',
  'set',
  'inet',
  DATA_PLANE_TABLE,
  set,
])

/**
 * Number of packets by address. Callers must only check whether a number has changed: the counters restart at 0 when
 * the tables are loaded again.
 */
export function drainingPackets(listing: string): ReadonlyMap<string, number> {
  const packets = new Map<string, number>()
  for (const [, text = '', count] of listing.matchAll(/([0-9a-f.:]+) counter packets (\d+)/g)) {
    const address = parseAddress(text)
    if (address) packets.set(formatAddress(address), Number(count))
  }
  return packets
}

/**
 * Arguments of the `conntrack` call, in the data plane's namespace, that lists the connections of an address. `hasConnections` reads its
 * output.
 */
export function connectionListing(address: string): readonly string[] {
  return ['-L', '-f', address.includes(':') ? 'ipv6' : 'ipv4', '--reply-src', address]
}

/** States of TCP and SCTP connections that are closed or were never established. */
const OVER = /\b(SYN_SENT|TIME_WAIT|CLOSE|LAST_ACK|NONE|SHUTDOWN_ACK_SENT|COOKIE_WAIT)\b/

/**
 * Whether the listing contains an open connection from a client.
 * @param listing output of `conntrack`, called with the arguments of `connectionListing`
 */
export function hasConnections(listing: string): boolean {
  return listing
    .split('\n')
    .some((line) => /^(tcp|udp|sctp)\s/.test(line) && !OVER.test(line) && !line.includes('[UNREPLIED]'))
}
