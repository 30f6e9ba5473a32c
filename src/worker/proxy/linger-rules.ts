// Protects the end of slow HTTP/2 downloads during a reload. Caddy closes an old connection a second after its last write, when megabytes
// may still wait in the kernel. The client's next frame would make the kernel reset the connection and discard them. So these rules drop
// data that a client sends to such a closed socket. The client's acknowledgements still pass.

const TABLE = 'inet swarmctl_linger'
const FAMILIES = [
  { header: 'ip', type: 'ipv4_addr', peer: /\s(?:\[::ffff:)?([\d.]+)\]?:(\d+)\s*$/ },
  { header: 'ip6', type: 'ipv6_addr', peer: /\s\[([\da-f:]+)\]:(\d+)\s*$/ },
] as const

/**
 * Returns an nftables script that protects these connections, for the proxy's network namespace. Connections that were protected at earlier
 * reloads stay protected.
 * @param connections the output of `ss -Htn`
 */
export function lingerRules(connections: string): string {
  const each = FAMILIES.map(({ header, type, peer }) => {
    const [set, client] = [`old_${header}`, `${header} saddr . tcp sport`]
    const peers = connections.split('\n').flatMap((line) => peer.exec(line)?.slice(1).join(' . ') ?? [])
    return `
      add set ${TABLE} ${set} { type ${type} . inet_service; flags dynamic, timeout; timeout 1d; size 1000000; }
      add rule ${TABLE} input tcp flags & syn == syn ${client} @${set} delete @${set} { ${client} }
      add rule ${TABLE} input tcp flags & psh == psh tcp dport @shows_owner ${client} @${set} drop
      ${peers.length > 0 ? `add element ${TABLE} ${set} { ${peers.join(', ')} }` : ''}`
  })
  // The rules recognise a closed socket by its having no owner (`skuid`). To be safe, they drop nothing on a port until `skuid` has shown
  // an owner for an open socket there.
  return `add table ${TABLE}
    add set ${TABLE} shows_owner { type inet_service; flags dynamic; }
    add chain ${TABLE} input { type filter hook input priority filter; }
    flush chain ${TABLE} input
    add rule ${TABLE} input iif lo accept
    add rule ${TABLE} input tcp dport { 80, 443 } meta skuid >= 0 add @shows_owner { tcp dport } accept
    ${each.join('')}\n`
}
