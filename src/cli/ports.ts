// Parses --publish: "127.0.0.1:8080:80/tcp" or "published=8080,target=80,protocol=tcp,mode=ingress,host-ip=127.0.0.1".
// Docker's spec has no field for the address, so the address is stored in a label of the service
// (api/networks/publish-addresses.ts).

import { LIMITS } from '../api/limits.ts'
import { addressProblem, isEveryAddress, labelOfPort, portName } from '../api/networks/publish-addresses.ts'
import type { Labels, PortConfig } from '../api/spec.ts'
import { groupBy } from '../lib/collections/group-by.ts'
import { parseCsvRecord } from '../lib/go-text/csv.ts'
import { cut, ValueError } from '../lib/go-text/strconv.ts'
import { parseAddress, parseCidr } from '../lib/ip/cidr.ts'
import { CliError } from './line/cli-error.ts'

export interface Publication {
  readonly port: PortConfig
  /** The node's addresses, subnets or interfaces on which the port is open. Empty: all addresses. */
  readonly addresses: readonly string[]
}

/** One value can publish a range of ports. @throws {ValueError} with Docker's text */
export function parsePorts(text: string): PortConfig[] {
  return parsePublications(text).map(({ port }) => port)
}

/** Like `parsePorts`, but with the addresses of each port. */
export function parsePublications(text: string): Publication[] {
  const { count, at } = parseRange(text)
  return Array.from({ length: count }, (_, index) => at(index))
}

/** Checks a value like `parsePorts`, without expanding its range. */
export function countPorts(text: string): number {
  return parseRange(text).count
}

/** The ports of all values of a flag. @throws {ValueError} if they are too many */
export function parseAllPublications(texts: readonly string[]): Publication[] {
  const count = texts.reduce((sum, text) => sum + countPorts(text), 0)
  if (count > LIMITS.expandedPorts)
    throw new ValueError(`too many ports: ${count}; a service can publish ${LIMITS.servicePorts}`)
  return texts.flatMap(parsePublications)
}

interface PortRange {
  readonly count: number
  readonly at: (index: number) => Publication
}

function parseRange(text: string): PortRange {
  if (!/\w=\w/.test(text)) return parseShort(text)
  const only = parseLong(text)
  return { count: 1, at: () => only }
}

/**
 * The ports for the spec. A port that is published on several addresses is listed once. If it is also published without
 * an address, it is listed twice, and the managers refuse this contradiction.
 */
export function portsOf(publications: readonly Publication[]): PortConfig[] {
  const firsts = new Map<string, Publication>()
  return publications.flatMap((publication) => {
    const { port, addresses } = publication
    const key = `${port.PublishedPort ?? 0}:${targetKey(port)}`
    const first = firsts.get(key)
    if (!first) firsts.set(key, publication)
    return !first || addresses.length === 0 || first.addresses.length === 0 ? [port] : []
  })
}

/**
 * Returns labels with the addresses of each published port. A port gets no label if it is also published without an address, because it is
 * then open on all addresses.
 * @throws {CliError} if such a port has no published number, because the managers would not notice the conflict and open it twice
 */
export function publishLabels(publications: readonly Publication[]): Labels {
  const byLabel = groupBy(publications, ({ port }) => labelOfPort(port))
  for (const all of byLabel.values()) {
    const limited = all.find(({ port, addresses }) => !port.PublishedPort && addresses.length > 0)
    if (!limited || all.every(({ addresses }) => addresses.length > 0)) continue
    throw new CliError(
      `${portName(limited.port)} can't be on ${limited.addresses.join(', ')} and on all addresses: give one of them a number`,
    )
  }
  const restricted = [...byLabel].filter(([, all]) => all.every(({ addresses }) => addresses.length > 0))
  return Object.fromEntries(
    restricted.map(([label, all]) => [label, [...new Set(all.flatMap(({ addresses }) => addresses))].join(',')]),
  )
}

function parseLong(text: string): Publication {
  let port: PortConfig = {}
  const hostIps: string[] = []
  for (const field of parseCsvRecord(text)) {
    const { before: key, after: value, found } = cut(field.toLowerCase(), '=')
    if (!found || key === '') throw new ValueError(`invalid field: ${field}`)
    switch (key) {
      case 'protocol':
        if (value !== 'tcp' && value !== 'udp' && value !== 'sctp') {
          throw new ValueError(`invalid protocol value '${value}'`)
        }
        port = { ...port, Protocol: value }
        break
      case 'mode':
        if (value !== 'ingress' && value !== 'host') {
          throw new ValueError(`invalid publish mode value (${value}): must be either 'ingress' or 'host'`)
        }
        port = { ...port, PublishMode: value }
        break
      case 'target':
        port = { ...port, TargetPort: portNumber(value, 'target') }
        break
      case 'published':
        port = { ...port, PublishedPort: portNumber(value, 'published') }
        break
      case 'host-ip':
      case 'host_ip':
        // `value` is in lower case, but interface names are case-sensitive.
        hostIps.push(cut(field, '=').after.replace(/^\[(.*)\]$/, '$1'))
        break
      default:
        throw new ValueError(`invalid field key: ${key}`)
    }
  }
  if (!port.TargetPort) throw new ValueError("missing mandatory field 'target'")
  const whole = { ...port, PublishMode: port.PublishMode ?? 'ingress', Protocol: port.Protocol ?? 'tcp' } as const
  return { port: whole, addresses: hostAddresses(hostIps) }
}

/**
 * Returns the addresses on which to publish a port, or an empty list for all addresses.
 * @throws {ValueError} if an address is invalid
 */
export function hostAddresses(hostIps: readonly string[]): readonly string[] {
  if (hostIps.some(isEveryAddress)) return []
  for (const address of hostIps) {
    const problem = addressProblem(address)
    if (problem !== undefined) throw new ValueError(`invalid host IP: ${problem}`)
  }
  return hostIps
}

function portNumber(text: string, which: string): number {
  const wrong = (reason: string) =>
    new ValueError(`invalid ${which} port (${text}): value must be an integer: ${reason}`)
  if (!/^\d+$/.test(text)) throw wrong('invalid syntax')
  if (Number(text) > 65535) throw wrong('value out of range')
  return Number(text)
}

function parseShort(text: string): PortRange {
  const { address, host, container } = splitAddress(text)
  const [number = '', protocolText = ''] = container.split('/')
  const protocol = (protocolText || 'tcp').toLowerCase()
  const hostIp = address.replace(/^\[(.*)\]$/, '$1')
  if (address !== '' && !parseAddress(hostIp) && !parseCidr(hostIp)) {
    throw new ValueError(`invalid IP address: ${address}`)
  }
  if (number === '') throw new ValueError(`no port specified: ${text}<empty>`)
  const target = range(number, `invalid containerPort: ${number}`)
  const published = host === '' ? undefined : range(host, `invalid hostPort: ${host}`)
  const size = target.end - target.start
  if (published && published.end - published.start !== size && size !== 0) {
    throw new ValueError(`invalid ranges specified for container and host Ports: ${number} and ${host}`)
  }
  if (protocol !== 'tcp' && protocol !== 'udp' && protocol !== 'sctp') {
    throw new ValueError(`invalid proto: ${protocolText}`)
  }
  const count = Math.max(size, published ? published.end - published.start : 0)
  const addresses = hostAddresses(address === '' ? [] : [hostIp])
  const at = (i: number): Publication => {
    const port: PortConfig = {
      Protocol: protocol,
      TargetPort: size === 0 ? target.start : target.start + i,
      ...(published && published.start + i > 0 ? { PublishedPort: published.start + i } : {}),
      PublishMode: 'ingress',
    }
    return { port, addresses }
  }
  return { count: count + 1, at }
}

function splitAddress(text: string): { address: string; host: string; container: string } {
  const parts = text.split(':')
  const container = parts.at(-1)!
  return { address: parts.slice(0, -2).join(':'), host: parts.length > 1 ? parts.at(-2)! : '', container }
}

function range(text: string, error: string): { start: number; end: number } {
  const [first = '', last = first, ...more] = text.split('-')
  const valid = (part: string) => /^\d+$/.test(part) && Number(part) <= 65535
  if (more.length > 0 || !valid(first) || !valid(last) || Number(last) < Number(first)) throw new ValueError(error)
  return { start: Number(first), end: Number(last) }
}

/** Target port, protocol and mode, by which --publish-rm selects ports. The published port does not matter. */
export function targetKey({ TargetPort: target, Protocol: protocol, PublishMode: mode }: PortConfig): string {
  return `${target}/${protocol || 'tcp'}/${mode || 'ingress'}`
}

/**
 * Returns a text such as "8080:80/tcp/ingress", which identifies a port in a spec and determines its place in the
 * sorted list.
 */
export function portKey(port: PortConfig): string {
  return `${port.PublishedPort ?? 0}:${port.TargetPort ?? 0}/${port.Protocol ?? ''}/${port.PublishMode ?? ''}`
}
