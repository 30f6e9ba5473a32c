// Chooses the addresses that a node listens on and advertises, by Docker's rules and with Docker's error texts.

import { spawnSync } from 'node:child_process'
import { isIP } from 'node:net'
import { networkInterfaces } from 'node:os'
import { type DeviceRoutes, isDeadEnd, routeTargets } from '../api/networks/dead-end-address.ts'
import { CodedError } from '../lib/errors.ts'
import { formatAddress, type IpFamily, parseAddress } from '../lib/ip/cidr.ts'

export const DEFAULT_LISTEN_ADDRESS = '0.0.0.0:2377'
const DEFAULT_PORT = 2377
const ROUTES_MS = 5_000

export interface InterfaceAddress {
  readonly interface: string
  readonly address: string
  readonly family: 4 | 6
  /** Loopback or link-local address: no other machine can reach it, so it is used only if the user asks for it. */
  readonly isLocal?: boolean
  /** No other machine reaches the address; see `isDeadEnd`. */
  readonly isDeadEnd?: boolean
}

export interface NodeAddresses {
  /** host:port */
  readonly listen: string
  /** host:port that other nodes dial */
  readonly advertise: string
  /** IP address for the traffic between containers; '' means the advertised address */
  readonly dataPath: string
}

const EXPECTED = {
  listen: 'listen address must be an IP address or network interface (with optional port number)',
  advertise: 'advertise address must be a non-zero IP address or network interface (with optional port number)',
  dataPath: 'data path address must be a non-zero IP address or network interface (without a port number)',
} as const

/** Interfaces that container engines create. Other machines cannot reach this machine through their addresses. */
export const CONTAINER_INTERFACE = /^(docker|br-|veth|vx|fab|cni|flannel|virbr)/

function invalid(message: string): CodedError {
  return new CodedError('INVALID_ADDRESS', message)
}

export function isLinkLocal(address: string): boolean {
  return address.startsWith('fe80:') || address.startsWith('169.254.')
}

/** Can block for seconds, so frequent callers use `ownAddresses`. */
export function machineAddresses(): readonly InterfaceAddress[] {
  return Object.entries(networkInterfaces()).flatMap(([name, addresses]) =>
    (addresses ?? []).map((entry) => ({
      interface: name,
      address: entry.address,
      family: entry.family === 'IPv6' ? (6 as const) : (4 as const),
      isLocal: entry.internal || isLinkLocal(entry.address),
      isDeadEnd: isDeadEnd(entry.address, () => routesOf(name)),
    })),
  )
}

/** Without the program `ip`, a device has no routes. */
function routesOf(device: string): DeviceRoutes {
  const targets = (family: string): readonly string[] => {
    const { status, stdout } = spawnSync('ip', ['-o', family, 'route'], { encoding: 'utf8', timeout: ROUTES_MS })
    const lines = status === 0 ? stdout.split('\n') : []
    return routeTargets(lines, device)
  }
  return { four: targets('-4'), six: targets('-6') }
}

export function joinHostPort(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

function splitHostPort(text: string, defaultPort: number): { readonly host: string; readonly port: number } {
  if (isIP(text)) return { host: text, port: defaultPort }
  const match = /^(?:\[([^\]]+)\]|([^:[\]]*))(?::(\d+))?$/.exec(text)
  const port = match?.[3] === undefined ? defaultPort : Number(match[3])
  const host = match?.[1] ?? match?.[2] ?? ''
  if (!match || port < 1 || port > 65535) throw invalid(`invalid address ${text}: expected ip|interface[:port]`)
  return { host, port }
}

/**
 * Parses the address of a manager to join, and returns it as `host:port`. The port is 2377 unless given.
 * @throws {CodedError} INVALID_ADDRESS
 */
export function remoteAddress(text: string): string {
  const match = /^(?:tcp:\/\/)?(.+?)\/?$/.exec(text)
  try {
    const { host, port } = splitHostPort(match?.[1] ?? '', DEFAULT_PORT)
    if (host) return joinHostPort(host, port)
  } catch {
    // The caught error is dropped: its text asks for an address or interface of this machine, but a manager's address names another host.
  }
  throw invalid(`invalid remoteAddr "${text}": expected host[:port]`)
}

/**
 * Returns the addresses of `family`, if other machines can reach one of them. Otherwise returns the IPv4 addresses, or all addresses if
 * there are no IPv4 ones.
 */
function preferring(family: IpFamily, addresses: readonly InterfaceAddress[]): readonly InterfaceAddress[] {
  const wanted = addresses.some((entry) => entry.family === family && !entry.isLocal) ? family : 4
  const found = addresses.filter((entry) => entry.family === wanted)
  return found.length > 0 ? found : addresses
}

/** Leaves out a dead end, unless it is the only choice that needs no flag: a single node works on it. */
function withoutDeadEnd(family: IpFamily, addresses: readonly InterfaceAddress[]): readonly InterfaceAddress[] {
  if (!addresses.some((entry) => entry.isDeadEnd)) return addresses
  const live = addresses.filter((entry) => !entry.isDeadEnd && !entry.isLocal)
  return preferring(family, live).length === 1 || preferring(family, addresses).length > 1 ? live : addresses
}

/** Returns an interface's address. Uses a loopback or link-local address only if there is no other. */
function addressOfInterface(
  name: string,
  addresses: readonly InterfaceAddress[],
  family: IpFamily,
): string | undefined {
  const ofFamily = preferring(
    family,
    withoutDeadEnd(
      family,
      addresses.filter((entry) => entry.interface === name),
    ),
  )
  const reachable = ofFamily.filter((entry) => !entry.isLocal)
  const [first, second] = reachable.length > 0 ? reachable : ofFamily
  if (first && second) {
    throw invalid(
      `interface ${name} has more than one IPv${first.family} address (${first.address} and ${second.address})`,
    )
  }
  return first?.address
}

const isUnspecified = (address: string): boolean => address === '0.0.0.0' || /^[0:]+$/.test(address)

/**
 * Resolves the name of an interface to its address, and returns an IP address in its usual notation. Throws for everything else.
 * @param expected text of the error: which kind of address is expected, in Docker's words
 */
function resolveHost(host: string, addresses: readonly InterfaceAddress[], expected: string, family: IpFamily): string {
  const address = addressOfInterface(host, addresses, family) ?? host
  const six = isIP(address) === 6 ? parseAddress(address) : undefined
  if (six) return formatAddress(six)
  if (isIP(address)) return address
  throw invalid(expected)
}

/** Returns the machine's only address. Throws if the machine has no address, or several to choose from. */
function onlyAddress(addresses: readonly InterfaceAddress[], family: IpFamily): string {
  const usable = addresses.filter((entry) => !entry.isLocal && !CONTAINER_INTERFACE.test(entry.interface))
  const [first, second] = preferring(family, withoutDeadEnd(family, usable))
  if (!first) throw invalid("could not find the system's IP address")
  if (!second) return first.address
  const places =
    first.interface === second.interface
      ? `on interface ${first.interface} (${first.address} and ${second.address})`
      : `on different interfaces (${first.address} on ${first.interface} and ${second.address} on ${second.interface})`
  throw invalid(`could not choose an IP address to advertise since this system has multiple addresses ${places}`)
}

/**
 * Chooses a node's addresses from the flags of `docker swarm init` or `join`.
 * @param asked the values of the flags; '' means that a flag is not given
 * @param managers `host:port` of the managers to join. Their IP family is preferred, because tunnels need the same family on all nodes.
 * @throws {CodedError} INVALID_ADDRESS with Docker's text
 */
export function chooseAddresses(
  asked: { readonly listen: string; readonly advertise: string; readonly dataPath: string },
  defaultAdvertise: string,
  addresses: readonly InterfaceAddress[],
  managers: readonly string[] = [],
): NodeAddresses {
  const family = managers.length > 0 && managers.every((address) => isIP(hostOf(address)) === 6) ? 6 : 4
  const listen = splitHostPort(asked.listen || DEFAULT_LISTEN_ADDRESS, DEFAULT_PORT)
  const listenHost = resolveHost(listen.host || '0.0.0.0', addresses, EXPECTED.listen, family)
  const wildcard = isUnspecified(listenHost)
  const wanted = asked.advertise || (wildcard ? defaultAdvertise : '')
  const advertise = splitHostPort(wanted, listen.port)
  const advertiseHost = advertise.host
    ? resolveHost(advertise.host, addresses, EXPECTED.advertise, family)
    : wildcard
      ? onlyAddress(addresses, family)
      : listenHost
  if (isUnspecified(advertiseHost)) throw invalid(EXPECTED.advertise)
  const dataPath = asked.dataPath ? resolveHost(asked.dataPath, addresses, EXPECTED.dataPath, 4) : ''
  if (dataPath && isUnspecified(dataPath)) throw invalid(EXPECTED.dataPath)
  return {
    listen: joinHostPort(listenHost, listen.port),
    advertise: joinHostPort(advertiseHost, advertise.port),
    dataPath,
  }
}

/** The address that a node's ports are bound to. As in Docker, 0.0.0.0 stands for all addresses, so it includes an advertised IPv6 address. */
export function boundHost(own: { readonly listenAddress: string; readonly advertiseAddress: string }): string {
  const host = hostOf(own.listenAddress)
  return host === '0.0.0.0' && isIP(hostOf(own.advertiseAddress)) === 6 ? '::' : host
}

/** The address by which this machine itself reaches a listener on `listenAddress`. */
export function localAddress(listenAddress: string): string {
  const host = hostOf(listenAddress)
  const local = host === '0.0.0.0' ? '127.0.0.1' : host === '::' ? '::1' : host
  return joinHostPort(local, portOf(listenAddress))
}

export function hostOf(address: string): string {
  return splitHostPort(address, DEFAULT_PORT).host
}

export function portOf(address: string): number {
  return splitHostPort(address, DEFAULT_PORT).port
}
