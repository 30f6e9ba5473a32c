// The host's links and addresses. From them the data plane learns the tunnels' source address, where the containers' gateway leads, and
// whether Tailscale filters the host's input.

import { formatAddress, parseAddress } from '../../lib/ip/cidr.ts'
import { ENGINE_GATEWAY_BRIDGE, TAILSCALE_LINK } from '../records/data-plane-config.ts'

export interface HostInterfaces {
  /** The addresses of all links, also of those without a carrier. */
  readonly addresses: readonly HostAddress[]
  /** IPv4 address of `docker_gwbridge`; empty: the host has none. */
  readonly gatewayBridgeAddress: string
  readonly hasTailscale: boolean
  /** Whether a link other than the data plane's has a global IPv6 address. */
  readonly hasIpv6: boolean
  readonly bridges: readonly string[]
}

export interface HostAddress {
  readonly device: string
  readonly address: string
  /** False if other machines cannot rely on the address, because it is temporary, or valid only on this host or link. */
  readonly isLasting: boolean
  /** True if the address has neither a subnet nor a lease, like those that keepalived or a cloud moves between machines. */
  readonly mayFloat: boolean
}

/** The fields that are read from a link in the output of `ip -json addr show`. `linkinfo` needs the option `-details`. */
export interface ListedLink {
  readonly ifname: string
  /** the link's MAC */
  readonly address?: string
  readonly mtu: number
  readonly flags: readonly string[]
  readonly linkinfo?: { readonly info_kind?: string }
  readonly addr_info: readonly {
    readonly family: string
    readonly local: string
    readonly prefixlen: number
    readonly scope: string
    readonly temporary?: boolean
    readonly deprecated?: boolean
    readonly dynamic?: boolean
  }[]
}

export const INTERFACE_LIST_ARGS: readonly string[] = ['-json', '-details', 'addr', 'show']

/** @param listing output of `ip` with INTERFACE_LIST_ARGS */
export function hostInterfaces(listing: string): HostInterfaces {
  const links = JSON.parse(listing.trim() || '[]') as readonly Partial<ListedLink>[]
  const addresses = links.flatMap(({ ifname = '', addr_info = [] }) =>
    addr_info.flatMap(({ local, prefixlen, scope, temporary, deprecated, dynamic }): readonly HostAddress[] => {
      if (!local) return []
      const isLasting = scope === 'global' && !temporary && !deprecated
      const mayFloat = !dynamic && prefixlen === (local.includes(':') ? 128 : 32)
      return [{ device: ifname, address: local, isLasting, mayFloat }]
    }),
  )
  const bridge = addresses.find(({ device, address }) => device === ENGINE_GATEWAY_BRIDGE && !address.includes(':'))
  return {
    addresses,
    gatewayBridgeAddress: bridge?.address ?? '',
    hasTailscale: links.some(({ ifname = '' }) => TAILSCALE_LINK.test(ifname)),
    hasIpv6: links.some(
      ({ ifname = '', addr_info = [] }) =>
        !OWN_LINK.test(ifname) && addr_info.some(({ local = '', scope }) => scope === 'global' && local.includes(':')),
    ),
    bridges: links.flatMap(({ ifname = '', linkinfo }) => (linkinfo?.info_kind === 'bridge' ? [ifname] : [])),
  }
}

/** Returns the name of the link that has the IP address `text`, which may be in any notation; `undefined` if no link has it. */
export function deviceWith(addresses: readonly HostAddress[], text: string): string | undefined {
  const wanted = parseAddress(text)
  const normal = wanted && formatAddress(wanted)
  return addresses.find(({ address }) => address === normal)?.device
}

/** Matches the names of a data plane's links, including those of other nodes on this machine. */
export const OWN_LINK = /^(fab\d+|fc[0-9a-f]{11}|swc-wg\d+[ab]?)$/
