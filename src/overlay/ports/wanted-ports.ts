// Lists the ports of the host that this node must reserve (reserved-ports.ts).

import type { AddressedPort, PublishedPort } from '../../api/networks/data-plane.ts'
import { gatewayNetwork } from '../records/data-plane-config.ts'
import type { DesiredState, HostModePort, LocalAttachment } from '../records/desired-state.ts'
import type { HostPort } from './reserved-ports.ts'

/** All ports that services publish through the ingress network. */
export function ingressPorts({ networks, services }: DesiredState): readonly HostPort[] {
  const gateway = gatewayNetwork(networks.values())
  return [...services.values()]
    .filter(({ networkId }) => networkId === gateway?.id)
    .flatMap(({ ports, portsAt = [], sharedPorts = [] }) => [
      ...[...ports, ...portsAt].map(hostPortOf),
      ...sharedPorts.map((port) => ({ ...hostPortOf(port), isShared: true })),
    ])
}

/** The ports that a container publishes in host mode. */
export function hostPortsOf({ ports = [] }: LocalAttachment): readonly HostPort[] {
  return ports.map(hostPortOf)
}

function hostPortOf(port: PublishedPort | AddressedPort | HostModePort): HostPort {
  const { protocol, published } = port
  return { protocol, port: published, ...('addresses' in port && port.addresses && { addresses: port.addresses }) }
}
