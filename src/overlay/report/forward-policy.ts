// Finds chains in the host's own nftables that drop the data plane's forwarded packets. An `accept` in another table cannot override them,
// and we must not change the administrator's tables. Probes between nodes miss this fault, since tunnels skip the forward hook.
// Also finds links that do not forward, and chains that drop what comes out of WireGuard, which to a probe looks like a closed outer port.

import {
  type DataPlaneProblem,
  FORWARD_DROPPED,
  FORWARDING_OFF,
  TUNNEL_DROPPED,
} from '../../api/networks/data-plane.ts'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { containsAddress, parseAddress, parseCidr } from '../../lib/ip/cidr.ts'
import type { Command } from '../kernel/commands.ts'
import { deviceWith, hostInterfaces, INTERFACE_LIST_ARGS } from '../kernel/host-interfaces.ts'
import { forwardingOf } from '../kernel/settings.ts'

/** The fields that are read from the JSON of `nft`; see libnftables-json(5). */
interface Chain {
  readonly family: string
  readonly table: string
  readonly name: string
  readonly hook?: string
  readonly policy?: string
}

interface Statement {
  readonly match?: { readonly op: string; readonly left: Key; readonly right: unknown }
  readonly vmap?: { readonly key: Key; readonly data: { readonly set?: readonly (readonly [unknown, Statement])[] } }
  readonly jump?: { readonly target: string }
  readonly goto?: { readonly target: string }
}

interface Key {
  readonly meta?: { readonly key: string }
  readonly ct?: { readonly key: string }
  readonly payload?: { readonly protocol?: string; readonly field?: string }
}

interface NftEntry {
  readonly chain?: Chain
  readonly rule?: { readonly chain: string; readonly expr: readonly Statement[] }
}

type ConntrackState = 'new' | 'untracked'

/** The first packet of a connection over IPv4. What is `undefined` is unknown. */
interface Packet {
  readonly protocol: 'tcp' | 'udp'
  readonly dport?: number
  /** default: `new` */
  readonly state?: ConntrackState
  readonly from: string
  readonly to: string
  readonly saddr: string | undefined
  readonly daddr: string | undefined
}

interface Host {
  readonly hostLink: string
  /** The data plane's address as the host sees it, for both incoming and outgoing connections. */
  readonly entryAddress: string
  /** The node's address. The link that has it counts as one of the host's external links. */
  readonly address: string
  /** The VXLANs that this node receives through WireGuard now. */
  readonly tunnels?: readonly Tunnel[]
}

export interface Tunnel {
  readonly links: readonly string[]
  readonly port: number
  /** The states that the node can give these packets. It finds by itself one that the firewall accepts. */
  readonly states: readonly ConntrackState[]
}

type Outcome = 'passes' | 'dropped' | 'returns'

/** Returns a problem for each of the administrator's chains and links that drops the data plane's packets. Never rejects. */
export async function forwardProblems(command: Command, host: Host): Promise<readonly DataPlaneProblem[]> {
  const { hostLink, address } = host
  const chains = (await listed(command, 'chains')).flatMap(({ chain }) => (chain && isAdminChain(chain) ? [chain] : []))
  const links = await outerLinks(command, address)
  const problems = [
    ...(await linkProblems(command, links)),
    ...(await tunnelProblems(command, chains, host.tunnels ?? [])),
  ]
  for (const chain of chains.filter(({ hook }) => hook === 'forward')) {
    const losses = forwardLosses(await listed(command, 'table', chain.family, chain.table), chain, host, links)
    if (losses.length === 0) continue
    const subject = `${chain.family} ${chain.table} ${chain.name}`
    const rules = ['iifname', 'oifname'].map((way) => `insert rule ${subject} ${way} ${hostLink} accept`).join('; ')
    const message = `the nftables chain ${subject} drops ${losses.join(' and ')}: run "nft '${rules}'" on the node, and add both rules to its nftables.conf`
    problems.push({ code: FORWARD_DROPPED, message, subject })
  }
  return problems
}

/** The kernel forwards a packet only if the link on which it arrived allows it, whatever `ip_forward` says. */
async function linkProblems(command: Command, links: readonly string[]): Promise<readonly DataPlaneProblem[]> {
  const problems: DataPlaneProblem[] = []
  for (const subject of new Set(links)) {
    const setting = forwardingOf(subject)
    if ((await command(['sysctl', '-n', setting])).stdout.trim() !== '0') continue
    const message = `forwarding is off on the link ${subject}, so neither published ports nor tasks get packets from there: run "sysctl -w ${setting}=1" on the node`
    problems.push({ code: FORWARDING_OFF, message, subject })
  }
  return problems
}

async function tunnelProblems(
  command: Command,
  chains: readonly Chain[],
  tunnels: readonly Tunnel[],
): Promise<readonly DataPlaneProblem[]> {
  const problems: DataPlaneProblem[] = []
  for (const chain of chains.filter(({ hook }) => hook === 'input' && tunnels.length > 0)) {
    const table = await listed(command, 'table', chain.family, chain.table)
    const closed = tunnels.filter(({ links, port: dport, states }) => {
      const packet = { protocol: 'udp', dport, to: '', saddr: undefined, daddr: undefined } as const
      return links.every((from) => states.every((state) => drops(table, chain, { ...packet, from, state })))
    })
    if (closed.length === 0) continue
    const subject = `${chain.family} ${chain.table} ${chain.name}`
    const ports = closed.map(({ port }) => port)
    const rule = `iifname "swc-wg*" udp dport { ${ports.join(', ')} } accept`
    const message = `the nftables chain ${subject} drops UDP ${ports.join(' and ')} on the WireGuard links: put the rule '${rule}' first in it, also in the node's nftables.conf`
    problems.push({ code: TUNNEL_DROPPED, message, subject })
  }
  return problems
}

/** Whether the chain certainly drops the packet. */
function drops(table: readonly NftEntry[], chain: Pick<Chain, 'name' | 'policy'>, packet: Packet): boolean {
  const outcome = outcomeIn(table, chain.name, packet)
  return outcome === 'dropped' || (outcome === 'returns' && chain.policy === 'drop')
}

/**
 * Describes which of the data plane's traffic the chain certainly drops. Normally a direction counts as dropped only if it is dropped for
 * every remote address; accepting only some addresses is taken as intended. The exception is a table that never names the data plane and
 * blocks even the node's own network in both directions. Its accept rules are meant for something else, such as a VPN.
 */
function forwardLosses(
  table: readonly NftEntry[],
  chain: Pick<Chain, 'name' | 'policy'>,
  { hostLink, entryAddress, address }: Host,
  outer: readonly string[],
): readonly string[] {
  const isDropped = (packet: Omit<Packet, 'protocol'>): boolean => drops(table, chain, { ...packet, protocol: 'tcp' })
  if (outer.length === 0) return []
  const losses = (peer: string | undefined): readonly string[] => {
    const isClosedIn = outer.every((from) => isDropped({ from, to: hostLink, saddr: peer, daddr: entryAddress }))
    const isClosedOut = outer.every((to) => isDropped({ from: hostLink, to, saddr: entryAddress, daddr: peer }))
    return [
      ...(isClosedIn ? ['connections to published ports'] : []),
      ...(isClosedOut ? ['outgoing connections of tasks'] : []),
    ]
  }
  const rules = JSON.stringify(table)
  const namesDataPlane = [hostLink, entryAddress].some((name) => rules.includes(`"${name}"`))
  const ofNeighbours = losses(address)
  return ofNeighbours.length === 2 && !namesDataPlane ? ofNeighbours : losses(undefined)
}

/**
 * Whether this is a forward or input chain that the administrator maintains. Chains of iptables and firewalld do not count, since swarmd-net adds
 * its accept rules to those itself.
 */
function isAdminChain({ family, table, name, hook }: Chain): boolean {
  const isOfIptables =
    family === 'ip' && ['FORWARD', 'INPUT'].includes(name) && ['filter', 'mangle', 'security'].includes(table)
  const isKnown = isOfIptables || table === 'firewalld' || /^swarmctl\d*$/.test(table)
  return (hook === 'forward' || hook === 'input') && (family === 'inet' || family === 'ip') && !isKnown
}

/** The best outcome that the packet can have in this chain. The recursion ends, since the kernel refuses loops between chains. */
function outcomeIn(table: readonly NftEntry[], chain: string, packet: Packet): Outcome {
  let mayReturn = false
  for (const statements of table.flatMap(({ rule }) => (rule?.chain === chain ? withoutMap(rule.expr) : []))) {
    const matches = statements.map((statement) => matchOf(statement, packet))
    const verdict = statements.at(-1)
    if (!verdict || matches.includes(false)) continue
    const target = verdict.jump?.target ?? verdict.goto?.target
    const outcome = target === undefined ? outcomeOf(verdict) : outcomeIn(table, target, packet)
    if (outcome === 'passes') return outcome
    if (outcome === undefined || (outcome === 'returns' && verdict.jump)) continue
    if (!matches.includes(undefined)) return mayReturn ? 'returns' : outcome
    mayReturn ||= outcome === 'returns'
  }
  return 'returns'
}

/**
 * Returns what a rule's verdict does to a packet. A named verdict map, a queue or an iptables extension may accept any packet, so these
 * count as `passes`.
 */
function outcomeOf(verdict: Statement): Outcome | undefined {
  if (['accept', 'vmap', 'queue', 'xt'].some((name) => name in verdict)) return 'passes'
  if ('drop' in verdict || 'reject' in verdict) return 'dropped'
  return 'return' in verdict ? 'returns' : undefined
}

/** Turns a rule with a map of verdicts into a rule for each verdict. */
function withoutMap(statements: readonly Statement[]): readonly (readonly Statement[])[] {
  const { key: left, data } = statements.at(-1)?.vmap ?? {}
  if (!left || !data?.set) return [statements]
  return data.set.map(([right, verdict]) => [...statements.slice(0, -1), { match: { op: '==', left, right } }, verdict])
}

/** Whether the packet matches the statement; `undefined` if that depends on something that is unknown about the packet. */
function matchOf(statement: Statement, packet: Packet): boolean | undefined {
  if (!statement.match) return 'limit' in statement || 'quota' in statement ? undefined : true
  const { op, left, right } = statement.match
  const foreign = ['icmp', 'icmpv6', 'ip6', ...(packet.protocol === 'udp' ? ['tcp'] : [])]
  if (foreign.includes(left.payload?.protocol ?? '')) return false
  const values = [(right as { readonly set?: unknown } | null)?.set ?? right].flat()
  const actual = actualOf(left, packet)
  if (actual === undefined) return undefined
  const results = values.map((value) => covers(value, actual))
  if (results.includes(undefined)) return undefined
  const isAmong = results.includes(true)
  if (op === '!=') return !isAmong
  return op === '==' || op === 'in' ? isAmong : undefined
}

/** Whether a value in a rule matches the packet's `actual` value; `undefined` if the rule's value is a named set or has an unknown form. */
function covers(value: unknown, actual: string): boolean | undefined {
  if (typeof value === 'number') return /^\d+$/.test(actual) ? value === Number(actual) : undefined
  if (typeof value === 'string') {
    if (value.startsWith('@')) return undefined
    return value.endsWith('*') ? actual.startsWith(value.slice(0, -1)) : value === actual
  }
  const { prefix } = (value ?? {}) as { readonly prefix?: { readonly addr: string; readonly len: number } }
  const [subnet, address] = [prefix && parseCidr(`${prefix.addr}/${prefix.len}`), parseAddress(actual)]
  return subnet && address?.family === subnet.family ? containsAddress(subnet, address) : undefined
}

function actualOf({ meta, ct, payload }: Key, packet: Packet): string | undefined {
  const { protocol, dport, state = 'new', from, to, saddr, daddr } = packet
  if (ct?.key === 'state') return state
  if (payload?.field === 'protocol') return protocol
  if (payload?.field === 'dport') return dport?.toString()
  if (payload?.protocol === 'ip') return { saddr, daddr }[payload.field ?? '']
  return { iifname: from, iif: from, oifname: to, oif: to, l4proto: protocol, nfproto: 'ipv4' }[meta?.key ?? '']
}

async function listed(command: Command, ...what: readonly string[]): Promise<readonly NftEntry[]> {
  return (
    (await jsonOf<{ readonly nftables?: NftEntry[] }>(command, ['nft', '-j', '-t', 'list', ...what]))?.nftables ?? []
  )
}

async function outerLinks(command: Command, address: string): Promise<readonly string[]> {
  const routes = await jsonOf<{ readonly dev?: string; readonly metric?: number }[]>(command, [
    'ip',
    '-json',
    'route',
    'show',
    'default',
  ])
  const { status, stdout } = await command(['ip', ...INTERFACE_LIST_ARGS])
  const own = deviceWith(hostInterfaces(status === 0 ? stdout : '').addresses, address)
  // The kernel lists first the route that it uses. Those with a higher metric are fallbacks.
  const used = (routes ?? []).filter(({ metric }) => metric === routes?.[0]?.metric)
  return [own, ...used.map(({ dev }) => dev)].filter((link) => link !== undefined)
}

/**
 * Runs a command and parses its output. Returns `undefined` if that is not JSON: older versions of `nft` print broken JSON for some rules.
 */
async function jsonOf<T>(command: Command, argv: readonly string[]): Promise<T | undefined> {
  return tryJson((await command(argv)).stdout) as T | undefined
}
