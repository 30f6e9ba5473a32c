// The rules with which the kernel echoes the probes of other nodes. No process takes part, so a node answers exactly as long as it can
// carry traffic, even while it is busy or swarmd-net restarts.

import { GATEWAY_TUNNEL, GATEWAY_TUNNEL_ENCRYPTED, TRIAL_TUNNEL } from '../records/data-plane-config.ts'

/** UDP ports of probes and notices in the data plane's namespace. Both are sent from the port `notice`, and echoed probes return to it. */
export const PATH_PORTS = { 'encrypted-probe': 6, probe: 7, notice: 8 } as const

/** Name of the map from a peer's address on the gateway network to the mark that routes a packet to it over WireGuard. */
export const PROBE_MARKS = 'probe_marks'

/**
 * Source address of echoed probes. The node's own address would not work, since the kernel forwards no packet that has a local source
 * address. This one lies in the same /30 as the name server's address, which no link uses.
 */
const ECHO_ADDRESS = '169.254.77.54'

const { 'encrypted-probe': ENCRYPTED, probe: PLAIN, notice: OWN } = PATH_PORTS
const TUNNELS = `{ "${GATEWAY_TUNNEL}", "${GATEWAY_TUNNEL_ENCRYPTED}" }`

/**
 * The rule that diverts incoming probes and notices. It must come first in the chain `raw`: once a packet has a conntrack zone, it can no
 * longer be excluded from tracking.
 */
export const RECEIVE_PROBES = `udp sport ${OWN} iifname ${TUNNELS} ip daddr @gateways4 jump probes`
/** The rule that accepts probes and notices, for the chains `forward` and `input`. */
export const ACCEPT_PROBES = `ct state untracked udp dport ${OWN} iifname ${TUNNELS} accept`
/** The rule that accepts trials, for the chain `input`. */
export const ACCEPT_TRIALS = `iifname "${TRIAL_TUNNEL}" udp dport ${OWN} accept`

export const PROBE_CHAINS = `map ${PROBE_MARKS} { type ipv4_addr : mark; }

  chain probes {
    udp dport ${OWN} notrack accept
    udp dport ${ENCRYPTED} meta mark set ether saddr map @marks_sealed
    udp dport { ${ENCRYPTED}, ${PLAIN} } notrack ip daddr set ip saddr ip saddr set ${ECHO_ADDRESS} udp dport set ${OWN} accept
  }

  chain send_probes {
    type route hook output priority raw; policy accept;
    ip daddr ${ECHO_ADDRESS} drop
    udp sport ${OWN} notrack
    udp sport ${OWN} udp dport ${ENCRYPTED} meta mark set ip daddr map @${PROBE_MARKS}
  }`
