// Blocks new connections to a proxy while it reloads. During a reload, Caddy fails TLS handshakes that have no certificate yet, and closes
// HTTP/1 connections whose first request it has not read. Clients retry neither, but they do resend a dropped SYN after a second.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { PROBE_ADDRESS } from './caddy-probe.ts'

export interface DelayOptions {
  /** path of the network namespace of the proxy's container */
  readonly sandbox: string
  readonly clock: Clock
  readonly log: Log
  readonly signal: AbortSignal
}

const NAME = 'inet swarmctl_reload'
const TABLE = `table ${NAME}`
/** The nftables script that drops new connections. The ports in its set expire, so they open again even if swarmd dies during a reload. */
const DROP_SCRIPT = `${TABLE}; delete ${TABLE}; ${TABLE} {
  set ports { type inet_service; timeout 5s; elements = { 80, 443 }; }
  chain input {
    type filter hook input priority filter;
    ip daddr ${PROBE_ADDRESS} accept;
    tcp flags & (syn | ack) == syn tcp dport @ports counter drop;
  }
}`
const RENEW = `flush set ${NAME} ports; add element ${NAME} ports { 80, 443 }`
const CLIENTS: readonly string[] = [
  '-Htn',
  'state',
  'established',
  'state',
  'syn-recv',
  '( sport = :80 or sport = :443 )',
]

/**
 * The block is renewed at this interval, because a reload on a busy node can outlast it. Renewal ends after RENEW_FOR_MS,
 * in case Caddy hangs.
 */
const RENEW_EVERY_MS = 1_500
const RENEW_FOR_MS = 15_000
/** How long a reload waits, so that connected clients can finish their handshake and send a request. */
const SETTLE_MS = 500
/** Pause after a reload that has blocked clients, so that they can connect before the next reload. */
const REOPEN_MS = 1_200

/** Blocks new connections while `reload` runs. If blocking fails, `reload` runs anyway. */
export async function delayConnections(
  { sandbox, clock, log, signal }: DelayOptions,
  reload: () => Promise<void>,
): Promise<void> {
  const inside = async (argv: readonly string[], input = ''): Promise<string> => {
    try {
      const running = promisify(execFile)('nsenter', [`--net=${sandbox}`, ...argv], { maxBuffer: 64 * 1024 * 1024 })
      running.child.stdin?.on('error', () => {}).end(input) // the exit code tells a failure
      return (await running).stdout
    } catch (error) {
      log.warn({ reason: errorMessage(error) }, 'could not protect connections while the HTTP proxy reloads')
      return ''
    }
  }
  await inside(['nft', DROP_SCRIPT])
  const ended = new AbortController()
  const renew = async (): Promise<void> => {
    const untilMs = clock.nowMs() + RENEW_FOR_MS
    for (;;) {
      await sleep(clock, RENEW_EVERY_MS, ended.signal)
      if (ended.signal.aborted || clock.nowMs() > untilMs) return
      await inside(['nft', RENEW])
    }
  }
  const renewing = renew()
  try {
    const clients = await inside(['ss', ...CLIENTS])
    const settled = clients === '' ? undefined : sleep(clock, SETTLE_MS, signal)
    await Promise.all([inside(['nft', '-f', '-'], lingerRules(clients)), settled])
    await reload()
  } finally {
    ended.abort()
    await renewing
    const rules = await inside(['nft', `list ${TABLE}`])
    await inside(['nft', `delete ${TABLE}`])
    if (/counter packets [1-9]/.test(rules)) await sleep(clock, REOPEN_MS, signal)
  }
}

const LINGER_TABLE = 'inet swarmctl_linger'
const FAMILIES = [
  { header: 'ip', type: 'ipv4_addr', peer: /\s(?:\[::ffff:)?([\d.]+)\]?:(\d+)\s*$/ },
  { header: 'ip6', type: 'ipv6_addr', peer: /\s\[([\da-f:]+)\]:(\d+)\s*$/ },
] as const

/**
 * Protects the end of slow HTTP/2 downloads during a reload. Caddy closes an old connection a second after its last write, when megabytes
 * may still wait in the kernel. The client's next frame would make the kernel reset the connection and discard them. So these rules drop
 * data that a client sends to such a closed socket. The client's acknowledgements still pass. Returns an nftables script that protects
 * these connections, for the proxy's network namespace. Connections that were protected at earlier reloads stay protected.
 * @param connections the output of `ss -Htn`
 */
function lingerRules(connections: string): string {
  const each = FAMILIES.map(({ header, type, peer }) => {
    const [set, client] = [`old_${header}`, `${header} saddr . tcp sport`]
    const peers = connections.split('\n').flatMap((line) => peer.exec(line)?.slice(1).join(' . ') ?? [])
    return `
      add set ${LINGER_TABLE} ${set} { type ${type} . inet_service; flags dynamic, timeout; timeout 1d; size 1000000; }
      add rule ${LINGER_TABLE} input tcp flags & syn == syn ${client} @${set} delete @${set} { ${client} }
      add rule ${LINGER_TABLE} input tcp flags & psh == psh tcp dport @shows_owner ${client} @${set} drop
      ${peers.length > 0 ? `add element ${LINGER_TABLE} ${set} { ${peers.join(', ')} }` : ''}`
  })
  // The rules recognise a closed socket by its having no owner (`skuid`). To be safe, they drop nothing on a port until `skuid` has shown
  // an owner for an open socket there.
  return `add table ${LINGER_TABLE}
    add set ${LINGER_TABLE} shows_owner { type inet_service; flags dynamic; }
    add chain ${LINGER_TABLE} input { type filter hook input priority filter; }
    flush chain ${LINGER_TABLE} input
    add rule ${LINGER_TABLE} input iif lo accept
    add rule ${LINGER_TABLE} input tcp dport { 80, 443 } meta skuid >= 0 add @shows_owner { tcp dport } accept
    ${each.join('')}\n`
}
