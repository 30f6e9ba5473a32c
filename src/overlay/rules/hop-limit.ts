// Keeps the data plane from counting as a hop between the host and a container, so that a hop limit (IPv4's time to live) reaches as far as
// on the engine's bridge. Clouds rely on that count: EC2 sends an instance's token with a limit of 2 to admit containers, and of 1 to keep
// them out. Only hops that begin or end at the host or at a container are left out. These two count theirs, so every loop still ends.

import { groupBy } from '../../lib/collections/group-by.ts'
import { GATEWAY_BRIDGE, GATEWAY_TUNNEL, GATEWAY_TUNNEL_ENCRYPTED } from '../records/data-plane-config.ts'

/**
 * Marks a packet that came with a limit of 1. The kernel would drop it before the forward hook, so it gets its hop back in advance. That
 * does not work for all packets, since a limit of 255 would overflow. The bit is outside MARK_MASK, and is cleared before the packet
 * leaves.
 */
const LAST_HOP_MARK = 0x100_0000
const GROUP_SIZE = 16

/** @param up name of the link to the host */
export function hopLimitChains(up: string): string {
  const tunnels = `"${GATEWAY_TUNNEL}", "${GATEWAY_TUNNEL_ENCRYPTED}"`
  const links = `{ "${up}", "${GATEWAY_BRIDGE}", ${tunnels} }`
  const isLastHop = `meta mark & ${LAST_HOP_MARK} != 0`
  const markLastHop = `meta mark set meta mark | ${LAST_HOP_MARK}`
  // Highest first, since senders begin with 64, 128 or 255.
  const limits = Array.from({ length: 254 }, (_, at) => 254 - at)
  const groups = [...groupBy(limits, (limit) => Math.floor(limit / GROUP_SIZE))]
  // nft cannot calculate, and sets IPv4's limit to constants only. The groups keep a packet from passing a rule for each value.
  const ipv4 = groups.map(
    ([group, members]) => `chain ttl_${group} {
    ${members.map((limit) => `ip ttl ${limit} ip ttl set ${limit + 1} accept`).join('\n    ')}
  }`,
  )
  return `chain last_hop {
    type filter hook prerouting priority mangle + 1; policy accept;
    ip ttl 1 iifname ${links} ip ttl set 2 ${markLastHop}
    ip6 hoplimit 1 iifname ${links} ip6 hoplimit set 2 ${markLastHop}
  }

  chain hop_limit {
    type filter hook forward priority filter + 1; policy accept;
    ${isLastHop} iifname { ${tunnels} } oifname { ${tunnels} } drop
    ${isLastHop} meta mark set meta mark ^ ${LAST_HOP_MARK} accept
    iifname != ${links} accept
    iifname { ${tunnels} } oifname { ${tunnels} } accept
    ip ttl vmap { ${groups.flatMap(([group, members]) => members.map((limit) => `${limit} : goto ttl_${group}`)).join(', ')} }
    ip6 hoplimit set ip6 hoplimit map { ${limits.map((limit) => `${limit} : ${limit + 1}`).join(', ')} }
  }

  ${ipv4.join('\n\n  ')}`
}
