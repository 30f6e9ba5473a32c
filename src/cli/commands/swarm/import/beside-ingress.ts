// Moves the networks of an import file out of the subnet of the cluster's ingress network. Docker accepts such a network, but never starts
// its tasks. That is the normal case on the way back: Docker's ingress network has the subnet that swarmd gives to its first overlay.

import type { NetworkJson } from '../../../../api/responses/docker-json.ts'
import type { IpamConfig } from '../../../../api/spec.ts'
import type { WantedNetwork } from '../../../../api/stacks/stack-plan.ts'
import { addressCount, type Cidr, formatCidr, overlaps, parseCidr } from '../../../../lib/ip/cidr.ts'
import type { SwarmFile } from './swarm-file.ts'

type Addressed = Pick<WantedNetwork, 'IPAM'>
export type ListedNetwork = Pick<NetworkJson, 'Name' | 'Scope' | 'Ingress'> & Addressed

export interface MovedNetworks {
  readonly file: SwarmFile
  /** a line for each network that gets another subnet, by the network's name */
  readonly notes: ReadonlyMap<string, string>
}

export function besideIngress(file: SwarmFile, listed: readonly ListedNetwork[]): MovedNetworks {
  const existing = listed.filter(({ Scope }) => Scope === 'swarm')
  const ingress = existing.filter(({ Ingress }) => Ingress).flatMap(subnetsOf)
  const taken = [...existing, ...file.networks.values()].flatMap(subnetsOf)
  const networks = new Map(file.networks)
  const notes = new Map<string, string>()
  for (const [name, network] of file.networks) {
    if (!subnetsOf(network).some((subnet) => overlapsAny(subnet, ingress))) continue
    const earlier = existing.find(({ Name }) => Name === name)
    const Config = earlier?.IPAM?.Config ?? (network.IPAM?.Config ?? []).map((one) => moved(one, ingress, taken))
    const other = { ...network, IPAM: { ...network.IPAM, Config } }
    networks.set(name, other)
    taken.push(...subnetsOf(other))
    const subnets = Config.map(({ Subnet }) => Subnet).join(', ')
    notes.set(name, `network ${name}: gets ${subnets}, because its subnet overlaps this cluster's ingress network`)
  }
  return { file: { ...file, networks }, notes }
}

/** Chooses the next free subnet of the same size. The cluster's own choice could be that of a network which is created later. */
function moved(config: IpamConfig, ingress: readonly Cidr[], taken: readonly Cidr[]): IpamConfig {
  let subnet = parseCidr(config.Subnet ?? '')
  if (!subnet || !overlapsAny(subnet, ingress)) return config
  const size = addressCount(subnet)
  for (const other of taken.toSorted((a, b) => Number(a.base - b.base))) {
    if (!overlaps(subnet, other)) continue
    const end = other.base + addressCount(other)
    subnet = { ...subnet, base: ((end + size - 1n) / size) * size }
  }
  return { Subnet: formatCidr(subnet) }
}

function subnetsOf({ IPAM }: Addressed): readonly Cidr[] {
  return (IPAM?.Config ?? []).flatMap(({ Subnet = '' }) => parseCidr(Subnet) ?? [])
}

function overlapsAny(subnet: Cidr, others: readonly Cidr[]): boolean {
  return others.some((other) => overlaps(subnet, other))
}
