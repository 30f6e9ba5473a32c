// Reads the kernel entries of the data plane's namespace from the output of `ip -j` and `bridge -j`. Entries that the
// kernel adds itself are left out: routes of connected networks, link-local addresses and the MACs of bridge ports.

import type { Steps } from '../../lib/async/slices.ts'
import { CodedError } from '../../lib/errors.ts'
import { BRIDGE_LINK_LOCAL, BRIDGE_PORT_PREFIX, containerPort } from '../records/data-plane-config.ts'
import { type EntryMap, entryKey, type KernelEntry, type LinkMake, tableNumber } from './entry.ts'
import type { ListedLink } from './host-interfaces.ts'

/** Outputs of the commands in OBSERVE_BATCHES, in the same order. */
export type ObservedTexts = readonly string[]

const FAMILY_LINES = ['addr show', 'neigh show nud permanent', 'route show table all', 'rule show']

/**
 * Commands whose outputs `observedEntrySteps` reads. Commands of the same program run in one process, since
 * starting a process takes longer than running a command.
 */
export const OBSERVE_BATCHES: readonly ObserveBatch[] = [
  { tool: 'ip', args: ['-j', '-d', '-4'], lines: ['link show', ...FAMILY_LINES] },
  { tool: 'ip', args: ['-j', '-d', '-6'], lines: FAMILY_LINES },
  { tool: 'bridge', args: ['-j'], lines: ['fdb show'] },
]

export interface ObserveBatch {
  readonly tool: 'ip' | 'bridge'
  readonly args: readonly string[]
  readonly lines: readonly string[]
}

/**
 * Splits a batch's output into the outputs of its commands, each of which prints one line of JSON.
 * @throws {CodedError} KERNEL_UNREADABLE if lines are missing
 */
export function outputsOf({ tool, lines }: ObserveBatch, output: string): ObservedTexts {
  const texts = output.split('\n').filter((line) => line !== '')
  if (texts.length === lines.length) return texts
  throw new CodedError('KERNEL_UNREADABLE', `${tool} answered ${lines.length} commands with ${texts.length} lines`)
}

/**
 * Reads the outputs in steps, between which other work can run.
 * @throws {CodedError} KERNEL_UNREADABLE if one is not JSON
 */
export function* observedEntrySteps(texts: ObservedTexts): Steps<EntryMap> {
  const [links = '', addresses4 = '', neighbours4 = '', routes4 = '', rules4 = ''] = texts
  const [addresses6 = '', neighbours6 = '', routes6 = '', rules6 = '', fdb = ''] = texts.slice(5)
  const entries = new Map<string, KernelEntry>()
  yield* collect(entries, links, linkEntries)
  for (const text of [addresses4, addresses6]) yield* collect(entries, text, addressEntries)
  yield* collect(entries, fdb, fdbEntries)
  for (const text of [neighbours4, neighbours6]) yield* collect(entries, text, neighbourEntries)
  yield* collect(entries, routes4, (raw: RawRoute) => routeEntries(raw, 4))
  yield* collect(entries, routes6, (raw: RawRoute) => routeEntries(raw, 6))
  yield* collect(entries, rules4, (raw: RawRule) => ruleEntries(raw, 4))
  yield* collect(entries, rules6, (raw: RawRule) => ruleEntries(raw, 6))
  return entries
}

const STEP_RECORDS = 100

function* collect<T>(
  into: Map<string, KernelEntry>,
  text: string,
  entriesOf: (raw: T) => readonly KernelEntry[],
): Steps<void> {
  yield
  let count = 0
  for (const raw of parse<T>(text)) {
    for (const entry of entriesOf(raw)) into.set(entryKey(entry), entry)
    if (++count % STEP_RECORDS === 0) yield
  }
}

interface RawLink {
  readonly ifname: string
  readonly flags: readonly string[]
  readonly mtu: number
  readonly master?: string
  readonly address?: string
  readonly linkinfo?: {
    readonly info_kind?: string
    readonly info_data?: {
      readonly id?: number
      readonly local?: string
      readonly local6?: string
      readonly port?: number
      readonly proxy?: boolean
    }
    readonly info_slave_kind?: string
    readonly info_slave_data?: {
      readonly hairpin?: boolean
      readonly isolated?: boolean
      readonly learning?: boolean
      readonly flood?: boolean
      readonly mcast_flood?: boolean
    }
  }
}

interface RawFdb {
  readonly mac: string
  readonly ifname: string
  readonly dst?: string
  readonly port?: number
  readonly flags: readonly string[]
  readonly master?: string
  readonly state: string
}

interface RawNeighbour {
  readonly dst: string
  readonly dev: string
  readonly lladdr?: string
}

interface RawRoute {
  readonly type?: string
  readonly dst: string
  readonly gateway?: string
  readonly dev?: string
  readonly table?: string
  readonly protocol?: string
}

interface RawRule {
  readonly priority: number
  readonly iif?: string
  readonly goto?: number
  readonly fwmark?: string
  readonly fwmask?: string
  readonly table?: string
}

function parse<T>(text: string): readonly T[] {
  if (text.trim() === '') return []
  try {
    const value: unknown = JSON.parse(text)
    if (Array.isArray(value)) return (value as readonly T[]).filter((one) => Object.keys(one as object).length > 0)
  } catch (error) {
    throw new CodedError('KERNEL_UNREADABLE', 'the output of "ip" or "bridge" is not JSON', { cause: error })
  }
  throw new CodedError('KERNEL_UNREADABLE', 'the output of "ip" or "bridge" is not a list')
}

function linkEntries(raw: RawLink): readonly KernelEntry[] {
  const make = linkMake(raw)
  const slave = raw.linkinfo?.info_slave_kind === 'bridge' ? raw.linkinfo.info_slave_data : undefined
  const odd = slave && (slave.learning !== false || slave.flood !== false || slave.mcast_flood !== true)
  const device: KernelEntry = {
    kind: 'device',
    device: raw.ifname,
    mtu: keepsMtu(raw) ? 0 : raw.mtu,
    master: raw.master ?? '',
    port: slave && !odd ? { hairpin: slave.hairpin === true, isolated: slave.isolated === true } : undefined,
    up: raw.flags.includes('UP'),
  }
  return make ? [{ kind: 'link', device: raw.ifname, make }, device] : [device]
}

/** Whether the data plane leaves this link's MTU alone. That holds for the loopback device and for the link to the host. */
function keepsMtu({ ifname, linkinfo }: RawLink): boolean {
  return ifname === 'lo' || (linkinfo?.info_kind === 'veth' && !ifname.startsWith(BRIDGE_PORT_PREFIX))
}

/** The properties with which a link was created; `undefined` for links that DesiredKernel does not create, such as `lo`. */
function linkMake({ ifname, address = '', linkinfo }: RawLink): LinkMake | undefined {
  const data = linkinfo?.info_data
  switch (linkinfo?.info_kind ?? '') {
    case 'bridge':
      return { kind: 'bridge', mac: address }
    case 'vxlan':
      return {
        kind: 'vxlan',
        vni: data?.id ?? 0,
        local: data?.local ?? data?.local6 ?? '',
        port: data?.port ?? 0,
        proxy: data?.proxy === true,
        // only tunnels of the gateway network have a fixed MAC, and only they have no `proxy`
        mac: data?.proxy === true ? '' : address,
      }
    case 'veth':
      return ifname.startsWith(BRIDGE_PORT_PREFIX)
        ? { kind: 'container-port', peer: containerPort(ifname.slice(BRIDGE_PORT_PREFIX.length)) }
        : undefined
    default:
      return undefined
  }
}

function addressEntries({ ifname, addr_info }: ListedLink): readonly KernelEntry[] {
  return addr_info
    .filter(({ scope, local }) => scope === 'global' || local === BRIDGE_LINK_LOCAL)
    .map(({ local, prefixlen }) => ({ kind: 'address', device: ifname, address: `${local}/${prefixlen}` }))
}

function fdbEntries({ mac, ifname, dst, port, flags, master, state }: RawFdb): readonly KernelEntry[] {
  if (flags.includes('self') && dst !== undefined) {
    return [{ kind: 'tunnel-fdb', device: ifname, mac, target: dst, port: port ?? 0 }]
  }
  // entries with the state `permanent` are the MACs of the ports themselves
  return master !== undefined && state === 'static' ? [{ kind: 'bridge-fdb', bridge: master, mac, device: ifname }] : []
}

function neighbourEntries({ dst, dev, lladdr }: RawNeighbour): readonly KernelEntry[] {
  return lladdr === undefined ? [] : [{ kind: 'neighbour', device: dev, address: dst, mac: lladdr }]
}

const OTHERS_ROUTES = new Set(['kernel', 'ra', 'redirect'])

function routeEntries(raw: RawRoute, family: 4 | 6): readonly KernelEntry[] {
  const { type = 'unicast', dst, gateway = '', dev = '', table = 'main', protocol = '' } = raw
  if (OTHERS_ROUTES.has(protocol) || table === 'local') return []
  const number = tableNumber(table)
  const unreachable = type === 'unreachable'
  if (Number.isNaN(number) || (type !== 'unicast' && !unreachable)) return []
  const [via, device] = unreachable ? ['', ''] : [gateway, dev]
  return [{ kind: 'route', family, table: number, destination: dst, via, device }]
}

/** The priority of the first of the kernel's two last rules, which stay. */
const KERNEL_RULES_PRIORITY = 32766

function ruleEntries(raw: RawRule, family: 4 | 6): readonly KernelEntry[] {
  const { priority, iif, fwmark, fwmask = '0xffffffff', table = 'unspecified', goto } = raw
  const action = { table: tableNumber(table), ...(goto !== undefined && { goto }) }
  if (priority >= KERNEL_RULES_PRIORITY || Number.isNaN(action.table)) return []
  const [mark, mask] = fwmark === undefined ? [0, 0] : [Number(fwmark), Number(fwmask)]
  return [{ kind: 'rule', family, priority, ...(iif !== undefined && { from: iif }), mark, mask, ...action }]
}
