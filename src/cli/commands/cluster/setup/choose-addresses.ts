// Guesses from their devices and routes which address each new host should advertise. tried-addresses.ts corrects that by a test. Pure.

import { isPublicAddress } from '../../../../api/networks/cluster-encryption.ts'
import { parseAddress } from '../../../../lib/ip/cidr.ts'
import { type HostAddress, type HostFacts, isIn } from '../hosts/host-facts.ts'

type Host = Pick<HostFacts, 'login' | 'addresses' | 'outerAddress'>

export interface AddressChoice {
  /** by login */
  readonly addresses: ReadonlyMap<string, string>
  readonly findings: readonly string[]
}

/** Devices of container and virtual machine networks, whose addresses no other host reaches. */
const LOCAL_DEVICE = /^(?:docker|br-[\da-f]{12}$|veth|virbr|lx[cd]br|incusbr|cni|podman|flannel|swc-)/
/** The maximum number of addresses to test for each host. */
const MAX_TESTED = 6

/**
 * Prefers a network that all hosts share, a private one first. Without one, a host advertises the address of its default route.
 * @param members the addresses of the nodes that the cluster already has, a manager's first
 * @param wanted the values of --advertise-addr: devices, subnets or addresses
 */
export function chooseAddresses(
  hosts: readonly Host[],
  members: readonly string[],
  wanted: readonly string[],
): AddressChoice {
  const shared = wanted.length > 0 ? undefined : sharedNetwork(hosts, members)
  const addresses = new Map<string, string>()
  const findings: string[] = []
  const owners = new Map(members.map((address) => [address, 'a node of the cluster']))
  for (const [at, host] of hosts.entries()) {
    const address = wanted.length > 0 ? namedAddress(host, wanted) : (shared?.[at]?.address ?? alone(host, members))
    const owner = owners.get(address ?? '')
    if (address !== undefined && owner === undefined) {
      addresses.set(host.login, address)
      owners.set(address, host.login)
      continue
    }
    const why =
      owner !== undefined
        ? `it has the address ${address} like ${owner}`
        : wanted.length > 0
          ? 'no --advertise-addr fits it'
          : 'it is unclear which address the other nodes reach'
    const has = host.addresses.map((one) => `${one.address} on ${one.device}`).join(', ') || 'no address'
    findings.push(`${host.login}: ${why}. It has ${has}; choose with --advertise-addr`)
  }
  return { addresses, findings }
}

/** The host's addresses that other hosts may reach, the most likely first. */
export function ownAddresses(host: Host): readonly string[] {
  const further = host.addresses.filter(mayBeReached)
  return [...new Set([...candidates(host), ...further].map(({ address }) => address))].slice(0, MAX_TESTED)
}

/** The addresses to test for this host. An --advertise-addr that no host has may be the NAT address of any host. */
export function candidateAddresses(host: Host, all: readonly Host[], wanted: readonly string[]): readonly string[] {
  if (wanted.length === 0) return [...ownAddresses(host), ...(host.outerAddress ? [host.outerAddress] : [])]
  const named = namedAddress(host, wanted)
  if (named !== undefined) return [named]
  return wanted.filter((text) => parseAddress(text) && !all.some((one) => namedAddress(one, [text])))
}

function mayBeReached({ device, isDeadEnd }: HostAddress): boolean {
  return !isDeadEnd && !LOCAL_DEVICE.test(device)
}

/** The candidates, the best first. Further addresses of a device are left out, because they often move between hosts. */
function candidates({ addresses }: Host): readonly HostAddress[] {
  const isSix = ({ address }: HostAddress): boolean => address.includes(':')
  const rank = (one: HostAddress): number =>
    4 * Number(isSix(one)) + 2 * Number(isPublicAddress(one.address)) + Number(!one.hasDefaultRoute)
  return addresses
    .filter((one) => addresses.find((first) => first.device === one.device && isSix(first) === isSix(one)) === one)
    .filter(mayBeReached)
    .toSorted((a, b) => rank(a) - rank(b))
}

/** One address for each host, if all of them differ and lie in one network with the cluster's. */
function sharedNetwork(hosts: readonly Host[], members: readonly string[]): readonly HostAddress[] | undefined {
  const anchors = members.length > 0 ? members.slice(0, 1) : hosts.flatMap(candidates).map(({ address }) => address)
  for (const anchor of anchors) {
    const chosen = hosts.flatMap((host) => reaching(host, anchor) ?? [])
    const distinct = new Set([...members, ...chosen.map(({ address }) => address)])
    if (distinct.size === new Set(members).size + hosts.length) return chosen
  }
  return undefined
}

function reaching(host: Host, anchor: string): HostAddress | undefined {
  const isSix = anchor.includes(':')
  return candidates(host).find(
    ({ address, networks }) => address === anchor || (address.includes(':') === isSix && isIn(networks, anchor)),
  )
}

function alone(host: Host, [manager]: readonly string[]): string | undefined {
  const all = candidates(host).filter(({ address }) => !manager || address.includes(':') === manager.includes(':'))
  const near = manager === undefined ? undefined : reaching(host, manager)
  const own = (near ?? all.find(({ hasDefaultRoute }) => hasDefaultRoute) ?? (all.length === 1 ? all[0] : undefined))
    ?.address
  // A private address is of no use to a manager on the internet.
  const { outerAddress = '' } = host
  const isBehindNat = !near && [manager ?? '', outerAddress].every(isPublicAddress) && !isPublicAddress(own ?? '')
  return isBehindNat ? outerAddress : own
}

/** The first address of the host that --advertise-addr names. */
export function namedAddress({ addresses, outerAddress }: Host, wanted: readonly string[]): string | undefined {
  const own = addresses.toSorted((a, b) => Number(a.isDeadEnd ?? false) - Number(b.isDeadEnd ?? false))
  const all = [...own, ...(outerAddress ? [{ device: undefined, address: outerAddress }] : [])]
  const fitting = (text: string): readonly string[] =>
    all
      .filter(({ device, address }) => text === device || text === address || isIn([text], address))
      .map(({ address }) => address)
  return wanted.flatMap(fitting)[0]
}
