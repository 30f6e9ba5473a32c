// The names that only this node's engine knows: containers on its own networks, such as the bridge of a Compose project, and the
// aliases of `--link`.

import type { NetworkSubnet } from '../../api/networks/data-plane.ts'
import { nameKey } from '../records/name-key.ts'

export interface EngineAttachment {
  /** The ids that the engine uses for this end point and its network. */
  readonly endpointId: string
  readonly networkId: string
  readonly networkName: string
  /**
   * Kind of the network. `own`: a user-defined network of the engine; `bridge`: the engine's default bridge, which has no DNS names;
   * `cluster`: a network that swarmd manages.
   */
  readonly kind: 'own' | 'bridge' | 'cluster'
  readonly isInternal: boolean
  readonly addresses: readonly string[]
  /** The container's DNS names on this network. The first one is the container's name. */
  readonly names: readonly string[]
  /** The container's `--link` entries on this network, in the engine's notation: `name`, `name:alias` or `/name:/container/alias`. */
  readonly links: readonly string[]
}

export interface EngineContainer {
  readonly id: string
  readonly isTask?: boolean
  /** The name servers that the user set in HostConfig.Dns, without those that swarmd added. */
  readonly nameServers: readonly string[]
  readonly attachments: readonly EngineAttachment[]
}

interface Zone {
  readonly name: string
  readonly addresses: Map<string, string[]>
  readonly owners: Map<string, string>
}

export class EngineNames {
  /** The name servers of the engine's configuration. */
  readonly nameServers: readonly string[]
  /** The subnets of the engine's networks, also of those without containers. */
  readonly subnets: readonly NetworkSubnet[]
  readonly #byEndpoint = new Map<string, EngineContainer>()
  readonly #zones = new Map<string, Zone>()

  constructor(
    containers: Iterable<EngineContainer> = [],
    nameServers: readonly string[] = [],
    subnets: readonly NetworkSubnet[] = [],
  ) {
    this.subnets = subnets
    this.nameServers = nameServers
    for (const container of containers) {
      for (const attachment of container.attachments) {
        this.#byEndpoint.set(attachment.endpointId, container)
        if (attachment.kind === 'own') this.#add(attachment)
      }
    }
  }

  containerOf(endpointId: string): EngineContainer | undefined {
    return this.#byEndpoint.get(endpointId)
  }

  /** The addresses of `NAME` or `NAME.NETWORK` on the first of these networks that has the name. */
  find(networkIds: readonly string[], name: string): readonly string[] | undefined {
    const zones = networkIds.flatMap((id) => this.#zones.get(id) ?? [])
    const qualified = (zone: Zone) => {
      const suffix = `.${nameKey(zone.name)}`
      return name.endsWith(suffix) ? zone.addresses.get(name.slice(0, -suffix.length)) : undefined
    }
    return [...zones.map((zone) => zone.addresses.get(name)), ...zones.map(qualified)].find(Boolean)
  }

  /** Reverse lookup: returns `CONTAINER.NETWORK` for the container that has this address on one of these networks. */
  findName(networkIds: readonly string[], address: string): string | undefined {
    return networkIds.map((id) => this.#zones.get(id)?.owners.get(address)).find(Boolean)
  }

  #add({ networkId, networkName, addresses, names }: EngineAttachment): void {
    const zone: Zone = this.#zones.get(networkId) ?? { name: networkName, addresses: new Map(), owners: new Map() }
    this.#zones.set(networkId, zone)
    for (const name of new Set(names.map(nameKey))) {
      zone.addresses.set(name, [...(zone.addresses.get(name) ?? []), ...addresses])
    }
    for (const address of addresses) zone.owners.set(address, `${names[0]}.${networkName}`)
  }
}

/** Parses a `--link` entry into alias and target, both in the notation of Query.name. */
export function parseLink(link: string): { readonly alias: string; readonly target: string } {
  const [target = '', alias = target] = link.split(':').map((path) => path.slice(path.lastIndexOf('/') + 1))
  return { alias: nameKey(alias), target: nameKey(target) }
}
