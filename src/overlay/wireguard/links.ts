// Addresses, MTUs and routes of the WireGuard devices, and a blackhole route for their whole subnet. If a
// device is deleted, the kernel deletes its routes, too. Packets to its peers then take the blackhole route and
// are discarded, instead of leaving unencrypted.

import type { Command } from '../kernel/host-command.ts'
import { type DataPlaneConfig, WIREGUARD_SUBNET, wireguardDevice } from '../records/data-plane-config.ts'
import type { Tunnels } from './plan.ts'

export interface ObservedLinks {
  readonly blackhole: boolean
  readonly devices: ReadonlyMap<string, ObservedLink>
  /** For the WireGuard address of each peer: the name of this node's device that leads to the peer. */
  readonly routes: ReadonlyMap<string, string>
}

export interface ObservedLink {
  readonly mtu: number
  readonly up: boolean
  /** In CIDR notation. */
  readonly addresses: readonly string[]
}

/** Nodes on one machine have separate blackhole routes, which differ in their metric. */
const blackholeMetric = (instance: number) => 50_000 + instance

export async function observeLinks(
  command: Command,
  config: Pick<DataPlaneConfig, 'instance'>,
): Promise<ObservedLinks> {
  const own = [wireguardDevice(config, 'a'), wireguardDevice(config, 'b')]
  const [links, routes] = await Promise.all([
    command(['ip', '-j', 'address', 'show']),
    command(['ip', '-j', '-4', 'route', 'show', 'root', WIREGUARD_SUBNET]),
  ])
  return {
    devices: new Map(
      readJson<LinkJson>(links.stdout)
        .filter(({ ifname }) => own.includes(ifname))
        .map(({ ifname, mtu, flags, addr_info }) => {
          const addresses = addr_info.filter(({ family }) => family === 'inet')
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
    blackhole: readJson<RouteJson>(routes.stdout).some(
      ({ type, dst, metric }) =>
        type === 'blackhole' && dst === WIREGUARD_SUBNET && metric === blackholeMetric(config.instance),
    ),
    routes: new Map(
      readJson<RouteJson>(routes.stdout)
        .filter(({ dev }) => dev !== undefined && own.includes(dev))
        .map(({ dst, dev = '' }) => [dst, dev]),
    ),
  }
}

export function blackholeCommand(config: Pick<DataPlaneConfig, 'instance'>, verb: 'replace' | 'delete'): string {
  return `route ${verb} blackhole ${WIREGUARD_SUBNET} metric ${blackholeMetric(config.instance)}`
}

/** Returns lines for `ip -batch` that change the links and routes to match `tunnels`. */
export function linkCommands(tunnels: Tunnels, observed: ObservedLinks): readonly string[] {
  const commands: string[] = []
  const address = `${tunnels.address}/32`
  for (const { name, mtu } of tunnels.devices) {
    const link = observed.devices.get(name)
    if (link?.mtu !== mtu || !link.up) commands.push(`link set ${name} mtu ${mtu} up`)
    for (const other of link?.addresses ?? [])
      if (other !== address) commands.push(`address delete ${other} dev ${name}`)
    if (!link?.addresses.includes(address)) commands.push(`address replace ${address} dev ${name}`)
  }
  // The routes have no `src`. It would be this node's address, which both devices have. When one device is deleted, the
  // kernel deletes all routes with its address as `src`, even those of the other device.
  for (const [to, device] of tunnels.routes)
    if (observed.routes.get(to) !== device) commands.push(`route replace ${to} dev ${device}`)
  for (const [to, device] of observed.routes)
    if (!tunnels.routes.has(to)) commands.push(`route delete ${to} dev ${device}`)
  return commands
}

interface LinkJson {
  readonly ifname: string
  readonly mtu: number
  readonly flags: readonly string[]
  readonly addr_info: readonly { readonly family: string; readonly local: string; readonly prefixlen: number }[]
}

interface RouteJson {
  readonly type?: string
  readonly dst: string
  readonly dev?: string
  readonly metric?: number
}

function readJson<T>(text: string): readonly T[] {
  return text.trim() === '' ? [] : (JSON.parse(text) as T[])
}
