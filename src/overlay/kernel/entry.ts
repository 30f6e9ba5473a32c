// Kernel entries: the smallest things that can be added and removed separately, such as a link, an address or a route.
// Each entry has a unique key, and command lines that add and remove it. Two entries are equal if these lines are equal.

import { createHash } from 'node:crypto'
/** Properties that a link gets when it is created. To change one of them, the link must be deleted and created again. */
export type LinkMake =
  | { readonly kind: 'bridge'; readonly mac: string }
  | {
      readonly kind: 'vxlan'
      readonly vni: number
      readonly local: string
      readonly port: number
      /** Whether the tunnel itself answers ARP requests and neighbour solicitations, from its neighbour entries. */
      readonly proxy: boolean
      /** The tunnel's MAC; empty if the kernel chooses one. */
      readonly mac: string
    }
  /** A pair of veth links. One of them is a port of a bridge, and the engine moves the other one, `peer`, into a container. */
  | { readonly kind: 'container-port'; readonly peer: string }

export interface BridgePort {
  readonly hairpin: boolean
  readonly isolated: boolean
}

export type KernelEntry =
  | { readonly kind: 'link'; readonly device: string; readonly make: LinkMake }
  /** Properties that can be changed on an existing link. */
  | {
      readonly kind: 'device'
      readonly device: string
      /** The link's MTU; 0 leaves the MTU as it is. */
      readonly mtu: number
      readonly master: string
      readonly port: BridgePort | undefined
      readonly up: boolean
    }
  /** An IP address of a link, in CIDR notation. */
  | { readonly kind: 'address'; readonly device: string; readonly address: string }
  /** Address to which a tunnel sends the packets for `mac`. `port` 0: the tunnel's own port. */
  | {
      readonly kind: 'tunnel-fdb'
      readonly device: string
      readonly mac: string
      readonly target: string
      readonly port: number
    }
  /** Says which port of a bridge leads to a MAC. */
  | { readonly kind: 'bridge-fdb'; readonly bridge: string; readonly mac: string; readonly device: string }
  | { readonly kind: 'neighbour'; readonly device: string; readonly address: string; readonly mac: string }
  /** A route. If `via` and `device` are empty, the route makes its destination unreachable. */
  | {
      readonly kind: 'route'
      readonly family: 4 | 6
      readonly table: number
      readonly destination: string
      readonly via: string
      readonly device: string
    }
  | {
      readonly kind: 'rule'
      readonly family: 4 | 6
      readonly priority: number
      /** The link through which the packet came; absent: any. */
      readonly from?: string
      readonly mark: number
      /** 0: the rule does not test the mark. */
      readonly mask: number
      readonly table: number
      /** If present, the rule skips to the rule with this priority, and does not look into its table. */
      readonly goto?: number
    }

export type EntryMap = ReadonlyMap<string, KernelEntry>

export const MAIN_TABLE = 254
export const LOCAL_TABLE = 255
/** The table in which the subnets of overlays lead to the host (see outside-routes.ts). */
export const OUTSIDE_TABLE = 9999

const TABLE_NAMES: ReadonlyMap<number, string> = new Map([
  [MAIN_TABLE, 'main'],
  [LOCAL_TABLE, 'local'],
])

/** The number of a table as `ip` prints it; NaN for a name that the data plane does not use. */
export function tableNumber(text: string): number {
  return [...TABLE_NAMES].find(([, name]) => name === text)?.[0] ?? Number(text)
}

export function entryKey(entry: KernelEntry): string {
  switch (entry.kind) {
    case 'link':
      return `link ${entry.device}`
    case 'device':
      return `device ${entry.device}`
    case 'address':
      return `address ${entry.device} ${entry.address}`
    case 'tunnel-fdb':
      return `tunnel-fdb ${entry.device} ${entry.mac}`
    case 'bridge-fdb':
      return `bridge-fdb ${entry.bridge} ${entry.mac}`
    case 'neighbour':
      return `neighbour ${entry.device} ${entry.address}`
    case 'route':
      return `route ${entry.family} ${entry.table} ${entry.destination}`
    case 'rule':
      return `rule ${entry.family} ${entry.priority}`
  }
}

/**
 * Returns the link that an entry belongs to: the kernel removes the entry together with this link. Empty: the
 * entry belongs to no link.
 */
export function entryDevice(entry: KernelEntry): string {
  return entry.kind === 'rule' ? '' : entry.device
}

export function isIpv6(entry: KernelEntry): boolean {
  switch (entry.kind) {
    case 'route':
    case 'rule':
      return entry.family === 6
    case 'address':
    case 'neighbour':
      return entry.address.includes(':')
    case 'link':
    case 'device':
    case 'tunnel-fdb':
    case 'bridge-fdb':
      return false
  }
}

/** Returns a text for log messages. Two entries are equal if their texts are equal. */
export function describeEntry(entry: KernelEntry): string {
  if (entry.kind === 'link') return `link ${entry.device} ${makeText(entry.make)}`
  return `${entry.kind === 'rule' ? `-${entry.family} ` : ''}${addLines(entry).join('; ')}`
}

export function sameEntry(a: KernelEntry, b: KernelEntry): boolean {
  return describeEntry(a) === describeEntry(b)
}

function makeText(make: LinkMake): string {
  switch (make.kind) {
    case 'bridge':
      return `type bridge address ${make.mac}`
    case 'vxlan': {
      // the kernel does not list an unspecified address
      const local = /^[0.:]*$/.test(make.local) ? 'any' : make.local
      return `type vxlan id ${make.vni} local ${local} dstport ${make.port}${make.proxy ? ' proxy' : ''} ${make.mac}`
    }
    case 'container-port':
      return 'type veth'
  }
}

/** Returns the lines that add the entry, for the tool that `toolOf` returns. Empty for links, which `linkLine` creates. */
export function addLines(entry: KernelEntry): readonly string[] {
  switch (entry.kind) {
    case 'link':
      return []
    case 'device':
      return deviceLines(entry)
    case 'address':
      return [`addr replace ${entry.address} dev ${entry.device}${entry.address.includes(':') ? ' nodad' : ''}`]
    case 'tunnel-fdb': {
      const port = entry.port === 0 ? '' : ` port ${entry.port}`
      return [`fdb replace ${entry.mac} dev ${entry.device} dst ${entry.target}${port} self permanent`]
    }
    case 'bridge-fdb':
      return [`fdb replace ${entry.mac} dev ${entry.device} master static`]
    case 'neighbour':
      return [`neigh replace ${entry.address} lladdr ${entry.mac} dev ${entry.device} nud permanent`]
    case 'route':
      return [`route replace ${routeText(entry)}`]
    case 'rule':
      return [`rule add ${ruleText(entry)}`]
  }
}

/** Returns the lines that remove the entry, for the tool that `toolOf` returns. */
export function removeLines(entry: KernelEntry): readonly string[] {
  switch (entry.kind) {
    case 'link':
      return [`link del ${entry.device}`]
    case 'device':
      return []
    case 'address':
      return [`addr del ${entry.address} dev ${entry.device}`]
    case 'tunnel-fdb':
      return [`fdb del ${entry.mac} dev ${entry.device} self`]
    case 'bridge-fdb':
      return [`fdb del ${entry.mac} dev ${entry.device} master`]
    case 'neighbour':
      return [`neigh del ${entry.address} dev ${entry.device}`]
    case 'route':
      return [`route del ${routeText(entry)}`]
    case 'rule':
      return [`rule del ${ruleText(entry)}`]
  }
}

/** `ip6` stands for `ip -6`. It is needed for rules, which contain no address that would show the family. */
export type Tool = 'ip' | 'ip6' | 'bridge'

export function toolOf(entry: KernelEntry): Tool {
  if (entry.kind === 'tunnel-fdb' || entry.kind === 'bridge-fdb') return 'bridge'
  return entry.kind === 'rule' && entry.family === 6 ? 'ip6' : 'ip'
}

/**
 * Returns the command line that creates a link. If `inHost` is true, the line must run in the host's namespace. That is
 * necessary for tunnels, which send their packets from the namespace in which they are created, and for containers'
 * links, which the engine takes from the host's namespace.
 */
export function linkLine(
  device: string,
  make: LinkMake,
  mtu: number,
  namespace: string,
): { readonly inHost: boolean; readonly line: string } {
  switch (make.kind) {
    case 'bridge':
      // The MTU is set later, by `deviceLines`: a bridge ignores an MTU given at creation and follows its ports.
      return {
        inHost: false,
        line: `link add ${device} address ${make.mac} type bridge forward_delay 0 mcast_snooping 0`,
      }
    case 'vxlan': {
      const mac = make.mac === '' ? '' : ` address ${make.mac}`
      const tunnel = `id ${make.vni} local ${make.local} dstport ${make.port} nolearning${make.proxy ? ' proxy' : ''}`
      return { inHost: true, line: `link add ${device} mtu ${mtu}${mac} netns ${namespace} type vxlan ${tunnel}` }
    }
    case 'container-port':
      return {
        inHost: true,
        line: `link add ${device} index ${portIndex(device)} mtu ${mtu} netns ${namespace} type veth peer name ${make.peer} mtu ${mtu}`,
      }
  }
}

/**
 * Returns the interface index for a container's bridge port. It is far above the indexes that the kernel assigns, so that the two ends of
 * the veth never have the same index. With equal indexes, the kernel reports the carrier up to a second late, and a program in the
 * container that lists its links at startup finds none.
 */
function portIndex(device: string): number {
  return 2 ** 30 + (createHash('sha256').update(device).digest().readUInt32BE() >>> 2)
}

function deviceLines({ device, mtu, master, port, up }: Extract<KernelEntry, { kind: 'device' }>): readonly string[] {
  const onOff = (flag: boolean) => (flag ? 'on' : 'off')
  const mtuText = mtu === 0 ? '' : ` mtu ${mtu}`
  const lines: string[] = []
  if (mtuText !== '' || master !== '')
    lines.push(`link set ${device}${mtuText}${master === '' ? '' : ` master ${master}`}`)
  if (port) {
    // `mcast_flood` is on, since neighbour discovery needs multicast. Multicast packets do not leave the node, since
    // tunnels have no default destination.
    const flags = `hairpin ${onOff(port.hairpin)} isolated ${onOff(port.isolated)} learning off flood off mcast_flood on`
    lines.push(`link set ${device} type bridge_slave ${flags}`)
  }
  lines.push(`link set ${device} ${up ? 'up' : 'down'}`)
  return lines
}

function routeText({ family, table, destination, via, device }: Extract<KernelEntry, { kind: 'route' }>): string {
  const where = table === MAIN_TABLE ? '' : ` table ${table}`
  // `ip` takes the family from the address, but `default` is the same word for both families
  const to = family === 6 && destination === 'default' ? '::/0' : destination
  if (device === '') return `unreachable ${to}${where}`
  return `${to}${via === '' ? '' : ` via ${via}`} dev ${device}${via === '' ? '' : ' onlink'}${where}`
}

function ruleText(rule: Extract<KernelEntry, { kind: 'rule' }>): string {
  const { priority, from, mark, mask, table, goto } = rule
  const number = (value: number) => `0x${value.toString(16)}`
  return [
    `pref ${priority}`,
    ...(from === undefined ? [] : [`iif ${from}`]),
    ...(mask === 0 ? [] : [`fwmark ${number(mark)}/${number(mask)}`]),
    `lookup ${TABLE_NAMES.get(table) ?? table}`,
    ...(goto === undefined ? [] : [`goto ${goto}`]),
  ].join(' ')
}
