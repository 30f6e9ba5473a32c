// Reads facts about the host: its routes and addresses, the MTU towards other nodes, and which program uses a port. Nothing is cached.

import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { networkInterfaces } from 'node:os'
import { type Ipv6Support, MAX_REPORTED } from '../../api/networks/data-plane.ts'
import { privateRanges } from '../../api/networks/private-ranges.ts'
import type { NodeAddress } from '../../api/networks/publish-addresses.ts'
import { errorCode } from '../../lib/errors.ts'
import { parseCidr } from '../../lib/ip/cidr.ts'
import { programName } from '../../lib/process/process-name.ts'
import { type Command, hostCommand } from '../kernel/commands.ts'
import { type ListedLink, OWN_LINK } from '../kernel/host-interfaces.ts'
import { ENGINE_BRIDGE } from '../kernel/host-link.ts'
import type { HostPort } from '../ports/reserved-ports.ts'
import { ENGINE_GATEWAY_BRIDGE, TAILSCALE_LINK } from '../records/data-plane-config.ts'

const DIRECT = hostCommand('')

/** The output of a command; empty if the command fails. */
async function outputOf(argv: readonly string[], command: Command = DIRECT): Promise<string> {
  const { status, stdout } = await command(argv)
  return status === 0 ? stdout : ''
}

async function listedByIp<T>(args: readonly string[], command: Command | undefined): Promise<readonly T[]> {
  return JSON.parse((await outputOf(['ip', '-json', ...args], command)) || '[]') as T[]
}

interface Route {
  /** The route's type, such as `blackhole`; absent for unicast routes. */
  readonly type?: string
  readonly dst?: string
  readonly dev?: string
}

/**
 * Tailscale's subnet. All of it counts as routed on a host with Tailscale: the host has routes only to its present Tailscale peers, but a
 * new peer can get any address in the subnet.
 */
const TAILNET = '100.64.0.0/10'

const IPV6_ADDRESSES = '/proc/net/if_inet6'
const GLOBAL_SCOPE = '00'

/** Returns `address` if the machine has a global IPv6 address, `disabled` if its kernel has no IPv6, and otherwise `undefined`. */
export function hostIpv6(): Ipv6Support | undefined {
  try {
    const lines = readFileSync(IPV6_ADDRESSES, 'utf8').trim().split('\n')
    const hasAddress = lines.some((line) => {
      const [, , , scope, , device = ''] = line.trim().split(/\s+/)
      return scope === GLOBAL_SCOPE && !OWN_LINK.test(device)
    })
    return hasAddress ? 'address' : undefined
  } catch (error) {
    return errorCode(error) === 'ENOENT' ? 'disabled' : undefined
  }
}

/** Destinations of this machine's routes in all tables, in CIDR notation, except default routes and the data plane's own routes. */
export async function hostRoutes(command?: Command): Promise<readonly string[]> {
  const texts = await Promise.all(
    ['-4', '-6'].map((family) => outputOf(['ip', family, '-json', 'route', 'show', 'table', 'all'], command)),
  )
  return largestSubnets([...new Set(texts.flatMap(routedSubnets))]).sort()
}

/**
 * The largest subnets, at most MAX_REPORTED of them: a router may have more than a report can contain. Large subnets
 * matter most, since cluster networks must not overlap with them.
 */
export function largestSubnets(subnets: readonly string[]): string[] {
  const depth = (subnet: string) => Number(subnet.split('/')[1]) / (subnet.includes(':') ? 128 : 32)
  return subnets.toSorted((a, b) => depth(a) - depth(b)).slice(0, MAX_REPORTED)
}

/**
 * Destinations that are reached through the listed routes. Only unicast routes count: others, such as the data plane's own blackhole route
 * for encrypted networks, lead nowhere.
 * @param text output of `ip -json route show`
 */
export function routedSubnets(text: string): readonly string[] {
  const routes = JSON.parse(text || '[]') as readonly Route[]
  const tailnet = routes.some(({ dev = '' }) => TAILSCALE_LINK.test(dev)) ? [{ dst: TAILNET }] : []
  return [...routes, ...tailnet]
    .filter(({ type = 'unicast', dev = '' }: Route) => type === 'unicast' && !OWN_LINK.test(dev))
    .map(({ dst = '' }) => (dst.includes('/') || isIP(dst) === 0 ? dst : `${dst}/${isIP(dst) === 4 ? 32 : 128}`))
    .filter((dst) => parseCidr(dst) !== undefined && !dst.startsWith('fe80:') && !dst.startsWith('ff00:'))
}

/** The /16 around each private address of this machine; empty if the addresses cannot be read. */
export async function hostPrivateRanges(command?: Command): Promise<readonly string[]> {
  return rangesOfLinks(await listedByIp<Partial<ListedLink>>(['-4', 'addr', 'show'], command).catch(() => []))
}

/** The addresses of all links of this machine; empty if they cannot be read. Unlike `hostAddresses`, it never blocks. */
export async function linkAddresses(): Promise<readonly string[]> {
  const links = await listedByIp<Partial<ListedLink>>(['addr', 'show'], undefined).catch(() => [])
  return links.flatMap(({ addr_info = [] }) => addr_info.flatMap(({ local }) => local ?? []))
}

/** The links of the engine and of the data plane do not count: no other machine is near their addresses. */
export function rangesOfLinks(links: readonly Partial<ListedLink>[]): readonly string[] {
  const outer = links.filter(
    ({ ifname = '' }) => !OWN_LINK.test(ifname) && !ENGINE_BRIDGE.test(ifname) && ifname !== ENGINE_GATEWAY_BRIDGE,
  )
  return privateRanges(outer.flatMap(({ addr_info = [] }) => addr_info.map(({ local }) => local)))
}

/** The largest packet that IP allows. The loopback link's MTU is one byte larger, so it is reduced to this. */
const LARGEST_PACKET_BYTES = 65_535

/**
 * MTU of the link that has this address. If no link has it, because the node is behind a NAT, returns the MTU of the default route's link.
 * 0: unknown.
 */
export async function mtuOfAddress(address: string, command?: Command): Promise<number> {
  const links = await listedByIp<ListedLink>(['addr', 'show'], command)
  const link = links.find((one) => one.addr_info?.some(({ local }) => local === address))
  if (link) return Math.min(link.mtu, LARGEST_PACKET_BYTES)
  const routes = await listedByIp<Route>(['route', 'show', 'default'], command)
  const device = routes.find(({ dev }) => dev !== undefined)?.dev
  return links.find(({ ifname }) => ifname === device)?.mtu ?? 0
}

/**
 * All addresses of this machine, including loopback, but without those of the data plane's links. Can block for seconds (see
 * own-addresses.ts), so call it only for a port that is published on certain addresses.
 */
export function hostAddresses(): readonly NodeAddress[] {
  return Object.entries(networkInterfaces()).flatMap(([device, addresses = []]) =>
    OWN_LINK.test(device) ? [] : addresses.map(({ address }) => ({ device, address })),
  )
}

/**
 * Name and process id of the program that listens on a port, as in `nginx (process 812)`; empty: unknown.
 * @param address the address on which the program listens; empty: any
 */
export async function ownerOfPort({ protocol, port }: HostPort, address: string): Promise<string> {
  const listed = await outputOf(['ss', '-Hlnp', `--${protocol}`, `sport = :${port}`])
  const bindings =
    address === '' ? [] : [address, `[${address}]`, '0.0.0.0', '[::]', '*'].map((one) => ` ${one}:${port} `)
  const lines = listed.split('\n')
  const line =
    bindings.length === 0 ? listed : (lines.find((one) => bindings.some((binding) => one.includes(binding))) ?? '')
  const [, name, pid] = /users:\(\("([^"]+)",pid=(\d+)/.exec(line) ?? []
  return name === undefined ? '' : `${await programName(name, Number(pid))} (process ${pid})`
}
