// Options and labels on the engine's networks and end points. The worker (for tasks) and the daemon (for `docker run --network`) write
// them, and the engine's network driver in swarmd-net reads them.

import { DNS_ADDRESS } from './data-plane-config.ts'
import type { HostModePort, LocalAttachment, OtherNetworks } from './desired-state.ts'

/** The engine's name of swarmd's network driver. It ends in a number if several nodes share a machine. */
export const OUR_DRIVER = /^swarmctl\d*$/

/** Label and driver option of an engine network: the id of the cluster network that it belongs to, or EGRESS_NETWORK_ID. */
export const NETWORK_ID_KEY = 'io.swarmctl.network.id'

/** Driver option of an engine network: its VXLAN id; `0`: it has no VXLAN. */
export const NETWORK_VNI_KEY = 'io.swarmctl.network.vni'

/** Driver option of an engine network. `true`: containers have their default route on this network (ingress and egress). */
export const NETWORK_GATEWAY_KEY = 'io.swarmctl.network.gateway'

/** The engine's name for the egress network (EGRESS_NETWORK_ID). swarmd's API hides this network. */
export const EGRESS_NETWORK_NAME = 'swarmctl_egress'

/**
 * The engine's bridge network that publishes host-mode ports of containers on cluster networks; hidden by swarmd's API.
 */
export const PORTS_NETWORK_ID = 'ports'
export const PORTS_NETWORK_NAME = 'swarmctl_ports'

/** An invalid resolver option (HostConfig.DnsOptions) in containers that early versions have created. It kept the engine from starting its resolver. */
export const NO_ENGINE_RESOLVER = 'ndots:'

/** Driver option of an end point: addresses of the container's own name servers (`--dns`), separated by commas. */
export const ENDPOINT_DNS_KEY = 'io.swarmctl.dns'

export function upstreamsOption(servers: readonly string[]): string {
  return servers.join(',')
}

export function upstreamsOf(option: unknown): readonly string[] {
  return typeof option === 'string' ? option.split(',').filter((server) => server !== '') : []
}

/**
 * Returns the entries for the end of HostConfig.Dns that list fallback name servers, which swarmd has chosen and not the user. DNS_ADDRESS
 * is appended as a marker, so that `usersServers` can tell these entries from the user's.
 */
export function fallbackDnsEntries(servers: readonly string[]): readonly string[] {
  return servers.length > 0 ? [...servers, DNS_ADDRESS] : []
}

/**
 * Label of a container that is not a task and whose first name server, set by swarmd, is an overlay's gateway. The label holds that
 * address, so that the entry in HostConfig.Dns is still recognised as swarmd's after the container has left the overlay.
 */
export const NAME_SERVER_LABEL = 'io.swarmctl.name-server'

/** Returns the servers in HostConfig.Dns that the user has set. The user has set none if the list ends with the marker of `fallbackDnsEntries`. */
export function usersServers<T>(servers: readonly T[], labels: Readonly<Record<string, unknown>>): readonly T[] {
  if (servers.length > 2 && servers.at(-1) === DNS_ADDRESS) return []
  return servers[0] === DNS_ADDRESS || servers[0] === labels[NAME_SERVER_LABEL] ? servers.slice(1) : servers
}

/** Driver option of a task's end points. Its value becomes `LocalAttachment.others`. */
export const ENDPOINT_OTHERS_KEY = 'io.swarmctl.others'

/**
 * Driver option of a task's end point on the ingress network, set if another network has the task's default route. swarmd then adds a
 * routing rule in the container, so that replies on published ports go back through the ingress network.
 */
export const ENDPOINT_REPLIES_KEY = 'io.swarmctl.replies'

function othersOf(option: unknown): OtherNetworks | undefined {
  return option === 'gateway' || option === 'internal' ? option : undefined
}

/**
 * Option of an end point on the gateway network, and label of its container: the host-mode ports as `protocol/published/target`, separated
 * by commas. `tcp/8080/80` is open on all addresses, `tcp/8080/80@127.0.0.1;10.0.0.0/8` only on the given ones.
 */
export const ENDPOINT_PORTS_KEY = 'io.swarmctl.ports'

export function portsOption(ports: readonly HostModePort[]): string {
  return ports
    .map(({ protocol, published, target, addresses = [] }) => {
      const where = addresses.length > 0 ? `@${addresses.join(';')}` : ''
      return `${protocol}/${published}/${target}${where}`
    })
    .join(',')
}

export function portsOf(option: unknown): readonly HostModePort[] {
  const words = typeof option === 'string' ? option.split(',') : []
  return words.flatMap((word): readonly HostModePort[] => {
    const [, protocol, published, target, where] =
      /^(tcp|udp|sctp)\/(\d{1,5})\/(\d{1,5})(?:@([^@]+))?$/.exec(word) ?? []
    if (protocol !== 'tcp' && protocol !== 'udp' && protocol !== 'sctp') return []
    const addresses = where === undefined ? {} : { addresses: where.split(';') }
    return [{ protocol, published: Number(published), target: Number(target), ...addresses }]
  })
}

/**
 * Option of an end point: the number of cluster networks that its container joins when it starts. It lets our network
 * driver create the links of all these networks in parallel, since engines before API 1.44 need them only after the
 * last Join call. Newer engines do not get this option.
 */
export const ENDPOINT_SIBLINGS_KEY = 'io.swarmctl.siblings'

export function siblingsOf(option: unknown): number {
  return typeof option === 'string' && /^\d{1,2}$/.test(option) ? Number(option) : 1
}

/** Driver option of a task's end points. Its value becomes `LocalAttachment.copyTaskId`. */
export const ENDPOINT_COPY_TASK_KEY = 'io.swarmctl.copy-task'

/** Parses an end point's driver options into fields of its LocalAttachment. */
export function optionsOfLocal(
  options: Readonly<Record<string, unknown>>,
): Pick<LocalAttachment, 'nameServers' | 'ports' | 'others' | 'copyTaskId'> {
  const nameServers = upstreamsOf(options[ENDPOINT_DNS_KEY])
  const ports = portsOf(options[ENDPOINT_PORTS_KEY])
  const others = othersOf(options[ENDPOINT_OTHERS_KEY])
  const copyTaskId = options[ENDPOINT_COPY_TASK_KEY]
  return {
    ...(typeof copyTaskId === 'string' && { copyTaskId }),
    ...(nameServers.length > 0 && { nameServers }),
    ...(ports.length > 0 && { ports }),
    ...(others && { others }),
  }
}
