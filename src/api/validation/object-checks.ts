// Limits for secrets, configs, networks, and the requests to create or join a cluster, with Swarm's error texts.

import { quote } from '../../lib/go-text/fmt.ts'
import { containsAddress, containsCidr, overlaps, parseAddress, parseCidr } from '../../lib/ip/cidr.ts'
import { LIMITS } from '../limits.ts'
import type { ConfigSpec, IpamConfig, NetworkSpec, SecretSpec } from '../spec.ts'
import { DEFAULT_SUBNET_SIZE } from './defaults.ts'
import { validateDnsName, validateFileName } from './names.ts'
import { invalidArgument, managerRefusal, refusal } from './refusal.ts'
import { checkCount, validateLabelSize } from './sizes.ts'

export const MAX_SECRET_BYTES = 500 * 1024
export const MAX_CONFIG_BYTES = 1000 * 1024

function sizeOf(data: string | undefined): number {
  return data === undefined ? 0 : Buffer.byteLength(data, 'base64')
}

export function validateSecretSpec(spec: SecretSpec): void {
  validateFileName(spec.Name)
  validateLabelSize(spec.Labels)
  if (spec.Driver !== undefined) {
    if (!spec.Driver.Name) throw invalidArgument('secret driver must have a name')
    if (sizeOf(spec.Data) > 0) throw invalidArgument(`secret data must be empty: driver ${spec.Driver.Name} gives it`)
    return
  }
  const size = sizeOf(spec.Data)
  if (size < 1 || size >= MAX_SECRET_BYTES) {
    throw invalidArgument(`secret data must be larger than 0 and less than ${MAX_SECRET_BYTES} bytes`)
  }
}

export function validateConfigSpec(spec: ConfigSpec): void {
  validateFileName(spec.Name)
  validateLabelSize(spec.Labels)
  const size = sizeOf(spec.Data)
  if (size < 1 || size >= MAX_CONFIG_BYTES) {
    throw invalidArgument(`config data must be larger than 0 and less than ${MAX_CONFIG_BYTES} bytes`)
  }
}

const PREDEFINED = new Set(['bridge', 'host', 'none', 'default'])

export function validateNetworkSpec(spec: NetworkSpec): void {
  if (PREDEFINED.has(spec.Name ?? '')) {
    throw managerRefusal('PERMISSION_DENIED', `${spec.Name} is a pre-defined network and cannot be created`)
  }
  if (spec.Attachable && spec.Ingress) throw invalidArgument('ingress network cannot be attachable')
  validateDnsName(spec.Name)
  validateLabelSize(spec.Labels)
  const configs = spec.IPAMOptions?.Configs ?? []
  checkCount('subnets', LIMITS.networkSubnets, configs.length)
  for (const config of configs) validateIpamConfig(config)
  const subnets = configs.map((config) => parseCidr(config.Subnet ?? ''))
  for (const [at, subnet] of subnets.entries()) {
    if (subnet && subnets.slice(0, at).some((other) => other && overlaps(other, subnet))) {
      throw invalidArgument('ipam configuration: multiple overlapping subnet configuration is not supported')
    }
  }
  validateOverlayOptions(spec.DriverConfiguration?.Options ?? {})
}

function validateIpamConfig(config: IpamConfig): void {
  const { Subnet: cidr = '', IPRange: range, Gateway: gateway, AuxiliaryAddresses: auxiliary = {} } = config
  const subnet = parseCidr(cidr)
  if (subnet === undefined) throw invalidArgument(`ipam configuration: invalid subnet ${cidr}`)
  if (range) {
    const inner = parseCidr(range)
    if (inner === undefined) throw invalidArgument(`ipam configuration: invalid range ${range}`)
    if (!containsCidr(subnet, inner)) {
      throw invalidArgument(`ipam configuration: subnet ${cidr} does not contain range ${range}`)
    }
  }
  const addresses = [
    ...(gateway ? [['gateway', gateway]] : []),
    ...Object.values(auxiliary).map((ip) => ['aux-address', ip]),
  ]
  for (const [what = '', text = ''] of addresses) {
    const address = parseAddress(text)
    if (address === undefined) throw invalidArgument(`ipam configuration: invalid ${what} ${text}`)
    if (!containsAddress(subnet, address)) {
      throw invalidArgument(`ipam configuration: subnet ${cidr} does not contain ${what} ${text}`)
    }
  }
}

export const VXLAN_IDS_OPTION = 'com.docker.network.driver.overlay.vxlanid_list'
export const MTU_OPTION = 'com.docker.network.driver.mtu'
export const ENCRYPTED_OPTION = 'encrypted'
const MAX_VNI = 2 ** 24 - 1
/** The smallest MTU with which IPv4 works. */
const MIN_MTU = 68
const MAX_MTU = 65_535

/** Checks the options of an overlay network, with libnetwork's error texts. Unlike libnetwork, it refuses unknown options. */
function validateOverlayOptions(options: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(options)) {
    if (name === VXLAN_IDS_OPTION) {
      for (const id of value.split(',')) {
        if (!/^\d{1,8}$/.test(id) || Number(id) < 1 || Number(id) > MAX_VNI) {
          throw invalidArgument(`invalid vxlan id value ${JSON.stringify(id)} passed`)
        }
      }
    } else if (name === MTU_OPTION) {
      if (!/^[+-]?\d+$/.test(value)) {
        throw invalidArgument(
          `failed to parse ${value}: strconv.Atoi: parsing ${JSON.stringify(value)}: invalid syntax`,
        )
      }
      if (Number(value) !== 0 && (Number(value) < MIN_MTU || Number(value) > MAX_MTU)) {
        throw invalidArgument(`invalid MTU value: ${Number(value)}`)
      }
    } else if (name !== ENCRYPTED_OPTION) {
      throw invalidArgument(
        `unknown option ${JSON.stringify(name)} for an overlay network; the options are ${ENCRYPTED_OPTION}, ${MTU_OPTION} and ${VXLAN_IDS_OPTION}`,
      )
    }
  }
}

/** A subnet with this prefix has eight addresses; a smaller one has too few for containers. */
const LONGEST_SUBNET_PREFIX = 29

/** The error text of Docker's CA for a token that is missing or no longer valid. */
const JOIN_TOKEN_NECESSARY = 'A valid join token is necessary to join this cluster'

function validateListenAddress(address: string): void {
  if (address === '') throw refusal('invalid ListenAddr "": invalid empty address')
}

/**
 * Checks the request of `swarm init`, except for the cluster's settings. If `DataPathPort` or `SubnetSize` is 0, the
 * cluster uses its default.
 */
export function validateInit(request: {
  readonly ListenAddr: string
  readonly DataPathPort: number
  readonly DefaultAddrPool: readonly string[]
  readonly SubnetSize: number
}): void {
  const { ListenAddr, DataPathPort: port, DefaultAddrPool: pools, SubnetSize } = request
  validateListenAddress(ListenAddr)
  validateAddressPools(pools, SubnetSize)
  if (port !== 0 && (port < 1024 || port > 49_151)) {
    throw refusal(`Datapath port number is not in valid range (1024-49151) : ${port}`)
  }
}

/** @param size the prefix length of a network's subnet; 0 means the default */
export function validateAddressPools(pools: readonly string[], size: number): void {
  checkCount('address pools', LIMITS.networkSubnets, pools.length)
  const subnetSize = size || DEFAULT_SUBNET_SIZE
  if (subnetSize > LONGEST_SUBNET_PREFIX) throw refusal(`subnet size is out of range: ${subnetSize}`)
  for (const pool of pools) {
    const subnet = parseCidr(pool)
    if (subnet === undefined) throw refusal(`invalid base pool ${pool}: invalid CIDR address: ${pool}`)
    if (subnetSize < subnet.prefix) {
      throw refusal(`invalid CIDR: ${quote(pool)}. Subnet size is too small for pool: ${subnetSize}`)
    }
  }
}

export function validateJoin(request: {
  readonly ListenAddr: string
  readonly RemoteAddrs: readonly string[]
  readonly JoinToken: string
}): void {
  validateListenAddress(request.ListenAddr)
  if (request.RemoteAddrs.length === 0) throw refusal('at least 1 RemoteAddr is required to join')
  for (const address of request.RemoteAddrs) {
    if (address === '') throw refusal('invalid remoteAddr "": invalid empty address')
  }
  if (request.JoinToken === '') throw invalidArgument(JOIN_TOKEN_NECESSARY)
  if (!/^SWMTKN-1-[0-9a-z]+-[0-9a-z]+$/.test(request.JoinToken)) throw refusal('invalid join token')
}
