// Addresses, MTUs and routes of the WireGuard devices, and a blackhole route for their whole subnet. If a
// device is deleted, the kernel deletes its routes, too. Packets to its peers then take the blackhole route and
// are discarded, instead of leaving unencrypted.

import type { Command } from '../kernel/commands.ts'
import type { ListedLink } from '../kernel/host-interfaces.ts'
import { type DataPlaneConfig, wireguardDevices } from '../records/data-plane-config.ts'
import { hostCidr, type Tunnels } from './plan.ts'

export interface ObservedLinks {
  /** Destinations of this node's blackhole routes. */
  readonly blackholes: readonly string[]
  readonly devices: ReadonlyMap<string, ObservedLink>
  /** For the WireGuard address of each peer: the name of this node's device that leads to the peer. */
  readonly routes: ReadonlyMap<string, string>
}

export interface ObservedLink {
  readonly mtu: number
  readonly up: boolean
  /** The link's addresses, in CIDR notation. */
  readonly addresses: readonly string[]
}

/** The metric of this node's blackhole routes. It distinguishes them from those of other nodes on the same machine. */
const blackholeMetric = (instance: number) => 50_000 + instance

export async function observeLinks(
  command: Command,
  config: Pick<DataPlaneConfig, 'instance'>,
): Promise<ObservedLinks> {
  const own = wireguardDevices(config)
  const routesOf = async (...selector: readonly string[]): Promise<readonly RouteJson[]> => {
    const listings = await Promise.all(
      ['-4', '-6'].map((family) => command(['ip', '-j', family, 'route', 'show', ...selector])),
    )
    // The kernel adds routes of its own for IPv6 addresses.
    return listings.flatMap(({ stdout }) => readJson<RouteJson>(stdout)).filter(({ protocol }) => protocol !== 'kernel')
  }
  const [listing, blackholes] = await Promise.all([
    command(['ip', '-j', 'address', 'show']),
    routesOf('type', 'blackhole'),
  ])
  const links = readJson<ListedLink>(listing.stdout).filter(({ ifname }) => own.includes(ifname))
  const routes = await Promise.all(
    links.map(async ({ ifname }) => (await routesOf('dev', ifname)).map(({ dst }) => [dst, ifname] as const)),
  )
  return {
    devices: new Map(
      links.map(({ ifname, mtu, flags, addr_info }) => {
        const addresses = addr_info.filter(({ local }) => !local.startsWith('fe80:'))
        return [
          ifname,
          {
            mtu,
            up: flags.includes('UP'),
            addresses: addresses.map(({ local, prefixlen }) => `${local}/${prefixlen}`),
          },
        ]
      }),
    ),
    blackholes: blackholes.flatMap(({ dst, metric }) => (metric === blackholeMetric(config.instance) ? [dst] : [])),
    routes: new Map(routes.flat()),
  }
}

/**
 * Returns lines for `ip -batch` that remove this node's blackhole routes, except those for `subnets`.
 * @param isNeeded whether to add the blackhole routes for `subnets` that are missing
 */
export function blackholeCommands(
  config: Pick<DataPlaneConfig, 'instance'>,
  { blackholes }: ObservedLinks,
  subnets: readonly string[],
  isNeeded: boolean,
): readonly string[] {
  const line = (verb: string, to: string) => `route ${verb} blackhole ${to} metric ${blackholeMetric(config.instance)}`
  return [
    ...subnets.filter((to) => isNeeded && !blackholes.includes(to)).map((to) => line('replace', to)),
    ...blackholes.filter((to) => !subnets.includes(to)).map((to) => line('delete', to)),
  ]
}

/** Returns lines for `ip -batch` that change the links and routes to match `tunnels`. */
export function linkCommands(tunnels: Tunnels, observed: ObservedLinks): readonly string[] {
  const commands: string[] = []
  const addresses = [tunnels.address, ...(tunnels.addressV6 ? [tunnels.addressV6] : [])].map(hostCidr)
  for (const { name, mtu } of tunnels.devices) {
    const link = observed.devices.get(name)
    if (link?.mtu !== mtu || !link.up) commands.push(`link set ${name} mtu ${mtu} up`)
    // Add the new address before deleting the old ones: a device loses its routes when its last address is deleted.
    for (const address of addresses.filter((one) => !link?.addresses.includes(one)))
      commands.push(`address replace ${address} dev ${name}${address.includes(':') ? ' nodad' : ''}`)
    for (const other of link?.addresses ?? [])
      if (!addresses.includes(other)) commands.push(`address delete ${other} dev ${name}`)
  }
  // The routes have no `src`. It would be this node's address, which both devices have. When one device is deleted, the
  // kernel deletes all routes with its address as `src`, even those of the other device.
  for (const [to, device] of tunnels.routes)
    if (observed.routes.get(to) !== device) commands.push(`route replace ${to} dev ${device}`)
  for (const [to, device] of observed.routes)
    if (!tunnels.routes.has(to)) commands.push(`route delete ${to} dev ${device}`)
  return commands
}

interface RouteJson {
  readonly dst: string
  readonly metric?: number
  readonly protocol?: string
}

function readJson<T>(text: string): readonly T[] {
  return text.trim() === '' ? [] : (JSON.parse(text) as T[])
}
