// Finds a chain of the host's own nftables that drops the data plane's forwarded packets. An `accept` in another table cannot overrule it,
// and the tables of the machine's owner are not ours to change. Tunnels do not pass this hook, so probes between nodes cannot see it.

import { type DataPlaneProblem, FORWARD_DROPPED } from '../../api/data-plane.ts'
import type { Command } from '../kernel/host-command.ts'
import { deviceWith, hostSurvey, SURVEY_ARGS } from '../kernel/host-survey.ts'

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

/** The first packet of a TCP connection over IPv4, of which only the links are known. */
interface Packet {
  readonly from: string
  readonly to: string
}

type Fate = 'passes' | 'dropped' | 'returns'

/** Never rejects. @param address the node's, which tells one of the host's links to the outside */
export async function forwardProblems(
  command: Command,
  { hostLink, address }: { readonly hostLink: string; readonly address: string },
): Promise<readonly DataPlaneProblem[]> {
  const chains = (await listed(command, 'chains')).flatMap(({ chain }) => (chain && isOwners(chain) ? [chain] : []))
  const links = chains.length > 0 ? await outerLinks(command, address) : []
  const problems: DataPlaneProblem[] = []
  for (const chain of chains) {
    const losses = forwardLosses(await listed(command, 'table', chain.family, chain.table), chain, hostLink, links)
    if (losses.length === 0) continue
    const subject = `${chain.family} ${chain.table} ${chain.name}`
    const rules = ['iifname', 'oifname'].map((way) => `insert rule ${subject} ${way} ${hostLink} accept`).join('; ')
    const message = `the nftables chain ${subject} drops ${losses.join(' and ')}: run "nft '${rules}'" on the node, and add both rules to its nftables.conf`
    problems.push({ code: FORWARD_DROPPED, message, subject })
  }
  return problems
}

/** What the chain drops for certain. A chain that accepts some such connections does what its owner wants. */
function forwardLosses(
  table: readonly NftEntry[],
  chain: Pick<Chain, 'name' | 'policy'>,
  hostLink: string,
  outer: readonly string[],
): readonly string[] {
  const isDropped = (packet: Packet): boolean => {
    const fate = fateIn(table, chain.name, packet)
    return fate === 'dropped' || (fate === 'returns' && chain.policy === 'drop')
  }
  if (outer.length === 0) return []
  return [
    ...(outer.every((from) => isDropped({ from, to: hostLink })) ? ['connections to published ports'] : []),
    ...(outer.every((to) => isDropped({ from: hostLink, to })) ? ['outgoing connections of tasks'] : []),
  ]
}

/** swarmd-net opens the chains of iptables and firewalld by itself. */
function isOwners({ family, table, name, hook }: Chain): boolean {
  const isOfIptables = family === 'ip' && name === 'FORWARD' && ['filter', 'mangle', 'security'].includes(table)
  const isKnown = isOfIptables || table === 'firewalld' || /^swarmctl\d*$/.test(table)
  return hook === 'forward' && (family === 'inet' || family === 'ip') && !isKnown
}

/** The best fate that the packet can have. The kernel refuses loops of chains. */
function fateIn(table: readonly NftEntry[], chain: string, packet: Packet): Fate {
  let mayReturn = false
  for (const statements of table.flatMap(({ rule }) => (rule?.chain === chain ? withoutMap(rule.expr) : []))) {
    const matches = statements.map((statement) => matchOf(statement, packet))
    const verdict = statements.at(-1)
    if (!verdict || matches.includes(false)) continue
    const target = verdict.jump?.target ?? verdict.goto?.target
    const fate = target === undefined ? fateOf(verdict) : fateIn(table, target, packet)
    if (fate === 'passes') return fate
    if (fate === undefined || (fate === 'returns' && verdict.jump)) continue
    if (!matches.includes(undefined)) return mayReturn ? 'returns' : fate
    mayReturn ||= fate === 'returns'
  }
  return 'returns'
}

/** A named map of verdicts, a queue or an extension of iptables may accept anything. */
function fateOf(verdict: Statement): Fate | undefined {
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

/** `undefined`: it depends on what is not known of the packet. */
function matchOf(statement: Statement, packet: Packet): boolean | undefined {
  if (!statement.match) return 'limit' in statement || 'quota' in statement ? undefined : true
  const { op, left, right } = statement.match
  if (['icmp', 'icmpv6', 'ip6'].includes(left.payload?.protocol ?? '')) return false
  const values = [(right as { readonly set?: unknown } | null)?.set ?? right].flat()
  const actual = actualOf(left, packet)
  if (actual === undefined || values.some((one) => typeof one !== 'string' || one.startsWith('@'))) return undefined
  const isAmong = (values as string[]).some((one) =>
    one.endsWith('*') ? actual.startsWith(one.slice(0, -1)) : one === actual,
  )
  if (op === '!=') return !isAmong
  return op === '==' || op === 'in' ? isAmong : undefined
}

function actualOf({ meta, ct, payload }: Key, { from, to }: Packet): string | undefined {
  if (ct?.key === 'state') return 'new'
  if (payload?.field === 'protocol') return 'tcp'
  return { iifname: from, iif: from, oifname: to, oif: to, l4proto: 'tcp', nfproto: 'ipv4' }[meta?.key ?? '']
}

async function listed(command: Command, ...what: readonly string[]): Promise<readonly NftEntry[]> {
  return (
    (await jsonOf<{ readonly nftables?: NftEntry[] }>(command, ['nft', '-j', '-t', 'list', ...what]))?.nftables ?? []
  )
}

async function outerLinks(command: Command, address: string): Promise<readonly string[]> {
  const routes = await jsonOf<{ readonly dev?: string }[]>(command, ['ip', '-json', 'route', 'show', 'default'])
  const { status, stdout } = await command(['ip', ...SURVEY_ARGS])
  const own = deviceWith(hostSurvey(status === 0 ? stdout : '').addresses, address)
  return [own, ...(routes ?? []).map(({ dev }) => dev)].filter((link) => link !== undefined)
}

/** Older versions of `nft` print broken JSON for some rules. */
async function jsonOf<T>(command: Command, argv: readonly string[]): Promise<T | undefined> {
  try {
    return JSON.parse((await command(argv)).stdout) as T
  } catch {
    return undefined
  }
}
