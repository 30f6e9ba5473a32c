// Plans this node's WireGuard devices, peers and routes from the keys of all nodes and the ages of handshakes.
// Also finds the changes that adapt an existing device to the plan.

import { isIP } from 'node:net'
import type { Peer } from '../../api/networks/data-plane.ts'
import { shortAddress } from '../../lib/ip/cidr.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import {
  type DataPlaneConfig,
  type WithPrefix,
  wireguardAddress,
  wireguardAddressV6,
  wireguardDevice,
} from '../records/data-plane-config.ts'
import { type Announcement, parseAnnouncements } from './rotation.ts'

/** Size of the headers that a tunnel adds: IPv6 (40), UDP (8) and WireGuard (32). */
const WIREGUARD_OVERHEAD_BYTES = 80

/**
 * The first node on a machine uses the UDP ports 51833 and 51834, and each further node the next two. Firewalls
 * must allow these ports between nodes.
 */
const PORT_BASE = 51833

/** During a rotation a node has two devices: `a` has the key with the odd generation, `b` the key with the even generation. */
export type Slot = 'a' | 'b'

export function slotOf(generation: number): Slot {
  return generation % 2 === 1 ? 'a' : 'b'
}

export function deviceOf(config: Pick<DataPlaneConfig, 'instance'>, generation: number): string {
  return wireguardDevice(config, slotOf(generation))
}

export function wireguardPort(config: Pick<DataPlaneConfig, 'instance'>, slot: Slot): number {
  return PORT_BASE + 2 * config.instance + (slot === 'a' ? 0 : 1)
}

/** A key pair of this node. The private key is stored only in the key file and the device. */
export interface OwnKey {
  readonly generation: number
  readonly publicKey: string
  readonly privateKey: string
}

export interface TunnelPeer {
  /** Where the peer's WireGuard device listens, as `address:port`. */
  readonly endpoint: string
  /** The source addresses that the peer may use, in CIDR notation, with commas between them. */
  readonly allowedIp: string
  /** The interval of keepalive packets; 0 if none are sent. */
  readonly keepaliveSeconds: number
}

export interface TunnelDevice {
  readonly name: string
  readonly generation: number
  readonly privateKey: string
  readonly port: number
  readonly mtu: number
  /** Peers by public key. */
  readonly peers: ReadonlyMap<string, TunnelPeer>
}

export interface Tunnels {
  /** This node's WireGuard address. During a rotation both devices have it. */
  readonly address: string
  /** Its second address, if the plain VXLANs send IPv6 through WireGuard. */
  readonly addressV6?: string
  /** One device for each of this node's keys, beginning with that of the newest key. */
  readonly devices: readonly TunnelDevice[]
  /** For the WireGuard address of each peer: the name of the device that leads to the peer. */
  readonly routes: ReadonlyMap<string, string>
  /** Whether all peers are reached with the newest key. */
  readonly settled: boolean
  /** The ids of the peers that have a key, but no session with this node. */
  readonly unreached: readonly string[]
}

export interface TunnelsInput {
  readonly config: Pick<DataPlaneConfig, 'instance'>
  /** Subnet of the nodes' WireGuard addresses. */
  readonly subnet: string
  readonly self: { readonly nodeId: string; readonly number: number }
  /** Set if the plain VXLANs send IPv6 through WireGuard. */
  readonly ranges?: WithPrefix | undefined
  readonly peers: Iterable<Peer>
  /** This node's keys, newest first; at most two. */
  readonly keys: readonly OwnKey[]
  /** Seconds since the last handshake, by the peer's public key; absent: no handshake yet. */
  readonly handshakeAges: ReadonlyMap<string, number>
}

/** WireGuard's REJECT_AFTER_TIME: without a new handshake, a session ends after this time. */
const SESSION_SECONDS = 180
/**
 * Interval of keepalive packets during a rotation. They start a handshake with the new key, which must succeed
 * before traffic moves to this key.
 */
const ROTATION_KEEPALIVE_SECONDS = 5
/** The same while the cluster encrypts all traffic. They start the first handshake, and keep the way through a NAT open. */
const KEEPALIVE_SECONDS = 25
const DEFAULT_MTU = 1500
/**
 * The smallest MTU of a WireGuard device, which is the minimum for IPv4. Only nodes with IPv6 addresses send IPv6 through it.
 */
const MTU_MIN = 576

export function planTunnels({ config, subnet, ranges, self, peers, keys, handshakeAges }: TunnelsInput): Tunnels {
  const addressesOf = (number: number): readonly string[] => {
    const address = wireguardAddress(subnet, number)
    return ranges ? [address, wireguardAddressV6(ranges, address)] : [address]
  }
  const others = [...peers]
    .filter((peer) => peer.nodeId !== self.nodeId)
    .sort((a, b) => compareText(a.nodeId, b.nodeId))
  const all = others.map((peer) => ({ peer, announced: parseAnnouncements(peer.encryptionKeys) }))
  const newest = keys[0]?.generation ?? 0
  const mtu = tunnelMtu(others)
  const routes = new Map<string, string>()
  const unreached: string[] = []
  let settled = true
  for (const { peer, announced } of all) {
    const common = announced.filter(({ generation }) => keys.some((key) => key.generation === generation))
    const chosen = choose(common, handshakeAges)
    if (chosen) for (const to of addressesOf(peer.number)) routes.set(to, deviceOf(config, chosen.generation))
    if (announced.length > 0 && !(chosen && hasSession(chosen, handshakeAges))) unreached.push(peer.nodeId)
    if (announced.length > 0 && chosen?.generation !== newest) settled = false
  }
  const [address = '', addressV6] = addressesOf(self.number)
  return {
    address,
    ...(addressV6 && { addressV6 }),
    devices: keys.map((key) => ({
      name: deviceOf(config, key.generation),
      generation: key.generation,
      privateKey: key.privateKey,
      port: wireguardPort(config, slotOf(key.generation)),
      mtu,
      peers: peersOf(addressesOf, key, all, keys.length > 1),
    })),
    routes,
    settled,
    unreached,
  }
}

/** Returns the newest key with a recent handshake; if there is none, the newest key; `undefined`: `common` is empty. */
function choose(common: readonly Announcement[], ages: ReadonlyMap<string, number>): Announcement | undefined {
  return common.find((one) => hasSession(one, ages)) ?? common[0]
}

function hasSession({ publicKey }: Announcement, ages: ReadonlyMap<string, number>): boolean {
  return (ages.get(publicKey) ?? SESSION_SECONDS) < SESSION_SECONDS
}

function peersOf(
  addressesOf: (nodeNumber: number) => readonly string[],
  key: OwnKey,
  all: readonly { readonly peer: Peer; readonly announced: readonly Announcement[] }[],
  rotating: boolean,
): ReadonlyMap<string, TunnelPeer> {
  const peers = new Map<string, TunnelPeer>()
  const taken = new Set<string>()
  for (const { peer, announced } of all) {
    const theirs = announced.find(({ generation }) => generation === key.generation)
    // nodes with copied disks may announce the same key: only the first of these nodes becomes a peer
    if (!theirs || theirs.publicKey === key.publicKey || peers.has(theirs.publicKey)) continue
    // A plain VXLAN keeps its node's address as the source. WireGuard allows an address to only one peer.
    const own = peer.encryption && !taken.has(peer.address) ? [shortAddress(peer.address)] : []
    taken.add(peer.address)
    peers.set(theirs.publicKey, {
      endpoint: isIP(peer.address) === 6 ? `[${peer.address}]:${theirs.port}` : `${peer.address}:${theirs.port}`,
      allowedIp: [...addressesOf(peer.number), ...own].map(hostCidr).join(','),
      keepaliveSeconds: rotating ? ROTATION_KEEPALIVE_SECONDS : peer.encryption ? KEEPALIVE_SECONDS : 0,
    })
  }
  return peers
}

export function hostCidr(address: string): string {
  return `${address}/${address.includes(':') ? 128 : 32}`
}

/** MTU of the WireGuard devices. */
function tunnelMtu(peers: readonly Pick<Peer, 'mtu'>[]): number {
  const known = peers.map(({ mtu }) => mtu).filter((mtu) => mtu > 0)
  const underlay = known.length > 0 ? Math.min(...known) : DEFAULT_MTU
  return Math.max(MTU_MIN, underlay - WIREGUARD_OVERHEAD_BYTES)
}

/** Current configuration of a device. */
export interface ObservedDevice {
  /** The device's private key in base64; empty if the device has no key yet. */
  readonly privateKey: string
  readonly port: number
  /** Peers by public key. */
  readonly peers: ReadonlyMap<string, ObservedPeer>
}

export interface ObservedPeer extends TunnelPeer {
  /** Time of the last handshake, in seconds since 1970; 0: there was none. */
  readonly handshakeAt: number
}

export type DeviceChange =
  | { readonly kind: 'identity'; readonly privateKey: string; readonly port: number }
  | { readonly kind: 'put-peer'; readonly publicKey: string; readonly peer: TunnelPeer }
  | { readonly kind: 'remove-peer'; readonly publicKey: string }

/**
 * Returns the changes in the order in which they must be made: if an address moves to another key, the old
 * key's peer is removed first.
 * @param configured peers with which the device was last configured. Their observed endpoints may differ, since
 * WireGuard follows a peer that changes its address.
 */
export function deviceChanges(
  device: TunnelDevice,
  observed: ObservedDevice,
  configured: ReadonlyMap<string, TunnelPeer>,
): readonly DeviceChange[] {
  const changes: DeviceChange[] = []
  if (observed.privateKey !== device.privateKey || observed.port !== device.port)
    changes.push({ kind: 'identity', privateKey: device.privateKey, port: device.port })
  for (const publicKey of observed.peers.keys())
    if (!device.peers.has(publicKey)) changes.push({ kind: 'remove-peer', publicKey })
  for (const [publicKey, peer] of device.peers) {
    const seen = observed.peers.get(publicKey)
    const same =
      seen &&
      inOrder(seen.allowedIp) === inOrder(peer.allowedIp) &&
      seen.keepaliveSeconds === peer.keepaliveSeconds &&
      (configured.get(publicKey)?.endpoint ?? seen.endpoint) === peer.endpoint
    if (!same) changes.push({ kind: 'put-peer', publicKey, peer })
  }
  return changes
}

function inOrder(addresses: string): string {
  return addresses.split(',').sort().join(',')
}
