// Users can publish a port on only some addresses of the nodes. Each such port has a service label with these
// addresses, because Docker's API has no field for them. A node opens the port only on the listed addresses that the
// node has. If it has none of them, it does not open the port.

import { type Cidr, containsAddress, formatAddress, parseAddress, parseCidr } from '../../lib/ip/cidr.ts'
import type { Labels, PortConfig, ServiceSpec } from '../spec.ts'
import { placeOfPort } from './publish-on.ts'

/**
 * Beginning of the label's name, which continues with the published port and its protocol:
 * `io.swarmctl.publish.8080/tcp`. A port whose number the cluster chooses is named by its target: `io.swarmctl.publish.target-80/tcp`.
 */
export const PUBLISH_LABEL_PREFIX = 'io.swarmctl.publish.'

export const TARGET_LABEL_PREFIX = `${PUBLISH_LABEL_PREFIX}target-`

export interface PublishedNumber {
  readonly protocol: string
  readonly published: number
}

/** An address of a node, and its network interface. */
export interface NodeAddress {
  readonly device: string
  readonly address: string
}

export const MAX_ADDRESSES = 20
const INTERFACE = /^[a-zA-Z][a-zA-Z0-9_.-]{0,14}$/
// Written as numbers instead of parsing `fe80::/10`: before Node.js parses its first IPv6 address, it compiles a large
// regular expression, which would delay each start of swarmctl.
const LINK_LOCAL: Cidr = { family: 6, base: 0xfe80n << 112n, prefix: 10 }
const LOOPBACK: Cidr = { family: 4, base: 0x7f_00_00_00n, prefix: 8 }

export function publishLabel({ protocol, published }: PublishedNumber): string {
  return `${PUBLISH_LABEL_PREFIX}${published}/${protocol}`
}

/** The label with the addresses of a port from a spec. */
export function labelOfPort({
  Protocol: protocol = 'tcp',
  PublishedPort: published = 0,
  TargetPort,
}: PortConfig): string {
  return published === 0 ? `${TARGET_LABEL_PREFIX}${TargetPort}/${protocol}` : publishLabel({ protocol, published })
}

/**
 * The addresses on which a port from a spec is published; empty: all addresses. An invalid address in the label is returned too,
 * but matches no address of a node.
 */
export function addressesOfPort(labels: Labels | undefined, port: PortConfig): readonly string[] {
  return labels?.[labelOfPort(port)]?.split(',').map((part) => part.trim()) ?? []
}

/**
 * Like `addressesOfPort`, but for a port from a service's endpoint or a task's status. Such a port always has a published number, even if
 * the spec left the choice to the cluster, so the label for its target port is tried too.
 */
export function addressesOfOpenPort({ Labels, EndpointSpec }: ServiceSpec, port: PortConfig): readonly string[] {
  const own = addressesOfPort(Labels, port)
  const ofTarget = addressesOfPort(Labels, { ...port, PublishedPort: 0 })
  if (own.length > 0 || ofTarget.length === 0) return own
  const label = labelOfPort(port)
  return EndpointSpec?.Ports?.some((written) => labelOfPort(written) === label) ? [] : ofTarget
}

/** Whether a label that begins with PUBLISH_LABEL_PREFIX names a port. */
export function namesPort(label: string): boolean {
  const [, number] =
    /^(?:target-)?([1-9]\d{0,4})\/(?:tcp|udp|sctp)$/.exec(label.slice(PUBLISH_LABEL_PREFIX.length)) ?? []
  return Number(number) <= 65_535
}

/** Why a label that begins with PUBLISH_LABEL_PREFIX is invalid; undefined if it is valid. */
export function publishProblem(label: string, value: string): string | undefined {
  if (!namesPort(label)) {
    return `it must end with a published port and its protocol, as ${PUBLISH_LABEL_PREFIX}8080/tcp, or name a target, as ${TARGET_LABEL_PREFIX}80/tcp`
  }
  const parts = value.split(',').map((part) => part.trim())
  if (parts.length > MAX_ADDRESSES) return `${parts.length} addresses are too many: ${MAX_ADDRESSES} at most`
  for (const part of parts) {
    const problem = addressProblem(part)
    if (problem !== undefined) return problem
  }
  if (!parts.every(isLoopback6)) return undefined
  return '::1 cannot be used alone, because the kernel has no route from there to a container; use 127.0.0.1'
}

/**
 * Whether the text is the address ::1. Ports cannot be published there, because the kernel has no route from ::1 to a
 * container. Clients that connect to `localhost` try 127.0.0.1 next.
 */
export function isLoopback6(text: string): boolean {
  const address = parseAddress(text)
  return address?.family === 6 && address.value === 1n
}

/** An interface does not count, because `lo` may have public addresses too. */
export function isLoopback(text: string): boolean {
  const address = parseAddress(text)
  return (address !== undefined && containsAddress(LOOPBACK, address)) || isLoopback6(text)
}

/** The error in one address, subnet or interface for a published port; undefined if the text is valid. */
export function addressProblem(text: string): string | undefined {
  const quoted = JSON.stringify(text)
  if (isEveryAddress(text)) return `${quoted} means all addresses: omit the label`
  const address = parseAddress(text)
  if (address) {
    if (containsAddress(LINK_LOCAL, address)) return `${quoted} is on every link: name an interface, or another address`
    return undefined
  }
  if (parseCidr(text) || (INTERFACE.test(text) && text !== 'localhost')) return undefined
  return `invalid value ${quoted}: must be addresses, subnets or interfaces of nodes, separated by commas, as 127.0.0.1 or 10.1.0.0/16`
}

/** Whether the text is 0.0.0.0 or ::, which mean all addresses. */
export function isEveryAddress(text: string): boolean {
  const address = parseAddress(text)
  return address?.value === 0n
}

/**
 * Returns the addresses on which a node opens a port, without duplicates.
 * @param wanted addresses, subnets and interfaces on which the port is published
 * @param here all addresses of the node
 */
export function addressesHere(wanted: readonly string[], here: readonly NodeAddress[]): readonly string[] {
  const found = here.flatMap(({ device, address }) => {
    const own = parseAddress(address)
    if (!own || containsAddress(LINK_LOCAL, own) || isLoopback6(address)) return []
    const isWanted = wanted.some((text) => {
      const cidr = parseCidr(text)
      if (cidr) return containsAddress(cidr, own)
      const one = parseAddress(text)
      return one ? one.family === own.family && one.value === own.value : text === device
    })
    return isWanted ? [formatAddress(own)] : []
  })
  // The kernel accepts connections to every address in 127.0.0.0/8, but lists only 127.0.0.1 as the node's address.
  const loopback = wanted.flatMap((text) => {
    const one = parseAddress(text)
    return one && containsAddress(LOOPBACK, one) ? [formatAddress(one)] : []
  })
  return [...new Set([...found, ...loopback])]
}

/**
 * Whether the old and the new labels publish each host-mode port on the same addresses and nodes. If they do not, tasks have
 * to be replaced, because host-mode ports belong to the container.
 */
export function sameHostAddresses(
  ports: readonly PortConfig[] | undefined,
  a: Labels | undefined,
  b: Labels | undefined,
): boolean {
  const text = (labels: Labels | undefined, port: PortConfig) =>
    [placeOfPort(labels, port), ...addressesOfPort(labels, port).toSorted()].join()
  return (ports ?? []).every((port) => port.PublishMode !== 'host' || text(a, port) === text(b, port))
}

/** A port from a spec, for messages. */
export function portName({ PublishedPort, TargetPort, Protocol = 'tcp' }: PortConfig): string {
  return PublishedPort
    ? `published port ${PublishedPort}/${Protocol}`
    : `the published port of ${TargetPort}/${Protocol}`
}

/** `127.0.0.1:8080` or `[fd00::1]:8080`; `*:8080` if `address` is empty, which means all addresses. */
export function addressAndPort(address: string, port: number | string): string {
  if (address === '') return `*:${port}`
  return address.includes(':') ? `[${address}]:${port}` : `${address}:${port}`
}

/** `127.0.0.1:8080->80/tcp` for each address, or `*:8080->80/tcp` if the port is published on all addresses. */
export function publishedTexts(port: PortConfig, spec: ServiceSpec): readonly string[] {
  const { PublishedPort: published = 0, TargetPort: target = 0, Protocol: protocol = '' } = port
  const addresses = addressesOfOpenPort(spec, port)
  return (addresses.length > 0 ? addresses : ['']).map(
    (address) => `${addressAndPort(address, published)}->${target}/${protocol}`,
  )
}
